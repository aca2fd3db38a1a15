#!/bin/bash
# Measures the package with 50 jobs on a host with 128 MB of memory and 200 MB of free disk, and
# checks that its default limits fit there. Compares what a run writes with cron, timers and a
# released version. Runs in the machine of machine.sh, beside new.deb and released.deb.
# needs: RELEASED=343e8b73 MACHINE_MEMORY=128M MACHINE_PACKAGES=cron,strace,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
data=/var/lib/bellwether
units=/etc/systemd/system

free_mb() { df -B 1000000 --output=avail / | tail -n 1 | tr -d ' '; }
used_mb() { du -s -B 1000000 "$1" 2>/dev/null | cut -f 1 || :; }
logged_lines() { journalctl -q -t "$1" -o cat | grep -cx 'done' || :; }
successes() { bellwether api /v1/stats | jq '[.stats[].success_count] | add'; }
written_kb() { sync && awk '{ print int($7 * 512 / 1000) }' /sys/block/ubda/stat; }

# memory KEY: this line of /proc/PID/status for both processes, in MB.
memory() {
    awk -v key="$1:" '$1 == key { printf "%s%.1f", gap, $2 * 1024 / 1e6; gap = " + " }' \
        "/proc/$agent/status" "/proc/$launcher/status"
}

# wakes PID: how often its threads have gone to sleep.
wakes() { awk '$1 == "voluntary_ctxt_switches:" { sum += $2 } END { print sum }' "/proc/$1"/task/*/status; }

# define COMMAND [SECONDS]: by default, each job is due in its own second of the minute.
define() {
    for number in $(seq 50); do
        printf '[job%s]\nschedule = %s * * * * *\nconcurrency = forbid\ncommand = %s\n' \
            "$number" "${2:-$number}" "$1"
    done >/etc/bellwether/jobs.d/jobs.conf
    check "reload" systemctl reload bellwether
}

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

# ratios NAME: the bytes of each minute of this version to those of each minute of NAME, ascending.
ratios() {
    awk 'NR == FNR { ours[NR] = $3 / $1; next } { for (n in ours) printf "%.3f\n", ours[n] / ($3 / $1) }' \
        /run/this "/run/$1" | sort -n
}

# install_package FILE
install_package() {
    check "install" dpkg -i "$1"
    until_true 30 "the agent is ready" bellwether status --quiet
    agent=$(property bellwether MainPID)
    launcher=$(property bellwether-launcher MainPID)
}

leave_200_mb() {
    rm -f /filler
    sync
    fallocate -l "$(($(free_mb) - 200))MB" /filler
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

step "the released version: each in its own second"
install_package released.deb
define "echo done"
measure released "$agent $launcher" successes
rm /etc/bellwether/jobs.d/jobs.conf
check "purge" dpkg -P bellwether

step "install with 200 MB free"
leave_200_mb
install_package new.deb
step "the package and its ballast take $((200 - $(free_mb))) MB"

step "with one daily job, the agent and the launcher sleep"
printf '%s\n' 'users = www-data, backup' 'units = fstrim.service, shop-*' >>/etc/bellwether/launcher.conf
printf '[daily]\nschedule = 0 %s * * *\nrun_as_user = backup\ncommand = true\n' \
    "$(date -d '12 hours' +%H)" >/etc/bellwether/jobs.d/jobs.conf
check "reload" systemctl reload bellwether
check "the job" prints daily bellwether jobs
sleep 20
of_agent=$(wakes "$agent") of_launcher=$(wakes "$launcher")
sleep 180
of_agent=$(($(wakes "$agent") - of_agent)) of_launcher=$(($(wakes "$launcher") - of_launcher))
step "$(awk -v agent=$of_agent -v launcher=$of_launcher \
    'BEGIN { printf "wakes in a minute: the agent %.1f, the launcher %.1f", agent / 3, launcher / 3 }')"
check "at most 10 in a minute" test $((of_agent + of_launcher)) -le 30

step "50 jobs print a line each minute"
define "echo done"
measure this "$agent $launcher" successes
read -r runs syncs < <(awk '{ runs += $1; syncs += $2 } END { print runs, syncs }' /run/this)
# A run that the first edge cuts is counted when it ends. One that the last edge cuts is added here.
check "at most four syncs for a run" test "$syncs" -le $((4 * (runs + open)))
step "$(awk -v runs="$runs" -v data="<$data/" '
    /write(v|64)?\(/ { is_file[$1] = index($0, data) }
    /write/ && is_file[$1] { bytes += $NF }
    END { printf "each run writes %d bytes", bytes / runs }' /run/calls); memory: $(memory VmRSS) MB"
for other in released cron timers; do
    step "bytes on the device, as a ratio to $other: $(ratios $other | sed -n '1p; 5p; $p' | xargs)" \
        "(least, median, most)"
done
check "a third fewer bytes than the released version" \
    awk -v ratio="$(ratios released | sed -n 5p)" 'BEGIN { exit ratio > 2 / 3 }'

step "they print more than the disk holds"
define "seq 20000" "*/5"
last=$(($(successes) + 4000))
most=0
by=$((SECONDS + 1500))
while (($(successes) < last)); do
    check "the jobs go on" test "$SECONDS" -lt "$by"
    check "the disk keeps room" test "$(free_mb)" -gt 64
    used=$(used_mb $data)
    most=$((used > most ? used : most))
    sleep 5
done
check "there is a snapshot" test -s $data/snapshot
check "no process was restarted" kill -0 "$agent" "$launcher"
check "no run has failed" test "$(bellwether api /v1/stats | jq '[.stats[].failed_count] | add')" = 0
step "the data directory took at most $most MB; memory at most $(memory VmHWM) MB"

step "a reload works when root has filled the disk"
cat /dev/zero >/rest 2>/dev/null || sync
cat /dev/zero >>/rest 2>/dev/null || :
systemctl reload bellwether || fail "reload"
rm /rest

step "a purge empties a data directory that is a mount point"
check "remove" dpkg -r bellwether
mount --bind $data $data
check "purge" dpkg -P bellwether
check "it is empty" test -z "$(ls -A $data)"
