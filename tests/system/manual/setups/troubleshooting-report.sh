# shellcheck shell=bash
# A report that fails at night, a job whose program is missing, and a misspelt setting.

start() {
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    program /usr/local/bin/report \
        'echo "read 412 orders"; echo "the upload was refused" >&2; exit 1'
    alone db1
    bellwether add report '0 2 * * *' -- report --all
    restart_at '2030-01-09 02:00'
    until_prints failed bellwether runs report
    restart_at '2030-01-09 08:00'
}

restart_at() {
    stop db1
    set_clock "$1"
    resume db1
}

lack_program() {
    printf '%s\n' '[sync]' 'schedule = @manually' 'command = sync-shop --all' >/stage/sync.conf
    bellwether job apply -f /stage/sync.conf
    bellwether run sync
    until_prints failed bellwether runs sync
}

mistype_setting() {
    echo 'notify-mial = ops@example.org' >/etc/bellwether/bellwether.conf
}
