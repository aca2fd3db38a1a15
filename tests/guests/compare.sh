#!/bin/bash
# Takes the same work through the same events under cron, a timer, a job file and a moved line, and
# compares the results with the table in the manual. Runs in the machine of machine.sh, whose argument
# is the number of reboots so far, and sets its clock. The directory has cron.md, old.deb and new.deb.
# needs: MACHINE_PACKAGES=cron,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock TZ=UTC
units=/etc/systemd/system
jobs=/etc/bellwether/jobs.d
seen=/var/tmp/seen
# A changed file must take effect within this many seconds.
limit=70

# The events of a round happen together. The columns are: the round; the name of the files; what
# happens to them; the results that count as doing the work; the cause in status; the event.
events='
files   | added    | add     | runs              | added.conf        | a file is added, without a reload
files   | changed  | change  | runs              | changed.conf      | a file is changed, without a reload
files   | removed  | remove  | does not run      | removed.conf      | a file is removed, without a reload
files   | half     | halve   | runs( the old.*)? | half.conf         | a file ends in the middle of its command
mend    | half     | finish  | runs              | half.conf         | that file is completed
files   | typo     | mistype | runs( the old.*)? | typo.conf:2       | a schedule gets a typo
files   | misnamed | misname | runs              | misnamed.conf.txt | a new file has .txt after its name
files   | stranger | orphan  | runs( the old.*)? | ghost             | the user does not exist
upgrade | upgrade  | :       | runs              | missed.*upgrade   | the scheduler is upgraded across a due time
reboot  | asleep   | :       | runs              | missed.*asleep    | the machine is off for a minute at a daily time
full    | full     | :       | runs              | more runs         | root fills the disk and keeps writing, and a job is due that cleans it
forward | forward  | :       | runs              | missed.*forward   | the clock is set forward by an hour, across a daily time
back    | back     | :       | runs              | the clock shows   | the clock is set back by a minute, over a daily time that has run
'

# each ROUND COMMAND: calls it with the other columns of each row.
each() {
    local rows row columns
    mapfile -t rows < <(sed -n "s/ *| */|/g; s/^$1|//p" <<<"$events")
    for row in "${rows[@]}"; do
        IFS='|' read -ra columns <<<"$row"
        "$2" "${columns[@]}"
    done
}

# The name of the moved line and its file. No search for the job file finds it.
cipher() { tr '[:lower:]' n-za-m <<<"$1"; }
moved() { echo "/etc/bellwether/cron.d/$(cipher "$1")"; }

# write NAME VERSION [MINUTE [HOUR [USER]]]: the same work for all four. The command comes last.
write() {
    local minute=${3:-*} hour=${4:-*} user=${5:-admin} witness=/usr/local/bin/witness
    echo "$minute $hour * * * $user $witness $1.cron $2" >"/etc/cron.d/$1"
    printf '%s\n' '# Name: line' "$minute $hour * * * ${user/ghost/phantom} $witness $1.moved $2" \
        >"$(moved "$1")"
    printf '%s\n' '[Timer]' "OnCalendar=$hour:$minute:00" Persistent=true AccuracySec=1s \
        '[Install]' WantedBy=timers.target >"$units/$1.timer"
    printf '%s\n' '[Service]' Type=oneshot "User=$user" "ExecStart=$witness $1.timer $2" \
        >"$units/$1.service"
    printf '%s\n' "[$1]" "schedule = $minute $hour * * *" "run_as_user = $user" \
        "command = $witness $1.bellwether $2" >"$jobs/$1.conf"
}

daily() { write "$1" new "$(date -d "@$2" +%M)" "$(date -d "@$2" +%H)"; }

# Only systemd is told of an event. Its complaints are no result.
tell() { { systemctl daemon-reload && systemctl restart "$1.timer"; } 2>/dev/null || :; }

add() { write "$1" new; }
change() { write "$1" new; }
remove() { rm "/etc/cron.d/$1" "$units/$1".{timer,service} "$jobs/$1.conf" "$(moved "$1")"; }
finish() { write "$1" new && tell "$1"; }
mistype() { write "$1" new 61 && tell "$1"; }
orphan() { write "$1" new '*' '*' ghost && tell "$1"; }

halve() {
    write "$1" new
    truncate -s -2 "/etc/cron.d/$1" "$units/$1.service" "$jobs/$1.conf" "$(moved "$1")"
    tell "$1"
}

misname() {
    write "$1" new
    for file in "/etc/cron.d/$1" "$units/$1.timer" "$jobs/$1.conf" "$(moved "$1")"; do
        mv "$file" "$file.txt"
    done
    tell "$1"
}

with_reload() { [[ $5 == *'without a reload' ]] || "$2" "$1"; }
without_reload() { [[ $5 != *'without a reload' ]] || "$2" "$1"; }

# minute_after SECONDS: the first minute that begins at least so long from now.
minute_after() { echo $(((EPOCHSECONDS + $1 + 59) / 60 * 60)); }

# result FILE: what the witness has seen of the $count due times that begin at $from.
result() {
    [ -e "$seen/$1" ] || install -m 666 /dev/null "$seen/$1"
    awk -v from="$from" -v count="$count" -v slack="$slack" '
        $1 >= from && $1 < from + 60 * count + slack { runs++; versions[$2]++ }
        END {
            if (!runs) print "does not run"
            else if (runs > count) print "runs twice"
            else if (versions["new"] == count) print "runs"
            else if (versions["old"] == count) print "runs the old command"
            else if (versions["ne"] == count) print "runs the cut command"
            else print "runs at times"
        }' "$seen/$1"
}

is_notified() {
    tail -n "+$((notices + 1))" $seen/notices | jq -r '.jobs[]? // . |
        select(.event | test("recovery|resolved") | not) | "\(.job_name) \(.text)"' |
        grep "$1${also:+\\|$also}" >/dev/null
}

broken() { echo "$*" | tee -a /run/broken; }

# told SUBJECT CAUSE: whether a notification has the first pattern, and status the second.
told() {
    ! is_notified "$1" || printf ', notifies'
    ! grep -q "$2" /run/status || printf ', shows why'
}

judge() {
    local name=$1 work="^($3)\$" cause=$4 event=$5 cron timer job line line_cause cell
    cron=$(result "$name.cron")
    timer=$(result "$name.timer")
    job=$(result "$name.bellwether")$(told "\b$name\.\(conf\|$HOSTNAME\)" "$cause")
    line_cause=${cause/.conf/}
    line_cause=${line_cause/ghost/phantom}
    line=$(result "$name.moved")$(told "$(cipher "$name")" "${line_cause/$name/$(cipher "$name")}")
    echo "| $event | $cron | $timer | $job | $line |" | tee -a /run/table
    for cell in "$job" "$line"; do
        if [[ $cron =~ $work || $timer =~ $work ]]; then
            [[ ${cell%%,*} =~ $work || $cell == *', notifies, shows why' ]] ||
                broken "$event: bellwether neither does the work nor tells why"
        fi
        [ "${cell%%,*}" != 'runs twice' ] || broken "$event: bellwether runs twice"
    done
}

begin() {
    step "$2"
    round=$1
    notices=$(wc -l <$seen/notices)
}

# observe FROM COUNT [SLACK]: judges the round by so many due times, a minute apart. A run may come
# SLACK seconds after their minutes.
observe() {
    local from=$1 count=$2 slack=${3:-0}
    sleep_until $((from + 60 * (count - 1) + 10))
    # These two lines name jobs too, but give no reason.
    bellwether status --all 2>&1 | tee -a /run/statuses |
        grep -Ev '^(Running|Next):' >/run/status || :
    each "$round" judge
}

# Each pause puts the change at another place in the minute between two looks of the agent.
measure() {
    local pause number=0 before
    for pause in 0 0 20 40; do
        sleep $pause
        number=$((number + 1))
        before=${EPOCHREALTIME/./}
        printf '[delay]\nschedule = @yearly\ncommand = echo version-%s\n' $number >$jobs/delay.conf
        until [[ $(bellwether api "/v1/jobs/delay.$HOSTNAME?fields=command") == *version-$number* ]]; do
            ((${EPOCHREALTIME/./} - before < 2 * limit * 1000000)) || break
            sleep 0.5
        done
        echo $(((${EPOCHREALTIME/./} - before + 999999) / 1000000))
    done >/tmp/delays
}

prepare() {
    install -d -m 777 $seen
    install -m 666 /dev/null $seen/notices
    cat >/usr/local/bin/witness <<'SCRIPT'
#!/bin/sh
echo "$(date +%s) $2" >>"/var/tmp/seen/$1"
SCRIPT
    printf '#!/bin/sh\njq -c . >>%s\n' $seen/notices >/usr/local/bin/recipient
    chmod 755 /usr/local/bin/{witness,recipient}
    check "install" dpkg -i old.deb
    echo 'notify-command = /usr/local/bin/recipient' >>/etc/bellwether/bellwether.conf
    echo 'users = admin, ghost, phantom' >>/etc/bellwether/launcher.conf
    for name in cron bellwether; do
        mkdir $units/$name.service.d
        printf '%s\n' '[Service]' TimeoutStartSec=300 \
            'ExecStartPre=sh -c "while [ -e /run/hold ]; do sleep 1; done"' >$units/$name.service.d/hold.conf
    done
    start=$(minute_after 40)
    echo "$start" >/var/tmp/start
    daily asleep "$start"
    check "enable" systemctl enable --now asleep.timer
    check "restart" systemctl restart bellwether
    until_true 20 "the jobs are stored" bellwether job export "asleep.$HOSTNAME"
    # It runs when all services have ended, and keeps the machine down.
    # shellcheck disable=SC2016 # the script expands it
    printf '#!/bin/sh\nwhile [ "$(date +%%s)" -le %s ]; do sleep 1; done\n' $((start + 1)) |
        install -D /dev/stdin /lib/systemd/system-shutdown/stay-off
    # systemd ends such a script after 90 seconds.
    sleep_until $((start - 60))
}

if [ "$1" = 0 ]; then
    prepare
    systemctl reboot
    sleep 600
fi

start=$(</var/tmp/start)
begin reboot "a reboot"
notices=0
booted=$(awk '$1 == "btime" { print $2 }' /proc/stat)
check "the machine was off at the due time" test "$booted" -ge "$start"
ended=$(journalctl -b -1 -n 1 -o short-unix -q)
check "and had shut down before it" test "${ended%%.*}" -lt "$start"
working=(changed removed half typo stranger)
for name in "${working[@]}"; do write "$name" old; done
write upgrade new
daily forward $((start + 1800))
daily back $((start + 4080))
printf '[delay]\nschedule = @yearly\ncommand = true\n' >$jobs/delay.conf
check "the timers" systemctl start "${working[@]/%/.timer}" {upgrade,forward,back}.timer
check "the jobs" systemctl reload bellwether
# cron looks at its files when a minute begins, also for the first time after a boot.
next=$(minute_after 1)
sleep_until $((next + 10))
observe "$start" 1 $((next - start))
for name in "${working[@]}"; do
    for file in "$name".{cron,timer,bellwether,moved}; do
        check "$file works before its event" \
            test "$(from=$next count=1 slack=0 result "$file")" = 'runs the old command'
    done
done

begin files "mistakes in files, and changes without a reload"
# A reload of systemd reads all files, so the events without one come last.
each files with_reload
each files without_reload
changed=$EPOCHSECONDS
from=$(minute_after $limit)
measure &
measuring=$!
# A problem is notified after a minute, and a notification may wait a minute for others.
sleep_until $((changed + limit + 125))
observe "$from" 2

begin mend "the half of a file is completed"
each mend with_reload
observe "$(minute_after $limit)" 1
wait $measuring
step "seconds until a changed file takes effect: $(xargs </tmp/delays)"
(($(sort -n /tmp/delays | tail -n 1) <= limit)) || broken "a change takes more than $limit seconds"

begin upgrade "an upgrade"
# With a missing user in the policy, an upgrade leaves the old agent running.
useradd -m ghost
useradd -m phantom
touch /run/hold
dpkg -i new.deb >/dev/null &
upgrading=$!
until [ "$(property bellwether SubState)" = start-pre ]; do
    check "the upgrade restarts the agent" kill -0 $upgrading
    sleep 3
done
# The other two get what the scripts of their packages do at an upgrade.
check "restart cron" systemctl restart --no-block cron
due=$(minute_after 3)
sleep_until $((due - 1))
check "reexec" systemctl daemon-reexec
sleep_until $((due + 3))
check "cron was down" test "$(property cron SubState)" = start-pre
rm /run/hold
wait $upgrading || fail "the upgrade"
sleep 10
observe "$due" 1

# The job is only a witness, because one that cleaned up would help the other two schedulers.
begin full "a full disk"
due=$(minute_after 80)
daily full "$due"
check "the timer" systemctl start full.timer
# The reload reports the typo of an earlier round.
systemctl reload bellwether 2>/dev/null || :
until_true $limit "the job is stored" bellwether job export "full.$HOSTNAME"
# The witnesses move to memory, at a second in which none is writing.
sleep_until $((due - 75))
cp -a $seen /run/seen
mount --bind /run/seen $seen
fill /
# The agent notices at its next write, and a notification may wait a minute for others.
sleep_until $((due + 30))
until_true 10 "the disk is still full" is_full /
also='more runs' observe "$due" 1
check "stop writing" systemctl stop filler
rm /filler
until_true 90 "the agent has space" fails prints 'more runs' bellwether status

# When the clock is set back, a job of each minute rightly goes on.
for file in "$seen"/*.{bellwether,moved}; do
    [ -z "$(awk 'minutes[int($1 / 60)]++' "$file")" ] || broken "$file has two runs in a minute"
done

# The seconds stay as they are, because cron sleeps until its next minute.
begin forward "the clock is set forward"
due=$((start + 4080))
check "set the clock" date -s "@$((due - 60 + EPOCHSECONDS % 60))"
# cron pauses for ten seconds after each minute that it catches up.
sleep_until $((due + 42))
observe $((start + 1800)) 1 $((due - start))

begin back "the clock is set back"
for file in back.{cron,timer,bellwether,moved}; do check "$file has run" test -s "$seen/$file"; done
# Status warns while the clock is more than ten seconds behind the newest record. So that this does not
# depend on when the last run has ended, there is a record now, and the clock then gets to pass it.
check "a record" bellwether run -f "delay.$HOSTNAME"
left_at=$EPOCHSECONDS
check "set the clock" date -s "@$((due - 20))"
until_true 20 "status warns of the clock" prints 'the clock shows' bellwether status
sleep_until "$left_at"
observe "$due" 1

sed -n '/^## Compared with cron and timers$/,/^## /p' cron.md | grep '^| ' | sed 1d | tr -d '`' |
    sort | diff - <(sort /run/table) || broken "the table in cron.md (<) is not what was seen (>)"
[ ! -e /run/broken ] || { cat $seen/notices /run/statuses; fail "$(</run/broken)"; }
step "passed"
