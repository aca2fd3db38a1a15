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

standing() { { bellwether status || :; } | sed -En '/[0-9]+ standing problem/,$p'; }
has_kind() { bellwether api /v1/summary | grep "\"kind\":\"$1\""; }

# stands SECONDS KIND TEXT: status shows this standing problem.
stands() {
    until_true "$1" "the standing problem $2" prints "$3" standing
    check "its kind" has_kind "$2"
    check "status does not reassure" fails prints 'No job needs attention' bellwether status
}

# is_mended SECONDS KIND TEXT
is_mended() {
    until_true "$1" "the end of the problem $2" fails prints "$3" standing
    check "the agent responds" bellwether status --quiet
    check "the summary agrees" fails has_kind "$2"
}
