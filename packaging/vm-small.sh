#!/bin/bash
# Measures the package with 50 jobs on a host with 128 MB of memory and 200 MB of free disk, and
# checks that its default limits fit there. Runs in the machine of vm-machine.sh, beside new.deb.
set -euo pipefail
# shellcheck source=packaging/vm-common.sh
. ./vm-common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
data=/var/lib/bellwether

free_mb() { df -B 1000000 --output=avail / | tail -n 1 | tr -d ' '; }
used_mb() { du -s -B 1000000 "$1" 2>/dev/null | cut -f 1 || :; }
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

step "install with 200 MB free"
fallocate -l "$(($(free_mb) - 200))MB" /filler
check "install" dpkg -i new.deb
until_true 30 "the agent is ready" bellwether status --quiet
agent=$(property bellwether MainPID)
launcher=$(property bellwether-launcher MainPID)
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
for _ in 1 2 3; do
    runs=$(successes)
    before=$(written_kb)
    timeout 60 strace -f -qq -y -o /run/calls -e trace=fsync,fdatasync,write,writev,pwrite64 \
        -p "$agent" -p "$launcher" || :
    runs=$(($(successes) - runs))
    check "the jobs run" test "$runs" -ge 48
    step "$(awk -v runs="$runs" -v data="<$data/" '
        /sync\(/ { syncs++ }
        /write(v|64)?\(/ { is_file[$1] = index($0, data) }
        /write/ && is_file[$1] { bytes += $NF }
        END { printf "each run: %.1f syncs, %d bytes", syncs / runs, bytes / runs }' /run/calls)," \
        "$((($(written_kb) - before) / runs)) kB on the device; memory: $(memory VmRSS) MB"
done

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
