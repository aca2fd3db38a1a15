#!/bin/bash
# Root fills the disk of the data directory and keeps writing, until a job cleans up. XFS and btrfs
# are on a second disk that has only that directory; ext4 is the root file system. Runs in the
# machine of machine.sh, whose argument is the number of reboots so far, beside new.deb.
# needs: MACHINE_DISK=2G MACHINE_PACKAGES=xfsprogs,btrfs-progs,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock TZ=UTC
data=/var/lib/bellwether
seen=/run/seen
# Seconds between the due times of the job tick.
period=2

prepare() {
    echo "d $seen 777" >/etc/tmpfiles.d/seen.conf
    systemd-tmpfiles --create seen.conf
    printf '#!/bin/sh\njq -c . >>%s\n' $seen/notices >/usr/local/bin/recipient
    printf '#!/bin/sh\nsystemctl stop filler && rm -f /filler %s\n' $data/filler >/usr/local/bin/clean
    chmod 755 /usr/local/bin/{recipient,clean}
    check "install" dpkg -i new.deb
    echo 'notify-command = /usr/local/bin/recipient' >>/etc/bellwether/bellwether.conf
    echo 'users = root' >>/etc/bellwether/launcher.conf
    cat >/etc/bellwether/jobs.d/jobs.conf <<JOBS
[tick]
schedule = */$period * * * * *
keep = 1000
shell = true
command = echo "\$BELLWETHER_SCHEDULED_FOR" >>$seen/ticks; echo done

[loud]
schedule = @manually
command = seq 100000
JOBS
    stop_all
}

stop_all() {
    check "stop the agent" systemctl stop bellwether
    check "stop the launcher" systemctl stop bellwether-launcher
}

start_anew() {
    rm -f $seen/*
    check "start" systemctl start bellwether
    until_true 30 "the agent is ready" is_ready
    ticks_go_on
}

# on_second_disk TYPE
on_second_disk() {
    step "$1"
    check "format" "mkfs.$1" -f /dev/ubdb
    check "mount" mount -t "$1" /dev/ubdb $data
    start_anew
}

is_ready() { curl -sS --fail-with-body --unix-socket "$BELLWETHER_ADDR" http://localhost/ready; }
add_job() { bellwether add "added-$EPOCHSECONDS" @yearly -- true; }
logged() { journalctl -q -o cat "_SYSTEMD_INVOCATION_ID=$(property bellwether InvocationID)" | grep "$1"; }
notices() { jq -r '.jobs[]? // . | select(.event == "node_failure") | .text' $seen/notices; }
runs_left() { { "$@" || :; } | tr -d , | grep -oP 'about \K[0-9]+(?= more runs)' | tail -n 1; }

# due_times FROM TO
due_times() { seq -f @%.0f $((($1 + period - 1) / period * period)) $period "$2" | date -f - +%FT%TZ; }

ticks_go_on() {
    local due=$(((EPOCHSECONDS + 7) / period * period))
    until_true 40 "jobs go on" grep -x "$(due_times $due $due)" $seen/ticks
}

# between FIRST LAST: those times of the input, sorted.
between() { awk -v first="$1" -v last="$2" '$1 >= first && $1 <= last' | sort; }

recorded() {
    bellwether api "/v1/executions?state=succeeded&_end=10000" |
        jq -r --arg job "tick.$HOSTNAME" '.[] | select(.job_name == $job) | .scheduled_for'
}

# agrees COMMAND...: it prints each of the expected due times once.
agrees() { "$@" | between "$(head -n 1 /run/due)" "$(tail -n 1 /run/due)" | diff /run/due -; }

# ran_once FROM: each due time from then until now.
ran_once() {
    due_times "$1" "$EPOCHSECONDS" >/run/due
    until_true 30 "the witness has each due time once" agrees cat $seen/ticks
    until_true 30 "the API has each due time once" agrees recorded
    step "$(wc -l </run/due) due times ran once each"
}

# clean_at TIME
clean_at() {
    check "the job that cleans" bellwether api /v1/jobs -d "$(jq -n --argjson at "$1" '{name: "clean",
        schedule: "@at \($at | todate)", run_as_user: "root", command: "/usr/local/bin/clean"}')"
}

# tells_runs_left COMMAND...
tells_runs_left() {
    until_true 70 "$* has the runs that are left" prints ' more runs' "$@"
    step "$("$@" | grep ' more runs')"
    check "the reserve was for 5,000 runs" test $(($(runs_left "$@") + $(wc -l <$seen/ticks))) -ge 5000
    check "a single node has no voters" fails prints voter "$@"
}

recovers() {
    until_true 90 "the agent is ready again" is_ready
    check "a job can be added" add_job
    check "status no longer counts runs" fails prints ' more runs' bellwether status
    ticks_go_on
    check "no due time ran twice" test -z "$(sort $seen/ticks | uniq -d)"
}

# is_cleaned DIRECTORY
is_cleaned() {
    local from=$EPOCHSECONDS due=$((EPOCHSECONDS + 90)) agent
    agent=$(property bellwether MainPID)
    clean_at $due
    fill "$1"
    check "the disk is full for a minute before the job that cleans" test $((due - EPOCHSECONDS)) -ge 60
    ticks_go_on
    until_true 10 "the disk is full" is_full "$1"
    tells_runs_left bellwether status
    check "a run by hand" timeout 30 bellwether run -f "loud.$HOSTNAME"
    check "its output tells what is dropped" prints 'bytes of the output are not kept' \
        bellwether output "loud.$HOSTNAME"
    check "a change is refused" prints disk_full bellwether api /v1/jobs \
        -d '{"name": "refused", "schedule": "@yearly", "command": "true"}'
    tells_runs_left notices
    # Already now, because free space would let the agent catch up.
    sleep_until $((due - 15))
    ran_once "$from"
    until_true 3 "the disk is still full" is_full "$1"
    until_true 35 "the job has cleaned up" test ! -e "$1/filler"
    recovers
    check "the job that cleans is recorded" has clean '"state":"succeeded"'
    check "output is kept again" prints 100000 bellwether run -f "loud.$HOSTNAME"
    ran_once "$from"
    check "the agent was not restarted" test "$(property bellwether MainPID)" = "$agent"
}

# goes_on_after_start RUNS: so many were left before the agent stopped.
goes_on_after_start() {
    local from=$EPOCHSECONDS left
    until_true 10 "the disk is full" is_full /
    ticks_go_on
    ran_once "$from"
    left=$(runs_left bellwether status) || fail "status has the runs that are left"
    step "runs left: $1 before, $left after"
    check "the reserve is kept" test "$left" -ge $(($1 * 9 / 10))
}

# fill_again DIRECTORY
fill_again() {
    step "a restart on the full disk"
    fill "$1"
    until_true 70 "the runs that are left" prints ' more runs' bellwether status
    ticks_go_on
}

# A full XFS creates no file, not even a socket, so the agent may have to wait for space.
starts_with_space() {
    local from=$EPOCHSECONDS
    fill_again $data
    ran_once "$from"
    systemctl restart bellwether 2>/dev/null ||
        until_true 10 "the log tells why" prints 'No space left' journalctl -u bellwether -n 20
    # Longer than systemd would try by default.
    sleep 15
    clean
    recovers
    check "the runs from the full disk are still recorded" agrees recorded
    check "so is the job that cleans" has clean '"state":"succeeded"'
}

on_xfs() {
    on_second_disk xfs
    check "a reserve is promised" fails logged 'copies on write'
    is_cleaned $data
    starts_with_space
    stop_all
    umount $data
}

on_btrfs() {
    on_second_disk btrfs
    check "no reserve is promised" logged 'copies on write'
    fill $data
    local from=$EPOCHSECONDS
    sleep 40
    due_times "$from" $((EPOCHSECONDS - 10)) >/run/due
    step "$(grep -cxFf /run/due $seen/ticks) of $(wc -l </run/due) due times ran on the full disk"
    bellwether status || :
    clean
    recovers
    stop_all
    umount $data
}

on_ext4() {
    step "ext4"
    start_anew
    check "a reserve is promised" fails logged 'copies on write'
    is_cleaned /
    systemctl add-wants -q sysinit.target filler.service
    fill_again /
    left=$(runs_left bellwether status)
    check "restart" timeout 120 systemctl restart bellwether
    goes_on_after_start "$left"
    step "a reboot with the full disk"
    echo "$left" >/run/host/left
    systemctl reboot
    sleep 600
}

if [ "$1" = 0 ]; then
    prepare
    on_xfs
    on_btrfs
    on_ext4
fi

until_true 60 "the agent has started" systemctl is-active bellwether
goes_on_after_start "$(</run/host/left)"
check "clean up" timeout 60 bellwether run -f clean
recovers
step "passed"
