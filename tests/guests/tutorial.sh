#!/bin/bash
# Executes all commands of the tutorial, on three machines of machine.sh. The directory has
# tutorial.md and new.deb. The machine n1 runs the test, and reaches the others with ssh(1).
# needs: MACHINES=3
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh

# on NODE COMMAND: as an administrator who has sudo(8).
on() { runuser -u admin -- ssh -n "$1" "$2"; }

# commands: the lines of all shell blocks in the standard input.
commands() { awk '/^```/ { inside = /^```sh$/; next } inside'; }

# follow HEADING: executes the commands of that section.
follow() {
    step "$1"
    sed -n "/^## $1\$/,/^## /p" tutorial.md | commands | tee -a /tmp/followed >/tmp/commands
    check "the section has commands" test -s /tmp/commands
    on n1 'bash -e -o pipefail /tmp/commands' 2>&1 | tee /tmp/last || fail "$1"
}

shows() { check "the output is as described" grep -E -- "$1" /tmp/last; }
is_notified() { journalctl -t job-alert | grep -F "\"event\":\"$1\""; }
has_no_jobs() { test "$(bellwether api /v1/jobs)" = '[]'; }

# The distinct numbers of seconds between the due times of consecutive runs of hello.
intervals() {
    runs hello | grep -o '"scheduled_for":"[^"]*' | cut -d '"' -f 4 | date -f - +%s | sort -n |
        awk 'NR > 1 { print $1 - last } { last = $1 }' | sort -u
}

boot() {
    local number=${HOSTNAME#n}
    ip address add "192.0.2.$number/24" dev eth0
    ip link set eth0 up
    ip route add default dev eth0
    for number in 1 2 3; do echo "192.0.2.$number n$number"; done >>/etc/hosts
    install -m 644 new.deb /home/admin/bellwether.deb
    touch /run/booted
}

boot
# The other machines end with this one.
[ "$HOSTNAME" = n1 ] || sleep infinity
for node in n1 n2 n3; do until_true 120 "$node has booted" on $node 'test -e /run/booted'; done

follow 'Install the package'
follow 'Create a job'
shows 'succeeded'
shows '^hello from n1'
follow 'Define a job in a file'
shows 'report\.n1'
follow 'Get an alert'
shows '1 problem needs attention'
shows '"event":"failure"'
follow 'Repair the job'
shows 'all is well'
until_true 90 "the alert ends" is_notified recovery
follow 'Add two servers'
shows 'survives the loss of 1 server'
follow 'Stop a server'
shows '-n[23]-1 .*succeeded'
until_true 60 "n1 is back" bellwether status -q
check "each due time has one run" test "$(intervals)" = 5
follow 'Clean up'
until_true 30 "the jobs are deleted" has_no_jobs
check "no command was left out" diff /tmp/followed <(commands <tutorial.md)
step "passed"
