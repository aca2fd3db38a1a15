#!/bin/bash
# Jobs start units of a real systemd. Runs in the machine of machine.sh, whose argument is the
# number of reboots so far. The directory has old.deb and new.deb.
# needs: MACHINE_PACKAGES=logrotate,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
units=/etc/systemd/system

# service NAME LINE...: the unit t-NAME.service, whose section [Service] has these lines.
service() { printf '%s\n' '[Service]' "${@:2}" >"$units/t-$1.service"; }

# define NAME [UNIT [KEYS]]
define() {
    check "the job $1" bellwether api /v1/jobs \
        -d "{\"name\": \"$1\", \"schedule\": \"@manually\", \"unit\": \"${2:-t-$1.service}\"${3:+, $3}}"
}

start() { check "start $1" bellwether api POST "/v1/jobs/$1/run"; }
last() { runs "$1" | jq -r ".[-1] | $2"; }
is() { last "$1" . && test "$(last "$1" "$2")" = "$3"; }
is_idle() { property "$1" ActiveState | grep -x -e inactive -e failed; }
is_down() { is_idle "t-$1"; }

# ends NAME STATE EXIT_CODE TEXT: how the newest run ends, and what its output has.
ends() {
    until_true 60 "$1 is $2" is "$1" .state "$2"
    check "the exit code of $1" is "$1" .exit_code "$3"
    check "the output of $1" prints "$4" last "$1" .output
}

# outcome NAME STATE EXIT_CODE TEXT LINE...: the end of a run of a new unit.
outcome() {
    [ $# -lt 5 ] || service "$1" "${@:5}"
    systemctl daemon-reload
    define "$1"
    start "$1"
    ends "${@:1:4}"
}

# because NAME TEXT: the reason of the newest run.
because() { check "the reason of $1" prints "$2" last "$1" .reason; }

# begin NAME [KEYS [LINE...]]: starts a unit that ends with the code in /run/go-NAME, and counts its starts.
begin() {
    service "$1" "ExecStart=/opt/wait $1" "${@:3}"
    define "$1" "t-$1.service" "${2:-}"
    start "$1"
    until_true 30 "the output of $1 is live" prints before bellwether output "$1"
}

# finish NAME CODE STATE
finish() {
    echo "$2" >"/run/go-$1"
    ends "$1" "$3" "$2" after
    check "each line once" test "$(last "$1" .output | head -n 2 | xargs)" = 'before after'
    check "one start" test "$(wc -l <"/var/tmp/starts-$1")" = 1
}

crash() {
    local old
    old=$(property bellwether-launcher MainPID)
    "${@:-kill}" -9 "$old"
    until_true 20 "systemd starts the next launcher" is_new "$old"
    until_true 20 "the agent is ready" bellwether status --quiet
}

is_new() { systemctl is-active bellwether-launcher && test "$(property bellwether-launcher MainPID)" != "$1"; }
kill_all() { systemctl kill -s KILL bellwether-launcher; }

debian() {
    step "units of Debian run, with a warning while their timers are active"
    local name warning
    for name in logrotate man-db; do
        systemctl start $name.timer
        until_true 120 "$name is idle" is_idle $name
        warning="$name.timer is active and also starts $name.service"
        until_true 95 "the job warns" prints "$warning" bellwether api /v1/jobs \
            -d "{\"name\": \"$name\", \"schedule\": \"@manually\", \"unit\": \"$name.service\"}"
        start $name
        until_true 300 "$name succeeds" is $name .state succeeded
        check "the run warns" prints "$warning" last $name .output
        systemctl disable --quiet --now $name.timer
    done
    printf '/var/log/t.log {\n size 1\n rotate 1\n}\n' >/etc/logrotate.d/t
    echo text >/var/log/t.log
    check "run" bellwether run -f logrotate
    check "the log is rotated" test -s /var/log/t.log.1
    check "no warning" is logrotate '.output // ""' ''
    printf '/var/log/none.log {\n}\n' >/etc/logrotate.d/t
    start logrotate
    ends logrotate failed 1 'error: '
}

hand_over() {
    step "a timer is handed over and taken back without a second run"
    local file=/etc/bellwether/jobs.d/timers.conf warning='backup.timer is active'
    printf '%s\n' '[Service]' Type=oneshot 'ExecStart=sh -c "echo >>/run/backups"' >$units/backup.service
    printf '%s\n' '[Timer]' OnCalendar=yearly Persistent=true AccuracySec=1ms '[Install]' \
        WantedBy=timers.target >$units/backup.timer
    systemctl enable --quiet --now backup.timer
    bellwether import timer backup >$file 2>/dev/null
    check "reload" systemctl reload bellwether
    stands 5 timer_active "$warning"
    systemctl disable --quiet --now backup.timer
    is_mended 80 timer_active "$warning"
    check "run" bellwether run -f "$(bellwether jobs backup -o name)"
    touch -d '2 years ago' /var/lib/systemd/timers/stamp-backup.timer
    rm $file
    check "reload" systemctl reload bellwether
    check "the recipe" sh -ec "$(block timers.md 'Hand over')"
    sleep 5
    check "one run" test "$(wc -l </run/backups)" = 1
}

missing() {
    step "a missing unit is a standing problem until it is installed"
    printf '[typo]\nschedule = @yearly\nunit = t-typo.service\n' >/etc/bellwether/jobs.d/typo.conf
    check "reload" systemctl reload bellwether
    stands 5 unit_missing t-typo.service
    service typo ExecStart=true
    systemctl daemon-reload
    is_mended 80 unit_missing t-typo.service
    rm /etc/bellwether/jobs.d/typo.conf
    check "reload" systemctl reload bellwether
}

removal() {
    step "removing the package starts the timers of jobs, and names the units that have none"
    local name
    printf '%s\n' '[Timer]' OnCalendar=yearly Unit=t-simple.service >$units/nightly.timer
    systemctl mask --quiet man-db.timer
    systemctl disable --quiet --now fstrim.timer
    for name in logrotate man-db t-simple t-quiet; do
        check "the job of $name" bellwether api /v1/jobs \
            -d "{\"name\": \"yearly-$name\", \"schedule\": \"@yearly\", \"unit\": \"$name.service\"}"
    done
    define backup backup.service
    dpkg -r bellwether >/tmp/removed 2>&1 || fail "remove: $(</tmp/removed)"
    for name in logrotate man-db nightly; do
        check "$name.timer is back" systemctl is-active "$name.timer"
    done
    check "no run is repeated" is_idle logrotate
    check "another timer stays off" fails systemctl is-active fstrim.timer
    check "a unit without a timer" grep -F 'nothing will start t-quiet.service' /tmp/removed
    check "install" dpkg -i new.deb
    until_true 20 "the agent is ready" bellwether status --quiet
    check "the job stays disabled" prints 'has taken over' bellwether api /v1/jobs/yearly-man-db
    check "stop" systemctl stop bellwether
    check "without an agent, the policy is named" prints 'units = logrotate.service' dpkg -r bellwether
}

results() {
    step "a run has the result and the output of its unit"
    outcome sandbox succeeded 0 'Read-only file system' Type=oneshot DynamicUser=yes \
        PrivateNetwork=yes 'ExecStart=sh -c "touch /etc/x; printenv USER"'
    check "its user" prints t-sandbox last sandbox .output
    outcome simple succeeded 0 late 'ExecStart=sh -c "sleep 2; echo late"'
    outcome forking succeeded 0 late Type=forking 'ExecStart=sh -c "(sleep 2; echo late) &"'
    outcome quiet failed 3 'result exit-code' Type=oneshot LogLevelMax=err 'ExecStart=sh -c "exit 3"' \
        '[Unit]' CollectMode=inactive-or-failed
    outcome allowed succeeded 0 three SuccessExitStatus=3 'ExecStart=sh -c "echo three; exit 3"'
    outcome signal failed null 'result signal' Type=oneshot 'ExecStart=sh -c "kill -9 $$$$"'
    check "the signal" is signal .signal 9
    outcome usr1 succeeded 0 one SuccessExitStatus=SIGUSR1 'ExecStart=sh -c "echo one; kill -USR1 $$$$"'
    outcome term succeeded 0 one SuccessExitStatus=SIGTERM 'ExecStart=sh -c "echo one; kill $$$$"'
    outcome forgiven succeeded 0 one Type=oneshot 'ExecStart=-sh -c "echo one; kill $$$$"'
    outcome code failed null 'was stopped' SuccessExitStatus=15 'ExecStart=sh -c "kill $$$$"'
    outcome full failed 1 'result exit-code' Type=oneshot 'ExecStart=sh -c "echo no space; exit 1"'
    check "its own error is the last line" test "$(bellwether output full | tail -n 1)" = 'no space'
    outcome pre failed 125 'Control process exited' ExecStartPre=false ExecStart=true
    because pre 'before or after the main process'
    check "that of systemd is the last line" grep 'Control process exited' <(bellwether output pre | tail -n 1)
    outcome slow failed null 'result timeout' Type=oneshot TimeoutStartSec=1 'ExecStart=sleep 60'
    because slow 'timeout:'
    outcome hungry failed null 'result oom-kill' Type=oneshot MemoryMax=20M 'ExecStart=tail /dev/zero'
    because hungry 'out of memory'
    check "status has the reason" prints 'out of memory' bellwether status
    outcome needy failed 125 'Dependency failed' ExecStart=true '[Unit]' {Requires,After}=t-signal.service
    outcome broken failed 125 't-none.service not found' ExecStart=true '[Unit]' Requires=t-none.service
    outcome assert failed 125 'assertion' ExecStart=true '[Unit]' AssertPathExists=/none
    outcome if skipped null ConditionPathExists=/none ExecStart=true '[Unit]' ConditionPathExists=/none
    outcome exec-if skipped null ExecCondition Type=oneshot ExecCondition=false ExecStart=true
    outcome space succeeded 0 elsewhere Type=oneshot LogNamespace=t 'ExecStart=echo elsewhere'
    outcome long succeeded 0 3000 Type=oneshot 'ExecStart=sh -c "seq 1500; sleep 2; seq 1501 3000"'
    check "each line once" cmp <(seq 3000) <(bellwether output long)
    service 'echo@' Type=oneshot 'ExecStart=echo %I' '[Unit]' StartLimitIntervalSec=0
    define echo 't-echo@a\\x2db.service'
    for _ in $(seq 20); do
        check "run" bellwether run -f echo
        check "the only line of a short run" is echo '.output | @json' '"a-b\n"'
    done
}

sessions() {
    step "the output of a process that has left the unit for a session is complete"
    local command='sh -c "cat /proc/self/cgroup; echo its error >&2; sleep 0.3; exit 3"'
    printf '#!/bin/sh\nexec %s\n' "$command" >/opt/fail
    chmod 755 /opt/fail
    outcome su failed 3 'its error' Type=oneshot 'ExecStart=su - admin -c /opt/fail'
    check "it has left the unit" prints /session- last su .output
    outcome su-later failed 3 'its error' Type=oneshot 'ExecStartPre=sleep 2' \
        'ExecStart=sh -c "echo first; su - admin -c \"sleep 2; /opt/fail\""'
    check "each line once" test \
        "$(last su-later .output | sed '/; last message:$/q' | grep -e first -e 'its error' | xargs)" = \
        'first its error'
    outcome pam failed 3 'its error' Type=oneshot User=admin PAMName=login 'ExecStart=sh -c "/opt/fail; exit"'
    check "it has left the unit" prints /session- last pam .output
}

broken_journal() {
    step "a failure of journalctl is reported once, and leaves the result"
    printf '#!/bin/sh\necho "no journal" >&2\nexit 1\n' >/usr/local/bin/journalctl
    chmod 755 /usr/local/bin/journalctl
    outcome blind succeeded 0 missing 'ExecStart=sleep 2'
    rm /usr/local/bin/journalctl
    check "once" is blind .output 'bellwether: output may be missing: journalctl: no journal'
}

deadline() {
    step "after a stall of systemd, a unit starts once, but not after its deadline"
    local bus
    service stale Type=oneshot 'ExecStart=touch /run/stale'
    service patient Type=oneshot 'ExecStart=sh -c "echo >>/run/patient; echo started"'
    systemctl daemon-reload
    define stale t-stale.service '"start_deadline": "4s"'
    define patient t-patient.service '"start_deadline": "10m"'
    bus=$(property dbus MainPID)
    kill -STOP "$bus"
    start stale
    start patient
    sleep 8
    kill -CONT "$bus"
    until_true 30 "it is missed" is stale .state missed
    check "it has not started" test ! -e /run/stale
    ends patient succeeded 0 started
    check "one start" test "$(wc -l </run/patient)" = 1
}

refusals() {
    step "a unit that is unsuitable or not in the policy is not started"
    local witness='ExecStart=touch /run/started'
    outcome missing failed 125 'does not exist'
    because missing 'its unit does not exist'
    ln -s /dev/null $units/t-masked.service
    outcome masked failed 125 'systemctl unmask'
    outcome invalid failed 125 'bad-setting' Type=simple
    outcome remains failed 125 RemainAfterExit=no "$witness" RemainAfterExit=yes
    outcome restarts failed 125 Restart=no "$witness" Restart=on-failure
    outcome forced failed 125 RestartForceExitStatus= "$witness" RestartForceExitStatus=3
    outcome refuses failed 125 RefuseManualStart=no "$witness" '[Unit]' RefuseManualStart=yes
    printf '%s\n' '[Service]' "$witness" >$units/other.service
    ln -s other.service $units/t-alias.service
    outcome alias failed 125 'is an alias'
    define other other.service
    start other
    ends other failed null 'add it to units'
    check "none has started" test ! -e /run/started
}

stops() {
    step "an active unit is skipped, and kill and timeout stop a unit"
    service busy 'ExecStart=sleep 600'
    systemctl start t-busy
    outcome busy skipped null 'already active'
    check "it goes on" systemctl is-active t-busy
    systemctl stop t-busy
    begin kill
    check "kill" bellwether kill kill
    ends kill killed null before
    check "it has stopped" is_down kill
    service deaf Type=oneshot TimeoutStopSec=4 'ExecStart=sh -c "trap \"\" TERM; sleep 600"' \
        'ExecStopPost=echo cleaned'
    define deaf t-deaf.service '"timeout": "2s"'
    start deaf
    ends deaf timed_out null cleaned
    check "it has stopped" is_down deaf
    begin outside
    systemctl stop t-outside
    ends outside failed null 'was stopped'
    because outside 'its unit was stopped'
    begin once '' Type=oneshot
    systemctl stop t-once
    ends once failed null 'was stopped'
    because once 'its unit was stopped'
    begin polite-stop
    systemctl stop t-polite-stop
    ends polite-stop failed 0 'was stopped'
    outcome notifies succeeded 0 bye Type=notify NotifyAccess=all \
        'ExecStart=sh -c "systemd-notify --ready; systemd-notify STOPPING=1; sleep 1; echo bye"'
    begin tolerant '' SuccessExitStatus=SIGTERM
    systemctl stop t-tolerant
    ends tolerant failed null 'was stopped'
}

faults() {
    step "a run goes on through an upgrade, a crash of the launcher, and new starts of systemd"
    begin upgrade
    check "upgrade" dpkg -i new.deb
    until_true 20 "the agent is ready" bellwether status --quiet
    finish upgrade 3 failed
    begin crash
    crash
    crash
    finish crash 0 succeeded
    begin both
    crash kill_all
    finish both 0 succeeded
    begin away
    echo 0 >/run/go-away
    crash
    finish away 0 succeeded
    begin orphan
    begin late '"timeout": "15s"'
    crash
    check "kill" bellwether kill orphan
    ends orphan killed null before
    ends late timed_out null before
    check "they have stopped" is_down orphan
    check "they have stopped" is_down late
    begin reexec
    systemctl daemon-reload
    systemctl daemon-reexec
    sleep 2
    finish reexec 0 succeeded
    begin bus
    systemctl restart dbus
    sleep 5
    finish bus 4 failed
    begin stop
    systemctl restart bellwether-launcher
    ends stop killed null before
    check "it has stopped" is_down stop
    until_true 10 "no file of a run is left" fails ls -d /run/bellwether-units.*/*/
}

if [ "$1" = 1 ]; then
    until_true 60 "the agent is ready" bellwether status --quiet
    for name in reboot polite polite-once; do
        ends $name killed null before
        because $name 'its host was shut down'
    done
    because plain 'its host was shut down'
    ends last succeeded 0 'work is done'
    check "one start" test "$(wc -l </var/tmp/starts-reboot)" = 1
    removal
    step "passed"
    exit
fi

cat >/opt/wait <<'SCRIPT'
#!/bin/sh
case $1 in polite*) trap 'exit 0' TERM ;; esac
echo >>"/var/tmp/starts-$1"
echo before
until [ -s "/run/go-$1" ]; do sleep 0.5; done
echo after
exit "$(cat "/run/go-$1")"
SCRIPT
chmod 755 /opt/wait
check "install" dpkg -i old.deb
echo 'units = logrotate.service, man-db.service, backup.service, t-*' >>/etc/bellwether/launcher.conf
check "the policy is valid" bellwether check-config
check "start" systemctl start bellwether
until_true 20 "the agent is ready" bellwether status --quiet
missing
results
sessions
broken_journal
deadline
refusals
stops
debian
hand_over
faults
step "a reboot ends the run of a unit like that of a command, but not that of the unit that asks for it"
begin reboot
begin polite
begin polite-once '' Type=oneshot
job plain '"schedule": "@manually", "command": "sleep 600"'
start plain
until_true 10 "plain runs" is plain .state running
# Its stop keeps systemd from stopping t-last and the launcher before t-last has exited.
service hold Type=oneshot RemainAfterExit=yes ExecStart=true 'ExecStop=sleep 10' \
    '[Unit]' After={t-last,bellwether-launcher}.service
service last Type=oneshot 'ExecStart=sh -c "echo work is done; systemctl --no-block reboot"'
systemctl daemon-reload
systemctl start t-hold
define last
start last
sleep 600
