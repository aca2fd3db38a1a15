#!/bin/bash
# The packaged agent, in its sandbox, names the user who has logged in and then used sudo, also in
# journald, and starts with the keys of the manual. Runs in the machine of machine.sh, whose user
# admin has a key for ssh(1). The directory has audit.md, monitoring.md and security.md.
# needs: PACKAGE=deb
set -euo pipefail

# shellcheck source=tests/guests/common.sh
. ./common.sh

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

step "the queries of the manual show all entries of a person, and none that a user has written"
run=$(runs backup | grep -o '"id":"[^"]*' | cut -d '"' -f 4)
check "a role" usermod -aG bellwether admin
check "reload" systemctl reload bellwether
check "add without sudo" logged_in "BELLWETHER_ADDR=$BELLWETHER_ADDR bellwether add own @daily true"
check "add as root" bellwether add foreign @manually true
printf '%s\n' MESSAGE=forged BELLWETHER_AUDIT=changes BELLWETHER_{USER,LOGIN}=admin \
    BELLWETHER_JOB=backup "BELLWETHER_RUN=$run" >/tmp/forged
check "logger" logged_in 'logger --journald=/tmp/forged'
until_true 10 "journald has the forged line" prints forged entries
until_true 10 "and the last entry" prints '"name":"foreign"' entries
query=$(block audit.md 'Send it to journald' | sed 's/=ann/=admin/')
check "the change with sudo" prints '"name":"backup"' sh -c "$query"
check "the change without sudo" prints '"name":"own"' sh -c "$query"
check "no change of another user" fails prints foreign sh -c "$query"
check "no forged change" fails prints forged sh -c "$query"
for field in JOB RUN; do
    query=$(block monitoring.md 'Runs in the log' 2 | grep "_$field=" | sed "s/812-cron1-1/$run/")
    until_true 10 "the run by $field" prints backup sh -c "$query"
    check "no other run by $field" fails prints other sh -c "$query"
    check "no forged run by $field" fails prints forged sh -c "$query"
done

# keys NUMBER: executes that block of the recipe.
keys() {
    local commands
    commands=$(block security.md 'Keys for servers and workers' "$1")
    check "the recipe has block $1" test -n "$commands"
    check "block $1 of the recipe" sh -ec "$commands"
}

step "a server starts with the key of the manual"
for number in 1 2; do check "an address" ip address add "192.0.2.$number/32" dev lo; done
check "a cluster" bellwether cluster init --no-pin --bind-addr 192.0.2.1
keys 1
keys 2
check "restart" systemctl restart bellwether
until_true 30 "the server is ready" bellwether status --quiet

step "a worker joins with the key of the manual"
keys 3
# The package now serves as the worker, and another agent with the same keys as its server.
install -D -m 600 -t /srv/keys /etc/bellwether/{cluster,server}.key
check "purge" dpkg -P bellwether
check "install" dpkg -i new.deb
until_true 30 "the agent is ready" bellwether status --quiet
check "the server" systemd-run --unit server bellwether agent --config /dev/null --server=true \
    --data-dir /srv/data --node-name s1 --bind-addr 192.0.2.1 \
    --encrypt-file /srv/keys/cluster.key --server-key /srv/keys/server.key
at_server() { BELLWETHER_ADDR=/srv/data/api.sock bellwether "$@"; }
until_true 30 "the server is ready" at_server status --quiet
echo 'node-name = w1' >>/etc/bellwether/bellwether.conf
keys 4
check "join" bellwether cluster join 192.0.2.1 --worker --bind-addr 192.0.2.2 \
    --key-file /srv/keys/cluster.key
check "add" at_server api /v1/jobs \
    -d '{"name": "there", "schedule": "@manually", "command": "whoami", "tags": {"node": "w1"}}'
check "the worker runs a job" prints bellwether-job at_server run there -f
step "passed"
