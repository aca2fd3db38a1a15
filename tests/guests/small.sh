#!/bin/bash
# Measures the package with 50 jobs on a host with 128 MB of memory and 200 MB of free disk, and
# checks that its default limits fit there. Runs in the machine of machine.sh, beside new.deb.
# needs: MACHINE_MEMORY=128M MACHINE_PACKAGES=jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
# shellcheck source=tests/guests/small-common.sh
. ./small-common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
data=/var/lib/bellwether

used_mb() { du -s -B 1000000 "$1" 2>/dev/null | cut -f 1 || :; }

# wakes PID: how often its threads have gone to sleep.
wakes() { awk '$1 == "voluntary_ctxt_switches:" { sum += $2 } END { print sum }' "/proc/$1"/task/*/status; }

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
step "memory of the agent and the launcher: $(memory VmRSS) MB"
check "at most 10 in a minute" test $((of_agent + of_launcher)) -le 30

step "50 jobs print more than the disk holds"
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
