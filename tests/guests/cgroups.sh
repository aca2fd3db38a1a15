#!/bin/bash
# The package under a real systemd gives each run a cgroup. Runs in the machine of machine.sh.
# The directory has new.deb, and witness.sh from the tests.
# needs: PACKAGE=deb
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
unit=/sys/fs/cgroup/system.slice/bellwether-launcher.service
cases='group session daemon handler breeder hopper'

# define NAME COMMAND [KEYS]
define() { job "$1" "\"schedule\": \"@manually\", \"command\": \"$2\"${3:+, $3}"; }
start() { check "start $1" bellwether api POST "/v1/jobs/$1/run"; }
is_gone() { flock -n "/tmp/$1/lock" true; }
has_no_cgroup() { ! ls -d $unit/run-*; }
is_idle() { test "$(bellwether api /v1/busy | tr -d ' \n')" = '[]'; }
number() { runs "$1" | grep -o "\"$2\":[0-9]*" | cut -d: -f2; }

# escape CASE [KEYS]: starts the witness as the job CASE, and waits until it has escaped.
escape() {
    bellwether api DELETE "/v1/jobs/$1" >/dev/null 2>&1 || :
    rm -rf "/tmp/$1"
    install -d -m 777 "/tmp/$1"
    define "$1" "exec sh /opt/witness.sh $1 /tmp/$1" "\"kill_grace\": \"3s\"${2:+, $2}"
    start "$1"
    until_true 30 "the witness $1 is ready" test -e "/tmp/$1/ready"
    until_true 10 "$1 runs" has "$1" '"state":"running"'
}

# ends CASE STATE: the run ends in this state, and not before its processes.
ends() {
    until_true 60 "$1 is $2" has "$1" "\"state\":\"$2\""
    check "no process of $1 is left" is_gone "$1"
}

crash() {
    local old
    old=$(property bellwether-launcher MainPID)
    kill -9 "$old"
    until_true 20 "systemd starts the next launcher" is_new "$old"
    until_true 20 "the agent is ready" bellwether status --quiet
}

is_new() { systemctl is-active bellwether-launcher && test "$(property bellwether-launcher MainPID)" != "$1"; }

witnesses() {
    step "kill reaches every process of its run, and no other"
    local case
    for case in $cases; do
        escape "$case"
        check "kill" bellwether kill "$case"
        ends "$case" killed
    done
    check "one SIGTERM and the grace period" test "$(tr '\n' ' ' </tmp/handler/signals)" = 'TERM done '
    escape session
    escape login '"run_as_user": "root", "timeout": "10s"'
    check "su has left the cgroup" grep 'session-.*scope' /tmp/login/cgroup
    ends login timed_out
    check "the other run goes on" fails is_gone session

    step "the same after an upgrade, a crash and a restart of the launcher"
    escape daemon
    check "reload" systemctl reload bellwether-launcher
    check "kill" bellwether kill daemon
    ends daemon killed
    escape daemon '"limits": {"tasks": 77}'
    crash
    check "the limits are in force again" grep -x 77 $unit/run-*/pids.max
    check "the runs go on" fails is_gone daemon
    check "they are still open" has daemon '"state":"running"'
    check "kill" bellwether kill daemon session
    # This kernel does not tell the exit status of the child of another process.
    ends daemon '\(lost\|killed\)'
    ends session '\(lost\|killed\)'
    escape daemon
    check "restart" systemctl restart bellwether-launcher
    ends daemon killed
    until_true 15 "no cgroup is left" has_no_cgroup
}

service() {
    step "a run may leave a service, which survives the launcher"
    define service 'setsid sleep 601 >/dev/null 2>&1 & echo $! >/tmp/service'
    check "run" bellwether run -f service
    check "restart" systemctl restart bellwether-launcher
    crash
    check "the service lives" kill "$(cat /tmp/service)"
    until_true 15 "its cgroup is removed" has_no_cgroup
}

# leave NAME [KEYS]: a run of a new job fails, and leaves a process that ignores SIGTERM.
leave() {
    install -d -m 777 "/tmp/$1"
    define "$1" "exec 9>/tmp/$1/lock; flock 9; trap '' TERM; setsid sleep 602 >&- 2>&- & exit 1" \
        "\"kill_grace\": \"2s\"${2:+, $2}"
    start "$1"
    until_true 30 "$1 fails" has "$1" '"state":"failed"'
}

is_listed() { bellwether leftovers | grep -w "$1"; }

# outlives NAME: its process is alive and listed.
outlives() {
    until_true 20 "$1 is listed" is_listed "$1"
    check "the process of $1 lives" fails is_gone "$1"
}

# kill_leftover NAME
kill_leftover() {
    outlives "$1"
    check "kill" bellwether kill "$1"
    until_true 20 "the process of $1 ends" is_gone "$1"
    until_true 20 "$1 is no longer listed" fails is_listed "$1"
}

leftovers() {
    step "leftover processes are listed, and end only by kill or kill_leftovers"
    local name
    leave tidy '"kill_leftovers": true'
    check "the run has ended after its processes" is_gone tidy
    for name in first reloaded stopped crashed removed; do leave $name; done
    kill_leftover first
    check "reload" systemctl reload bellwether-launcher
    kill_leftover reloaded
    check "stop" systemctl stop bellwether-launcher
    check "start" systemctl start bellwether-launcher
    kill_leftover stopped
    crash
    kill_leftover crashed
    check "remove" dpkg -r bellwether
    check "install" dpkg -i new.deb
    kill_leftover removed
    until_true 15 "no cgroup is left" has_no_cgroup
}

limits() {
    step "limits and usage are those of the whole run"
    local five='for n in 1 2 3 4 5; do dd if=/dev/zero bs=20M count=1 2>/dev/null | sleep 5 & done; wait'
    define hungry "${five/sleep 5/sleep 600}" '"limits": {"total_memory": "50MiB"}'
    check "its own limit" prints 'out of memory: it reached its limits.total_memory' \
        bellwether run -f hungry
    define large "$five" '"limits": {"total_memory": "200MiB"}'
    check "below the limit" bellwether run -f large
    check "the memory of all processes" test "$(number large max_rss_bytes)" -ge $((100 << 20))
    check "a limit of the service" systemctl set-property --runtime bellwether-launcher MemoryMax=100M
    define victim 'exec dd if=/dev/zero of=/dev/null bs=200M count=1'
    check "the OOM killer" prints 'out of memory: the kernel killed' bellwether run -f victim
    check "its signal" has victim '"signal":9'
    check "no limit" systemctl set-property --runtime bellwether-launcher MemoryMax=infinity

    # shellcheck disable=SC2016 # the job expands it
    define nice 'cat /sys/fs/cgroup$(cut -d: -f3 /proc/self/cgroup)/cpu.weight.nice' '"limits": {"nice": 12}'
    check "its niceness counts against other runs" prints 12 bellwether run -f nice
    define many 'for n in 1 2 3 4 5 6; do sleep 1 & done; wait' '"limits": {"tasks": 4}'
    check "tasks" prints 'it may have reached limits.tasks (4)' bellwether run -f many
    # Nobody waits for the busy process, so only the cgroup knows its processor time.
    define busy "(timeout 5 sh -c 'while :; do :; done' &); sleep 5" '"limits": {"cpu_percent": 20}'
    check "run" bellwether run -f busy
    check "a fifth of 5 s: $(number busy cpu_ms) ms" \
        test "$(number busy cpu_ms)" -ge 500 -a "$(number busy cpu_ms)" -le 1500
}

journal() {
    step "the journal has a line for each run, with its priority"
    check "a success" prints 'user=bellwether-job' journalctl -u bellwether -p info..info -g 'run succeeded.*job=large'
    check "a failure" prints 'out of memory' journalctl -u bellwether -p warning -g job=hungry
    check "no success is a warning" fails journalctl -q -u bellwether -p warning -g 'run succeeded'
}

many() {
    step "500 runs leave no cgroup"
    # A run succeeds only if it has a cgroup where has_no_cgroup looks. On a busy host, 500 runs take
    # longer to start than the default deadline allows.
    define tiny "exec grep -qF :${unit#/sys/fs/cgroup}/run- /proc/self/cgroup" \
        '"keep": 1, "start_deadline": "10m"'
    seq 500 | sed 's|.*|url = localhost/v1/jobs/tiny/run|' >/tmp/urls
    curl -fsS -Z -X POST --unix-socket /run/bellwether/api.sock -K /tmp/urls >/dev/null 2>&1 ||
        fail "a request has failed"
    until_true 600 "the runs end" is_idle
    check "all have run" prints '"success_count":500' bellwether api /v1/jobs/tiny
    until_true 15 "no cgroup is left" has_no_cgroup
}

without() {
    step "without delegation, no cgroup is touched, and limits that need one are refused"
    mkdir /etc/systemd/system/bellwether-launcher.service.d
    printf '[Service]\nDelegate=no\n' >/etc/systemd/system/bellwether-launcher.service.d/test.conf
    systemctl stop bellwether-launcher
    systemctl daemon-reload
    check "start" systemctl start bellwether-launcher bellwether
    until_true 20 "the node says so" prints ' session' bellwether nodes -o wide
    escape login '"run_as_user": "root"'
    check "no cgroup" fails ls -d $unit/run-* $unit/launcher
    check "kill" bellwether kill login
    ends login killed
    check "tasks" prints 'limits.tasks cannot be enforced on this node' bellwether run -f many
    check "memory" prints 'out of memory' bellwether run -f hungry
}

install -m 755 witness.sh /opt
check "install" dpkg -i new.deb
echo 'users = root' >>/etc/bellwether/launcher.conf
check "reload" systemctl reload bellwether-launcher
until_true 20 "the node uses cgroups" prints ' cgroup' bellwether nodes -o wide
until_true 10 "the agent is ready" bellwether status --quiet
for part in witnesses leftovers service limits journal many without; do $part; done
step "passed"
