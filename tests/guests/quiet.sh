#!/bin/bash
# A reboot sends no message, and a typo in the settings sends one. Runs in the machine of
# machine.sh, whose argument is the number of reboots so far. The directory has new.deb.
# needs: PACKAGE=deb
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
settings=/etc/bellwether/bellwether.conf
messages=/srv/messages

events() { grep -o '"event":"[a-z_]*"' $messages | cut -d'"' -f4 | xargs; }
has_events() { test "$(events)" = "$1"; }

# daily NAME: a job that is due during the next reboot.
daily() {
    local schedule
    schedule=$(date -d '+8 seconds' '+%-S %-M %-H * * *')
    job "$1" "\"schedule\": \"$schedule\", \"command\": \"echo >>/var/tmp/$1\""
}

has_run_once() { test "$(wc -l <"/var/tmp/$1")" = 1; }

case $1 in
0)
    check "install" dpkg -i new.deb
    install -m 666 /dev/null $messages
    echo "notify-command = tee -a $messages" >>$settings
    check "restart" systemctl restart bellwether
    until_true 20 "the agent is ready" bellwether status --quiet
    mkdir /etc/systemd/system/bellwether.service.d
    printf '[Service]\nExecStartPre=sleep 25\n' >/etc/systemd/system/bellwether.service.d/slow.conf
    job often '"schedule": "@every 10s", "command": "true"'
    daily first
    systemctl reboot
    ;;
1)
    step "a reboot is quiet"
    until_true 60 "the daily job is caught up" has_run_once first
    until_true 20 "nothing is left" prints 'No job needs attention' bellwether status
    check "due times were missed" prints missed runs often
    check "no message" test ! -s $messages
    rm -r /etc/systemd/system/bellwether.service.d
    daily second
    echo 'notify-remnd = 1d' >>$settings
    systemctl reboot
    ;;
2)
    step "a typo is reported once"
    until_true 40 "the last message" has_events problem
    until_true 10 "the agent has failed" systemctl is-failed bellwether
    check "it fails again" fails systemctl restart bellwether
    systemctl reboot
    ;;
3)
    until_true 40 "the agent has failed" systemctl is-failed bellwether
    check "still one message" has_events problem
    sed -i /notify-remnd/d $settings
    check "start" systemctl start bellwether
    until_true 20 "the daily job is caught up" has_run_once second
    until_true 20 "the end of the alert" has_events 'problem problem_recovery'
    step "passed"
    ;;
esac
