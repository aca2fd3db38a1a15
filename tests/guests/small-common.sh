# shellcheck shell=bash
# Functions for small.sh and bench-small.sh.

free_mb() { df -B 1000000 --output=avail / | tail -n 1 | tr -d ' '; }
successes() { bellwether api /v1/stats | jq '[.stats[].success_count] | add'; }

# memory KEY: this line of /proc/PID/status for both processes, in MB.
memory() {
    awk -v key="$1:" '$1 == key { printf "%s%.1f", gap, $2 * 1024 / 1e6; gap = " + " }' \
        "/proc/$agent/status" "/proc/$launcher/status"
}

# define COMMAND [SECONDS]: by default, each job is due in its own second of the minute.
define() {
    for number in $(seq 50); do
        printf '[job%s]\nschedule = %s * * * * *\nconcurrency = forbid\ncommand = %s\n' \
            "$number" "${2:-$number}" "$1"
    done >/etc/bellwether/jobs.d/jobs.conf
    check "reload" systemctl reload bellwether
}

# install_package FILE
install_package() {
    check "install" dpkg -i "$1"
    until_true 30 "the agent is ready" bellwether status --quiet
    agent=$(property bellwether MainPID)
    launcher=$(property bellwether-launcher MainPID)
}

leave_200_mb() {
    rm -f /filler
    sync
    fallocate -l "$(($(free_mb) - 200))MB" /filler
}
