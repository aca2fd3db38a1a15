#!/bin/bash
# Compares how many runs per second start with cgroups, without them, and with systemd-run(1). Runs
# in the machine of machine.sh, in a directory with new.deb.
# needs: PACKAGE=deb
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
turns=5
count=200
drop_in=/etc/systemd/system/bellwether-launcher.service.d/bench.conf

has_lines() { test "$(wc -c </tmp/started)" -ge "$1"; }

# rate COUNT COMMAND...: starts per second of processes that each append a byte to /tmp/started.
rate() {
    install -m 666 /dev/null /tmp/started
    local began=${EPOCHREALTIME/./}
    "${@:2}"
    until_true 300 "all have started" has_lines "$1"
    local last
    last=$(date -r /tmp/started +%s%6N)
    echo "$1 $((last - began))" | awk '{ printf "%.1f", $1 * 1e6 / $2 }'
}

start_runs() { curl -fsS -Z -X POST --unix-socket /run/bellwether/api.sock -K /tmp/urls >/dev/null 2>&1; }

start_units() { seq 20 | xargs -P 8 -I{} systemd-run -q --no-block --uid=nobody sh -c 'echo >>/tmp/started'; }

# delegate yes|no METHOD
delegate() {
    systemctl stop bellwether-launcher
    printf '[Service]\nDelegate=%s\n' "$1" >$drop_in
    systemctl daemon-reload
    systemctl start bellwether-launcher bellwether
    until_true 20 "the method" prints " $2" bellwether nodes -o wide
    until_true 20 "the agent is ready" bellwether status --quiet
}

# ratios COLUMN NAME: the median and the range of the first rate divided by this one.
ratios() {
    awk -v column="$1" '{ print $1 / $column }' /tmp/rates | sort -g |
        awk -v name="$2" '{ r[NR] = $1 } END { printf "cgroups / %s: %.2f (%.2f-%.2f)\n", name, r[(NR + 1) / 2], r[1], r[NR] }'
}

check "install" dpkg -i new.deb
until_true 20 "the agent is ready" bellwether status --quiet
sleep 5
for unit in bellwether bellwether-launcher; do
    echo "idle $unit: $(grep -E '^(VmRSS|RssAnon)' "/proc/$(property $unit MainPID)/status" | xargs)"
done
mkdir -p "${drop_in%/*}"
sysctl -q fs.protected_regular=0 2>/dev/null || echo 0 >/proc/sys/fs/protected_regular
job tiny '"schedule": "@manually", "command": "echo >>/tmp/started", "keep": 1'
seq $count | sed 's|.*|url = localhost/v1/jobs/tiny/run|' >/tmp/urls
echo "starts per second: with cgroups, without, systemd-run"
for _ in $(seq $turns); do
    delegate yes cgroup
    with=$(rate $count start_runs)
    delegate no session
    echo "$with $(rate $count start_runs) $(rate 20 start_units)" | tee -a /tmp/rates
done
ratios 2 sessions
ratios 3 systemd-run
