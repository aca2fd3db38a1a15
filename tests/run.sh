#!/bin/sh
# Runs all tests. The unit tests compute, and the others mostly wait for agents, so both kinds run at
# the same time. The output of the unit tests comes last.
set -eu
cd "$(dirname "$0")/.."
cargo_test() { "${CARGO:-cargo}" test --locked --no-fail-fast "$@"; }

log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap 'exit 1' INT TERM HUP

cargo_test --no-run
# Not in the background, where a shell would let the tests ignore SIGINT.
{
    nice "${CARGO:-cargo}" test --locked --no-fail-fast --lib >"$log" 2>&1 || echo failed
} | {
    status=0
    cargo_test --bins --test '*' </dev/null || status=1
    cargo_test --doc </dev/null || status=1
    [ -z "$(cat)" ] || status=1
    cat "$log"
    exit $status
}
