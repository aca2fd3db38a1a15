#!/bin/bash
# An upgrade from an earlier version while jobs run, a chain and a roll are open and callbacks wait,
# in the machine of machine.sh. The directory has released.deb and new.deb.
# In f2510e77, the settings and the policy are conffiles.
# needs: RELEASED=8f731b79,f2510e77
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
# shellcheck source=tests/guests/callbacks-common.sh
. ./callbacks-common.sh
# shellcheck source=tests/guests/chains-common.sh
. ./chains-common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
conf=/etc/bellwether/bellwether.conf
policy=/etc/bellwether/launcher.conf

# Any change to the settings or the policy, and any copy beside them, changes what this prints.
settings() { stat -c '%n %i %z %U %G %a' $conf* $policy* && cat $conf $policy; }

# pss UNIT: the proportional set size of its main process, in KiB.
pss() { awk '/^Pss:/ { print $2 }' "/proc/$(property "$1" MainPID)/smaps_rollup"; }

start() {
    check "run" bellwether api POST "/v1/jobs/$1/run"
    until_true 10 "$1 runs" has "$1" '"state":"running"'
}

has_rolls() { dpkg --compare-versions "$(dpkg-deb -f released.deb Version)" ge 0.8; }

step "the released version runs jobs"
check "install" dpkg -i released.deb
echo 'http-addr = 127.0.0.1:4445' >>$conf
install -m 666 /dev/null /srv/messages
echo 'notify-command = tee -a /srv/messages' >>$conf
echo 'users = admin' >>$policy
chgrp admin $policy
chmod 640 $policy
settings >/root/settings
check "restart" systemctl restart bellwether
until_true 10 "the agent is ready" bellwether status --quiet
step "idle: agent $(pss bellwether) KiB, launcher $(pss bellwether-launcher) KiB"
job long '"schedule": "@manually", "command": "id -un; until [ -e /tmp/go ]; do sleep 1; done; echo end"'
job endless '"schedule": "@manually", "command": "sleep 1005 & wait"'
# shellcheck disable=SC2016 # the job expands it
job tick '"schedule": "* * * * * *", "catchup": "all", "command": "echo $BELLWETHER_SCHEDULED_FOR >>/tmp/due"'
start long
start endless
if has_rolls; then
    touch /srv/hold-upload /srv/hold-restart
    start_chain_and_roll
    until_true 30 "the chain and the roll are open" has_steps 'dump upload restart'
fi
order_callbacks 127.0.0.1:9000 2
launcher=$(property bellwether-launcher MainPID)

step "upgrade: the launcher becomes the new program, and keeps its jobs"
check "upgrade" dpkg -i new.deb
check "the settings are untouched" diff /root/settings <(settings)
until_true 20 "the agent is ready" bellwether status --quiet
until_true 10 "the new program" test /usr/bin/bellwether-launcher -ef "/proc/$launcher/exe"
check "the new agent" test /usr/bin/bellwether -ef "/proc/$(property bellwether MainPID)/exe"
check "reload" systemctl reload bellwether-launcher
check "the same process" test "$(property bellwether-launcher MainPID)" = "$launcher"
check "it is small" test "$(stat -c %s /usr/bin/bellwether-launcher)" -lt 2000000
touch /tmp/go
until_true 30 "the job ends" has long '"state":"succeeded"'
check "its output" has long 'bellwether-job.nend'
if has_rolls; then
    check "the chain and the roll are still open" has_steps 'dump upload restart'
    rm /srv/hold-*
    until_true 30 "all steps run once" has_steps 'dump upload clean report restart'
    until_true 30 "the roll ends" has restart '"state":"succeeded"'
fi
each_callback_arrives_once
if has_rolls; then
    check "no step runs again" has_steps 'dump upload clean report restart'
fi
sent_nothing cat /srv/messages
check "kill" bellwether kill endless
until_true 30 "it is killed" has endless '"state":"killed"'
check "with all its processes" fails grep -qsazx 1005 /proc/[0-9]*/cmdline
check "disable" bellwether job disable tick
sleep 3
each_second_once /tmp/due
check "delete" bellwether api DELETE /v1/jobs/tick

step "a job that searches a response"
check "create" bellwether api /v1/jobs -d '{"name": "request", "schedule": "@manually",
    "executor": "http", "executor_config": {"method": "GET", "expectBody": "^.",
    "url": "http://127.0.0.1:4445/health"}}'
check "it succeeds" timeout 30 bellwether run -f request

step "the unit starts the new program"
check "restart" systemctl restart bellwether-launcher bellwether
until_true 20 "the agent is ready" bellwether status --quiet
step "idle: agent $(pss bellwether) KiB, launcher $(pss bellwether-launcher) KiB"
check "a job" timeout 30 bellwether run -f long

# Up to 0.4.0 they were a conffile, and the policy up to 0.5.0.
step "the settings outlast another upgrade and a removal, but not a purge"
check "upgrade" dpkg -i new.deb
check "remove" dpkg -r bellwether
check "install" dpkg -i new.deb
check "the settings are untouched" diff /root/settings <(settings)
until_true 20 "they are in use" curl -fs 127.0.0.1:4445/health
check "the policy is no conffile" fails prints launcher.conf dpkg-deb -I new.deb conffiles
rm $policy
check "upgrade" dpkg -i new.deb
check "a deleted policy stays deleted" test ! -e $policy
check "purge" dpkg -P bellwether
check "nothing is left" test ! -e /etc/bellwether
step "passed"
