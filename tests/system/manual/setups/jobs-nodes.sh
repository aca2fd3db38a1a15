# shellcheck shell=bash
# Two database hosts, with jobs for both of them and for either one.

start() {
    # shellcheck disable=SC2016
    program /usr/local/bin/pg_dump '[ "$BELLWETHER_NODE_NAME" = db1 ]'
    leader db1 --tag role=db
    worker db2 --tag role=db
}

add_refresh() {
    bellwether add refresh @hourly --run-on all --spread 30m -- /usr/local/bin/refresh
}

fail_on_db2() {
    bellwether add dump @daily --run-on all -- pg_dump shop
    bellwether add upload --parent-job dump --run-on parent -- true
    bellwether run dump -f || true
    until_prints 'failed on db2' bellwether why upload
}
