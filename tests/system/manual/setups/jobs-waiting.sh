# shellcheck shell=bash
# Runs that wait: for a retry, for an open run of their job, and for a lock.

start() {
    program /usr/local/bin/backup 'exec sleep 600'
    program /usr/local/bin/mirror 'exec sleep 600'
    # shellcheck disable=SC2016
    program /usr/local/bin/fetch '[ "$BELLWETHER_ATTEMPT" = 2 ] || { echo "no route"; exit 1; }'
    alone db1
}

run_fetch() {
    bellwether add fetch @daily --retries 3 -- /usr/local/bin/fetch
    bellwether run fetch -f
}

run_mirror() {
    bellwether add mirror @hourly --concurrency forbid --timeout 3h -- /usr/local/bin/mirror
    bellwether run mirror
    until_prints running bellwether runs mirror
}

hold_lock() {
    bellwether add full '0 2 * * SUN' --lock database -- /usr/local/bin/backup --full
    bellwether add incremental @hourly --lock database --concurrency forbid -- /usr/local/bin/backup
    bellwether run full
    until_prints running bellwether runs full
    bellwether run incremental
}
