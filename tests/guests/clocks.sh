#!/bin/bash
# The clock is wrong for a while, and is then set right. Runs in the machine of machine.sh, and
# sets its clock. Each case begins with new data, and jobs that have just run at 03:00. The directory
# has new.deb.
# needs: MACHINE_PACKAGES=jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export TZ=UTC
hour=3600
day=$((24 * hour))
year=$((365 * day))
# A year earlier must still be a time that the agent believes.
three=$(date -d '03:00 2 years' +%s)
seen=/var/tmp/clocks
fixed=(daily hourly third once all)

iso() { date -d "@$1" +%FT%TZ; }
uptime_s() { cut -d. -f1 /proc/uptime; }

# set_clock OFFSET: to so many seconds after the right time.
set_clock() { check "set the clock" date -s "@$((booted + $(uptime_s) + $1))"; }

# witness NAME SCHEDULE [KEYS]: the job writes its due times, and its notifications, to files.
witness() {
    job "$1" "\"schedule\": \"$2\", \"command\": \"echo \$BELLWETHER_SCHEDULED_FOR >>$seen/$1\",
        \"notify\": {\"command\": \"dd status=none oflag=append conv=notrunc of=$seen/$1.json\"} ${3:-}"
}

begin() {
    check "stop" systemctl stop bellwether bellwether-launcher
    check "forget earlier starts" systemctl reset-failed
    find /var/lib/bellwether -mindepth 1 -delete
    rm -rf $seen
    install -d -m 777 $seen
    booted=$((three - 20 - $(uptime_s)))
    set_clock 0
    created=$EPOCHSECONDS
    check "start" systemctl start bellwether
    until_true 20 "the agent is ready" bellwether status --quiet
    witness daily '0 3 * * *'
    witness hourly @hourly
    witness third '0 */3 * * *'
    witness once "@at $(iso "$three")"
    witness all '0 3 * * *' ', "catchup": "all", "catchup_max": 5'
    witness every '@every 5s'
    for name in "${fixed[@]}"; do
        until_true 40 "$name has run" has "$name" '"state":"succeeded"'
    done
    goes_on
}

# restart_with OFFSET
restart_with() {
    check "stop" systemctl stop bellwether bellwether-launcher
    set_clock "$1"
    check "start" systemctl start --no-block bellwether
}

ready() { curl -sS --unix-socket /run/bellwether/api.sock http://localhost/ready; }

warns() {
    until_true 20 "/ready warns" prints '"clock_behind"' ready
    check "status warns" prints 'but the journal has records from' bellwether status
}

does_not_warn() {
    until_true 20 "the agent is ready" prints '"ready":true' ready
    check "/ready does not warn" fails prints '"clock' ready
    check "status does not warn" fails prints 'the clock shows' bellwether status
}

# has_run_after NAME SECOND: but not for a time that is still to come.
has_run_after() {
    awk -v from="$(iso "$2")" -v to="$(iso $EPOCHSECONDS)" \
        '$1 > from && $1 <= to { found = 1 } END { exit !found }' "$seen/$1"
}

# Whatever was overdue has been decided before a due time that lies ahead.
goes_on() {
    until_true 30 "a job runs by this clock" has_run_after every $((EPOCHSECONDS + 1))
    until_true 30 "all runs end" prints '[]' bellwether api /v1/busy
}

# ran NAME SECOND...: for exactly these due times, and once for each.
ran() {
    check "the due times of $1" diff <(for due in "${@:2}"; do iso "$due"; done) <(sort "$seen/$1")
}

# misses NAME: the first and the last due time of each entry in the history.
misses() {
    runs "$1" | jq -r '.[] | select(.state == "missed") |
        "\(.skipped_from // .scheduled_for) \(.scheduled_for)"'
}

events() { [ ! -e "$seen/$1.json" ] || jq -r '.jobs[]? // . | .event' "$seen/$1.json"; }

none_ran_twice() {
    for name in "${fixed[@]}" every; do
        check "$name has repeated nothing" diff /dev/null <(sort "$seen/$name" | uniq -d)
    done
}

# No miss is for a time before the job, or for one that has run.
misses_are_true() {
    local first last
    for name in "${fixed[@]}" every; do
        misses "$name" >/tmp/misses || fail "the history of $name"
        while read -r first last; do
            [[ $first > $(iso "$created") ]] || fail "$name has missed $first, before it existed"
            # shellcheck disable=SC2016 # awk expands it
            check "$name has not run from $first to $last" awk -v first="$first" -v last="$last" \
                '$1 >= first && $1 <= last { print; exit 1 }' "$seen/$name"
        done </tmp/misses
    done
}

# The clock is set right before another fixed time is due.
set_right() {
    set_clock 0
    goes_on
    does_not_warn
    none_ran_twice
    misses_are_true
    for name in "${fixed[@]}"; do
        ran "$name" "$three"
        check "$name has missed nothing" diff /dev/null <(misses "$name")
        check "nobody is notified of $name" diff /dev/null <(events "$name")
    done
}

# starts_behind OFFSET SECONDS: the agent believes any clock after two minutes.
starts_behind() {
    restart_with "$1"
    sleep "$2"
    if (($2 > 120)); then goes_on; fi
    warns
    set_right
}

steps_back() {
    set_clock $((-4 * hour))
    sleep 3
    warns
    set_right
}

steps_forward() {
    set_clock $((30 * hour))
    goes_on
    # Notifications after the first are collected for a minute.
    sleep 65
    does_not_warn
    ran daily "$three" $((three + day))
    ran all "$three" $((three + day))
    ran hourly "$three" $((three + 30 * hour))
    ran third "$three" $((three + 30 * hour))
    ran once "$three"
    none_ran_twice
    misses_are_true
    for name in daily all once; do
        check "nobody is notified of $name" diff /dev/null <(events $name)
    done
    for name in hourly third; do
        check "only the misses of $name are notified" diff <(echo missed) <(events $name)
    done
}

steps_ahead_and_back() {
    set_clock $year
    goes_on
    set_clock 0
    goes_on
    does_not_warn
    step "and then a day without the agent"
    restart_with $((day + 600))
    goes_on
    for name in daily hourly third; do
        ran $name "$three" $((three + day)) $((three + year))
    done
    ran all "$three" $((three + day)) $(seq $((three + year - 4 * day)) $day $((three + year)))
    ran once "$three"
    none_ran_twice
}

failed=0
# try TITLE COMMAND...: a failure does not end the other cases.
try() {
    step "$1"
    (begin && "${@:2}") || failed=$((failed + 1))
}

check "install" dpkg -i new.deb
# The kernel refuses a time before its own start.
to_1970=$((hour + 600 - three))
try "start in 1970, set after 15 seconds" starts_behind $to_1970 15
try "start in 1970, set after 135 seconds" starts_behind $to_1970 135
try "start a year behind, set after 135 seconds" starts_behind $((-year)) 135
try "start 45 minutes behind, set after 5 seconds" starts_behind $((-45 * 60)) 5
try "four hours back for 3 seconds" steps_back
try "30 hours forward" steps_forward
try "a year ahead, and back" steps_ahead_and_back
((failed == 0)) || fail "$failed cases"
step "passed"
