# shellcheck shell=bash
# A first agent without jobs.

start() {
    alone db1
}
