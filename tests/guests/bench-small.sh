#!/bin/bash
# Compares what a run writes with cron and timers, on the host of small.sh. Runs in the machine of
# machine.sh, in a directory with new.deb.
# needs: MACHINE_MEMORY=128M MACHINE_PACKAGES=cron,strace,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
# shellcheck source=tests/guests/small-common.sh
. ./small-common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
data=/var/lib/bellwether
units=/etc/systemd/system

logged_lines() { journalctl -q -t "$1" -o cat | grep -cx 'done' || :; }
written_kb() { sync && awk '{ print int($7 * 512 / 1000) }' /sys/block/ubda/stat; }

# measure NAME 'PID...' COMMAND...: traces these processes; the command counts the runs that have ended.
# Each of three minutes gives a line in /run/NAME: runs, syncs, kB on the device. They begin at second
# 55, when no job is due. $open is the number of bellwether's runs that are open at the end.
measure() {
    local name=$1 edge=$(((EPOCHSECONDS + 7) / 60 * 60 + 55)) tracer calls=fsync,fdatasync syncs now before
    [ ! -d $data ] || calls+=,write,writev,pwrite64
    sleep_until $((edge - 2))
    before=("$("${@:3}")" 0)
    if [ -n "$2" ]; then
        strace -f -qq -y -o /run/calls -e trace=$calls -p "$2" &
        tracer=$!
    fi
    sleep_until $edge
    before+=("$(written_kb)")
    for _ in 1 2 3; do
        edge=$((edge + 60))
        sleep_until $edge
        # In this order, each run that has made one of the syncs is open or has ended.
        syncs=$(grep -c 'sync(' /run/calls || :)
        [ ! -d $data ] || open=$(bellwether api /v1/busy | jq length)
        now=("$("${@:3}")" "$syncs" "$(written_kb)")
        echo $((now[0] - before[0])) $((now[1] - before[1])) $((now[2] - before[2])) >>"/run/$name"
        check "the jobs of $name run" test $((now[0] - before[0])) -ge 48
        before=("${now[@]}")
    done
    [ -z "$2" ] || { kill "$tracer" && wait "$tracer"; } || :
    step "$name, runs in each minute: $(cut -d ' ' -f 1 "/run/$name" | xargs);" \
        "syncs for each: $(per_run 2 "$name" | xargs); kB on the device: $(per_run 3 "$name" | xargs)"
}

# per_run COLUMN NAME
per_run() { awk -v column="$1" '{ printf "%.2f\n", $column / $1 }' "/run/$2"; }

# ratios NAME OTHER: the bytes of each minute of NAME to those of each minute of OTHER, ascending.
ratios() {
    awk 'NR == FNR { ours[NR] = $3 / $1; next } { for (n in ours) printf "%.3f\n", ours[n] / ($3 / $1) }' \
        "/run/$1" "/run/$2" | sort -n
}

# show_ratios NAME OTHER
show_ratios() {
    step "bytes on the device, $1 to $2: $(ratios "$1" "$2" | sed -n '1p; 5p; $p' | xargs)" \
        "(least, median, most)"
}

leave_200_mb
step "cron: 50 jobs print a line each minute, all in its first second, because cron knows no seconds"
for _ in $(seq 50); do echo '* * * * * admin echo done | logger -t of-cron'; done >/etc/cron.d/jobs
# So many processes at once exceed the default limit of this small host, and are too slow under an
# attached strace, which stops each of their calls.
mkdir $units/cron.service.d
printf '%s\n' '[Service]' TasksMax=infinity KillMode=control-group ExecStart= \
    'ExecStart=strace -f -qq --seccomp-bpf -o /run/calls -e trace=fsync,fdatasync cron -f' \
    >$units/cron.service.d/traced.conf
systemctl daemon-reload
check "restart cron" systemctl restart cron
measure cron '' logged_lines of-cron
rm /etc/cron.d/jobs
check "stop cron" systemctl stop cron

step "timers: each in its own second"
for number in $(seq 50); do
    printf '%s\n' '[Timer]' "OnCalendar=*:*:$number" Persistent=true AccuracySec=1ms \
        >"$units/job$number.timer"
    printf '%s\n' '[Service]' Type=oneshot User=admin SyslogIdentifier=of-timer \
        'ExecStart=sh -c "echo done"' >"$units/job$number.service"
done
check "start the timers" systemctl start job{1..50}.timer
measure timers 1 logged_lines of-timer
check "stop the timers" systemctl stop job{1..50}.timer
rm $units/job*

step "50 jobs print a line each minute"
leave_200_mb
install_package new.deb
define "echo done"
measure this "$agent $launcher" successes
read -r runs syncs < <(awk '{ runs += $1; syncs += $2 } END { print runs, syncs }' /run/this)
# A run that the first edge cuts is counted when it ends. One that the last edge cuts is added here.
check "at most four syncs for a run" test "$syncs" -le $((4 * (runs + open)))
step "$(awk -v runs="$runs" -v data="<$data/" '
    /write(v|64)?\(/ { is_file[$1] = index($0, data) }
    /write/ && is_file[$1] { bytes += $NF }
    END { printf "each run writes %d bytes", bytes / runs }' /run/calls); memory: $(memory VmRSS) MB"
show_ratios this cron
show_ratios this timers
