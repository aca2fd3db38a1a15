#!/bin/bash
# A job is due during a reboot, and what it needs comes late. Runs in the machine of machine.sh,
# whose argument is the number of reboots so far. One thing is slow at each boot, so that the wait
# for it hides no other. The directory has new.deb.
# needs: PACKAGE=deb
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
units=/etc/systemd/system
cases=(network clock remote_home optional_home no_network)

# slow COMMAND LINE...: at the next boot, a service runs this, and then creates /run/up.
slow() {
    printf '%s\n' '[Unit]' DefaultDependencies=no After=sysinit.target "${@:2}" '[Service]' \
        Type=oneshot RemainAfterExit=yes "ExecStart=sh -c '$1; touch /run/up'" >$units/slow.service
}

# pulled_by TARGET
pulled_by() {
    mkdir -p "$units/$1.wants"
    ln -s ../slow.service "$units/$1.wants"
}

# move_home POINT OPTIONS: the home of ann is on a file system that needs the slow service.
move_home() {
    mkdir -p "$1"
    usermod --home "$1/ann" ann
    echo "/srv/homes $1 none bind,x-systemd.requires=slow.service,$2" >/etc/fstab
}

network() {
    slow 'sleep 15' Before=network-online.target
    pulled_by network-online.target
}

clock() {
    slow 'sleep 15' {Before,Wants}=time-sync.target
    pulled_by multi-user.target
    # The command line of this kernel overrides /etc/hostname.
    echo 'kernel.hostname = db1' >/etc/sysctl.d/name.conf
}

remote_home() {
    slow 'sleep 15'
    move_home /nfs _netdev
}

optional_home() {
    slow 'sleep 15'
    move_home /home nofail
}

# The wait for the network gives up. That for the clock has no limit, as in systemd-time-wait-sync;
# it ends here only because this script needs a finished boot.
no_network() {
    local wait=systemd-networkd-wait-online
    mkdir $units/$wait.service.d
    printf '%s\n' '[Service]' ExecStart= "ExecStart=/lib/systemd/$wait -i eth9 --timeout 10" \
        >$units/$wait.service.d/test.conf
    check "enable" systemctl enable $wait
    slow 'timeout 200 sh -c "until [ -s /var/tmp/no_network ]; do sleep 1; done"' \
        {Before,Wants}=time-sync.target
    pulled_by multi-user.target
}

# reboot_with CASE: a daily job of this name, which only this node may run, is due during the reboot.
reboot_with() {
    step "reboot: $1"
    rm -f $units/*.wants/slow.service /etc/fstab
    check "its home" usermod --home /srv/homes/ann ann
    "$1"
    local due=$((EPOCHSECONDS + 10)) up='test -e /run/up && echo after || echo before'
    job "$1" "\"schedule\": \"$(date -d @$due '+%-S %-M %-H * * *')\", \"run_as_user\": \"ann\",
        \"tags\": {\"node\": \"machine\"}, \"command\": \"echo \$($up) \$(pwd) >>/var/tmp/$1\""
    check "stop" systemctl stop bellwether
    check "it has not run yet" test ! -e "/var/tmp/$1"
    until_true 20 "it is due" is_after $due
    systemctl reboot
    sleep 100
}

is_after() { ((EPOCHSECONDS > $1)); }

# caught_up CASE
caught_up() {
    local when=after
    [ "$1" != no_network ] || when=before
    until_true 30 "$1 has ended" has "$1" '"state":"\(succeeded\|failed\)"'
    check "$1 has succeeded" prints '"state":"succeeded"' runs "$1"
    check "as a catch-up" prints '"trigger":"catchup"' runs "$1"
    check "once, $when the slow service, in its home" diff "/var/tmp/$1" <(echo "$when" ~ann)
    until_true 10 "the agent is ready" bellwether status --quiet
}

home_away() {
    step "a job does not run while its home is away"
    usermod --home /nfs/ann ann
    echo '/srv/homes /nfs none bind,noauto' >/etc/fstab
    job where '"schedule": "@manually", "run_as_user": "ann", "command": "pwd"'
    check "it fails" prints '"/nfs/ann" does not exist' bellwether run -f where
    check "mount" mount /nfs
    check "it runs" test "$(bellwether run -f where)" = /nfs/ann
}

new_zone() {
    step "new jobs get a new time zone after a reload"
    check "set it" timedatectl set-timezone Asia/Tokyo
    check "reload" systemctl reload bellwether
    job night '"schedule": "0 3 * * *", "command": "true"'
    check "its zone" prints Asia/Tokyo bellwether api /v1/jobs/night
}

if [ "$1" = 0 ]; then
    check "install" dpkg -i new.deb
    mkdir /srv/homes
    useradd --create-home --base-dir /srv/homes ann
    echo 'users = ann' >>/etc/bellwether/launcher.conf
    until_true 20 "the agent is ready" bellwether status --quiet
else
    caught_up "${cases[$1 - 1]}"
fi
if (($1 < ${#cases[@]})); then
    reboot_with "${cases[$1]}"
    exit
fi
check "the network has never come" systemctl is-failed systemd-networkd-wait-online
check "the host has had a new name" test "$(uname -n)" = db1
for case in "${cases[@]}"; do
    check "no later boot has repeated $case" test "$(wc -l <"/var/tmp/$case")" = 1
done
home_away
new_zone
step "passed"
