# shellcheck shell=bash
# Functions for the scripts that run in the machine of vm-machine.sh.

step() { echo "vm-test: $*"; }

fail() {
    echo "vm-test: FAILED: $*"
    journalctl -b --no-pager -n 40 -u bellwether -u bellwether-launcher
    exit 1
}

# check WHAT COMMAND...
check() { "${@:2}" >/tmp/out 2>&1 || { cat /tmp/out; fail "$1: ${*:2}"; }; }

# until_true SECONDS WHAT COMMAND...
until_true() {
    local by=$((SECONDS + $1))
    until "${@:3}" >/tmp/out 2>&1; do
        ((SECONDS < by)) || { cat /tmp/out; fail "$2, after $1 s"; }
        sleep 0.5
    done
}

runs() { bellwether api "/v1/jobs/$1/executions?state=all&_order=ASC"; }
has() { runs "$1" | grep -q "$2"; }
job() { check "the job $1" bellwether api /v1/jobs -d "{\"name\": \"$1\", \"shell\": true, $2}"; }
property() { systemctl show -P "$2" "$1"; }

fails() { ! "$@"; }

# prints TEXT COMMAND...: whatever its exit code is.
prints() { { "${@:2}" 2>&1 || :; } | tee /dev/stderr | grep -F -- "$1"; }

# block FILE HEADING: the first block of code after that heading of the manual.
block() { sed -n "/^#* $2\$/,\$p" "$1" | awk '/^```/ { n++; next } n == 1'; }
