#!/bin/bash
# Compares how long a job and systemctl(1) take to start a unit. Runs in the machine of machine.sh,
# beside new.deb. That starts programs many times more slowly than real hardware, so this only
# prints times.
# needs: MACHINE_PACKAGES=jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock

last() { runs time | jq -r ".[-1] | $1"; }
has_succeeded() { last . && test "$(last .state)" = succeeded; }

# delay COMMAND...: sets $ms to the time from the command to the first instruction of the unit, and
# $began to the time of that instruction.
delay() {
    local before=${EPOCHREALTIME/./}
    "$@" >/dev/null
    sleep 1
    until_true 10 "the run has ended" has_succeeded
    began=$(</run/time)
    ms=$((began - before / 1000))
    rm /run/time
}

check "install" dpkg -i new.deb
echo 'units = t-time.service' >>/etc/bellwether/launcher.conf
printf '%s\n' '[Service]' Type=oneshot 'ExecStart=date +%%s%%3N' StandardOutput=file:/run/time \
    '[Unit]' StartLimitIntervalSec=0 >/etc/systemd/system/t-time.service
until_true 20 "the agent is ready" bellwether status --quiet
check "the job time" bellwether api /v1/jobs \
    -d '{"name": "time", "schedule": "@manually", "unit": "t-time.service"}'

delay bellwether run time
for _ in $(seq 21); do
    delay systemctl start t-time
    plain=$ms
    delay bellwether run time
    echo "$plain" >>/tmp/systemctl
    echo $((ms - plain)) >>/tmp/run-minus-systemctl
    echo $((began - $(date -d "$(last .scheduled_for)" +%s%3N) - plain)) >>/tmp/due-minus-systemctl
done
for name in systemctl run-minus-systemctl due-minus-systemctl; do
    step "ms until the unit runs, $name: minimum, quartiles, maximum" \
        "$(sort -n /tmp/$name | sed -n '1p; 6p; 11p; 16p; 21p' | xargs)"
done
