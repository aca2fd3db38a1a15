#!/bin/bash
# The packaged agent, in its sandbox, names the user who has logged in and then used sudo, also in
# journald. Runs in the machine of vm-machine.sh, whose user admin has a key for ssh(1).
set -euo pipefail

# shellcheck source=packaging/vm-common.sh
. ./vm-common.sh

# logged_in COMMAND: sshd tells the kernel who has logged in.
logged_in() { runuser -u admin -- ssh -n 127.0.0.1 "$1"; }
admin="uid $(id -u admin) (admin)"
export BELLWETHER_ADDR=/run/bellwether/api.sock
as_root="sudo BELLWETHER_ADDR=$BELLWETHER_ADDR bellwether"

step "a change with sudo names the user who has logged in"
check "install" dpkg -i new.deb
until_true 10 "the agent is ready" bellwether status --quiet
# The image has no network, and may have no host key.
check "loopback" ip link set lo up
check "host keys" ssh-keygen -A
check "sshd" systemctl restart ssh
until_true 30 "a login" logged_in true
check "the kernel knows the user" test "$(logged_in 'sudo cat /proc/self/loginuid')" = "$(id -u admin)"
check "whoami" prints "login    $admin" logged_in "$as_root whoami"
check "add" logged_in "$as_root add payroll @manually true"
until_true 10 "the audit log" prints 'root for admin  create  payroll' bellwether audit --user admin
check "job history" prints "uid 0 (root) for $admin" bellwether job history payroll

step "a service has no such user"
check "add" bellwether add other @manually true
until_true 10 "the audit log" prints 'root  create  other' bellwether audit --user root
check "it is not blamed on the user" fails prints other bellwether audit --user admin

step "journald gets the entries and the runs with fields"
echo 'audit-journald = true' >>/etc/bellwether/bellwether.conf
check "restart" systemctl restart bellwether
until_true 10 "the agent is ready" bellwether status --quiet
check "add" logged_in "$as_root add backup @manually true"
check "run" bellwether run backup -f
check "another run" bellwether run other -f
entries() { journalctl -o cat BELLWETHER_AUDIT=changes "$@"; }
until_true 10 "the entry" prints '"name":"backup"' entries BELLWETHER_LOGIN=admin BELLWETHER_USER=root
check "it is the line of the log" \
    test "$(entries BELLWETHER_NAME=backup)" = "$(bellwether audit -o json --log changes --job backup)"
check "a restart sends no entry again" fails prints payroll entries
until_true 10 "the run" prints backup journalctl BELLWETHER_JOB=backup
check "and no other run" fails prints other journalctl BELLWETHER_JOB=backup
step "passed"
