#!/bin/sh
# Usage: programs.sh DIR NEWEST COMMIT...
#
# Runs the program of each released COMMIT on the data that it left behind, and upgrades a single
# node of it. The commit NEWEST also runs beside this version: in one cluster, on one data
# directory, and as a client. A program that is not in the user's cache is built from git in DIR.
set -eu

cargo=${CARGO:-cargo}
dir=$1
newest=$2
shift 2
cache=${XDG_CACHE_HOME:-${HOME:-$dir}/.cache}/bellwether/released-$(uname -m)

# The builds share their dependencies.
build() {
    sh tests/compat/source.sh "$1" "$dir/source"
    # Otherwise Cargo takes a package below this directory for a member of our workspace.
    grep -qx '\[workspace]' "$dir/source/Cargo.toml" || printf '\n[workspace]\n' >>"$dir/source/Cargo.toml"
    RUSTFLAGS=-Copt-level=0 CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 "$cargo" build --locked \
        --manifest-path "$dir/source/Cargo.toml" --target-dir "$dir/target"
    # An agent uses bellwether-launcher only if it is beside a program with the usual name. The first
    # releases have none.
    mkdir -p "$cache/$1"
    launcher=$dir/target/debug/bellwether-launcher
    [ ! -e "$launcher" ] || mv "$launcher" "$cache/$1"
    # An interrupted copy must not look like a program.
    mv "$dir/target/debug/bellwether" "$cache/$1/partial-$$"
    mv "$cache/$1/partial-$$" "$cache/$1/bellwether"
}

logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
status=0

# run VARIABLE=PROGRAM ARGUMENT...: runs these tests. One that is skipped does not count as passed.
run() {
    assignment=$1
    shift
    : >"$logs/skips"
    env "$assignment" TEST_SKIPS="$logs/skips" \
        "$cargo" test --locked --profile suite --test system -- "$@" >"$logs/output" || status=1
    awk -f tests/results/mark-skips.awk "$logs/skips" "$logs/output"
}

for commit; do
    program=$cache/$commit/bellwether
    [ -x "$program" ] || build "$commit"
    echo "compat: $commit"
    export GOLDEN_BASELINE="$commit"
    run GOLDEN_PROGRAM="$program" golden::cluster:: golden::directory:: golden::restore:: golden::sealed::
    mixed=golden::mixed::
    [ "$commit" = "$newest" ] || mixed=golden::mixed::an_upgrade_of_a_single_node
    run GOLDEN_RELEASED="$program" "$mixed" --ignored
done
exit "$status"
