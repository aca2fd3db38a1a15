# shellcheck shell=bash
# What `make run` starts.

start() {
    hostname db1
    setsid sh /stage/run.sh </dev/null >/stage/run.log 2>&1 &
    until_prints Dashboard cat /stage/run.log
}
