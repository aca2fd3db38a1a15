# shellcheck shell=bash
# A backup on two hosts that fails on one, and a worker that is down.

start() {
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    # shellcheck disable=SC2016 # the job expands it
    program /usr/local/bin/backup \
        'test "$BELLWETHER_NODE_NAME" = db1 || { echo "No space left on device"; exit 1; }'
    leader db1 --tag role=db
    worker db2 --tag role=db
    worker web1
    printf '%s\n' '[backup]' 'schedule = 0 3 * * *' 'command = backup' 'run_on = all' \
        'tags.role = db' >/stage/backup.conf
    bellwether job apply -f /stage/backup.conf
    bellwether run backup
    until_prints failed bellwether runs backup
    until_prints succeeded bellwether runs backup
    crash web1
    until_prints 'does not respond' bellwether status
}
