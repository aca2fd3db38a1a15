#!/bin/sh
# Checks the dependencies against deny.toml. Fails if the advisories cannot be fetched, because
# nothing is then known about vulnerabilities.
#
# --offline  leaves out the advisories, and everything if cargo-deny is not installed
set -eu
cd "$(dirname "$0")/.."

deny() { "${CARGO:-cargo}" deny --locked "$@"; }

if ! deny --version >/dev/null 2>&1; then
    echo "the dependencies were not checked; that needs: cargo install --locked cargo-deny" >&2
    [ "${1-}" = --offline ]
    exit
fi
status=0
deny check bans licenses sources || status=1
[ "${1-}" != --offline ] || exit "$status"
if deny fetch db; then
    deny check advisories || status=1
else
    echo "vulnerabilities were NOT checked: the advisories could not be fetched" >&2
    status=1
fi
exit "$status"
