# shellcheck shell=bash
# Two database hosts, with jobs for both of them and for either one.

start() {
    leader db1 --tag role=db
    worker db2 --tag role=db
}

add_refresh() {
    bellwether add refresh @hourly --run-on all --spread 30m -- /usr/local/bin/refresh
}
