#!/bin/bash
# Executes the commands of the chapter on clusters, on four machines of machine.sh with the
# package. The directory has the manual, new.deb, and released.deb with the newest release. The
# machine n1 runs the test, and reaches the others with ssh(1).
# needs: RELEASED=8f731b79 MACHINES=4
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
# shellcheck source=tests/guests/callbacks-common.sh
. ./callbacks-common.sh
# shellcheck source=tests/guests/chains-common.sh
. ./chains-common.sh
all='n1 n2 n3 n4'

# on NODE COMMAND: as an administrator who has sudo(8). The connection is kept, because a login
# takes seconds here.
on() {
    runuser -u admin -- ssh -n -o ControlMaster=auto -o ControlPersist=yes -S /tmp/ssh-%h "$1" "$2"
}

# follow HEADING: executes the lines that begin with a prompt, such as `n1$`, in that section.
follow() {
    step "$1"
    local node command count=0
    while read -r node command; do
        echo "$node $command"
        on "${node%$}" "$command" 2>&1 | tee /tmp/last || fail "$command"
        count=$((count + 1))
    done < <(sed -n "/^## $1\$/,/^## /p" "${2:-clusters.md}" | grep '^n[0-9]\$ ')
    check "the section has commands" test "$count" -gt 0
}

boot() {
    local number=${HOSTNAME#n}
    ip address add "192.0.2.$number/24" dev eth0
    ip link set eth0 up
    ip route add default dev eth0
    for number in 1 2 3 4; do echo "192.0.2.$number n$number"; done >>/etc/hosts
    install -m 644 new.deb /home/admin/bellwether.deb
    install -m 644 released.deb /home/admin
    install -m 666 /dev/null /srv/messages
    touch /run/booted
}

# install_on PACKAGE NODE...: as on a new host.
install_on() {
    local node
    for node in "${@:2}"; do
        check "install on $node" on "$node" "sudo dpkg -P bellwether; sudo dpkg -i $1"
    done
    for node in "${@:2}"; do until_true 60 "$node is ready" on "$node" 'sudo bellwether status -q'; done
}

# witness NAME KEYS: a job that notes its due time in a file of its node.
witness() { job "$1" "\"command\": \"echo \$BELLWETHER_SCHEDULED_FOR >>/var/tmp/$1\", $2"; }
cat_all() { for node in $all; do on "$node" "cat $1 2>/dev/null || :"; done; }
noted() { cat_all "/var/tmp/$1"; }
has_more() { test "$(noted "$1" | wc -l)" -gt "$2"; }

# goes_on JOB: it runs again, and no due time has run twice.
goes_on() {
    until_true 60 "$1 runs" has_more "$1" "$(noted "$1" | wc -l)"
    check "no due time of $1 has run twice" test -z "$(noted "$1" | sort | uniq -d)"
}

grow() {
    install_on bellwether.deb n1 n2 n3 n4
    witness old '"schedule": "@every 5s", "run_on": "all"'
    follow 'From one node to three'
    check "it says how many may fail" grep 'survives the loss of 1 server' /tmp/last
    witness new '"schedule": "@every 5s"'
    follow 'Add a worker'
    goes_on old
    goes_on new
    for node in n2 n3 n4; do check "the old job stays on n1" on $node 'test ! -e /var/tmp/old'; done
    job there '"schedule": "@manually", "command": "hostname", "tags": {"node": "n4"}'
    check "the worker runs jobs" prints n4 bellwether run -f there

    step "mistakes"
    check "not as root" prints 'sudo bellwether cluster init' on n2 'bellwether cluster init'
    check "again" prints 'survives the loss of 1 server' on n2 'sudo bellwether cluster join n1'
    check "another key" prints 'is not the key' \
        on n2 'bellwether keygen | sudo bellwether cluster join n1 --key-file -'
}

replace() {
    on n3 'sudo systemctl kill -s KILL bellwether; sudo systemctl stop bellwether' || :
    install_on bellwether.deb n3
    follow 'Replace a server'
    check "it says how many may fail" grep 'survives the loss of 1 server' /tmp/last
    check "the new server counts" on n2 'sudo systemctl stop bellwether'
    goes_on new
}

recover() {
    check "the second server is lost" on n3 'sudo systemctl stop bellwether'
    until_true 30 "there is no leader" fails bellwether status -q
    install_on bellwether.deb n2 n3
    follow 'Recover from a lost majority'
    check "it says how many may fail" prints 'survives the loss of 1 server' bellwether voters
    goes_on old
    goes_on new
    check "the history is kept" has there '"state":"succeeded"'
}

is_sleeping() { grep -qsazx 1005 /proc/[0-9]*/cmdline; }

whole='dump upload clean'
have_steps() { has_steps "$1" && has_steps "$2" on n2 && has_steps "$3" on n3; }
are_in_the_middle() {
    until_true 60 "the chain and the roll are open" have_steps "$whole restart" "$whole restart" 'dump upload'
}

upgrade() {
    local node
    step "a cluster of the released version"
    on n4 'sudo dpkg -P bellwether' >/dev/null
    install_on released.deb n1 n2 n3
    bellwether keygen >/tmp/key
    for node in n1 n2 n3; do
        runuser -u admin -- ssh $node "sudo sh -ec '
            install -m 640 -g bellwether /dev/stdin /etc/bellwether/cluster.key
            printf \"%s\n\" \"bind-addr = 192.0.2.${node#n}\" \"join = n1, n2, n3\" \
                \"bootstrap-expect = 3\" \"encrypt-file = /etc/bellwether/cluster.key\" \
                \"tag = name=$node\" \"notify-command = tee -a /srv/messages\" \
                >>/etc/bellwether/bellwether.conf
            systemctl stop bellwether
            runuser -u bellwether -- bellwether reset /var/lib/bellwether --yes
            systemctl start bellwether'" </tmp/key >/tmp/out 2>&1 || { cat /tmp/out; fail "$node"; }
    done
    until_true 60 "the released cluster is ready" bellwether status --quiet
    witness tick '"schedule": "@every 5s", "run_on": "any"'
    job long '"schedule": "@manually", "command": "timeout 1h sleep 1005; :", "tags": {"name": "n1"}'
    check "run" bellwether api POST /v1/jobs/long/run
    until_true 30 "it runs" is_sleeping
    check "hold the chain" on n3 'sudo touch /srv/hold-upload'
    check "hold the roll" on n2 'sudo touch /srv/hold-restart'
    start_chain_and_roll
    are_in_the_middle
    order_callbacks 192.0.2.1:9000 6
    follow 'Upgrade a cluster' upgrade.md
    for node in n1 n2 n3; do
        # shellcheck disable=SC2016 # the node expands it
        check "$node runs the new agent" on $node \
            'sudo test /usr/bin/bellwether -ef "/proc/$(systemctl show -P MainPID bellwether)/exe"'
    done
    goes_on tick
    check "the run goes on" has long '"state":"running"'
    are_in_the_middle
    for node in n2 n3; do check "release $node" on $node 'sudo rm /srv/hold-*'; done
    until_true 60 "all steps run once" have_steps "$whole report restart" "$whole restart" "$whole restart"
    each_callback_arrives_once
    check "no step runs again" have_steps "$whole report restart" "$whole restart" "$whole restart"
    sent_nothing cat_all /srv/messages
    check "kill" bellwether kill long
    until_true 30 "it is killed" has long '"state":"killed"'
    check "with all its processes" fails is_sleeping
    job limited '"schedule": "@manually", "command": "true", "limits": {"tasks": 9}'
    check "all nodes have cgroups" bellwether run -f limited
    check "a new job runs on one node" test "$(runs limited | grep -o '"succeeded"' | wc -l)" = 1
}

boot
# The other machines end with this one.
[ "$HOSTNAME" = n1 ] || sleep infinity
for node in $all; do until_true 120 "$node has booted" on "$node" 'test -e /run/booted'; done
for part in grow replace recover upgrade; do $part; done
step "passed"
