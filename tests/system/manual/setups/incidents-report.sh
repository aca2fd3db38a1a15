# shellcheck shell=bash
# A nightly report that fails at night, and is then acknowledged, changed, repeated and silenced.

start() {
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    program /usr/local/bin/report 'echo "the upload was refused"; exit 1'
    alone db1
    bellwether add report '0 2 * * *' -- report --all
    night 2030-01-09
}

# night DATE: the report fails, and it is morning.
night() {
    restart_at "$1 02:00"
    until_prints "$1T02:00" sh -c 'bellwether runs report | grep failed'
    restart_at "$1 08:00"
}

restart_at() {
    stop db1
    set_clock "$1"
    resume db1
}

mistype() {
    bellwether job export report | sed 's/= report --all/= reprot --all/' >/stage/report.conf
    bellwether job apply -f /stage/report.conf
}

fail_and_repair() {
    night 2030-01-10
    # shellcheck disable=SC2016 # the job expands it
    program /usr/local/bin/report 'echo "uploaded the report for $BELLWETHER_SCHEDULED_FOR"'
}
