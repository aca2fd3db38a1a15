#!/bin/sh
# Usage: compat.sh DIR COMMIT...
#
# Builds each released commit from git into DIR, once. Runs it on the data that it left behind, and
# beside this version: in one cluster, on one data directory, and as a client.
set -eu

cargo=${CARGO:-cargo}
dir=$1
shift

for commit; do
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "compat did NOT run: the released commit $commit is not in this clone" >&2
        exit 0
    fi
done

# The builds share their dependencies. Cargo cannot tell the two sources apart except by the times
# of their files, so tar must not restore these.
build() {
    rm -rf "$dir/source"
    mkdir -p "$dir/source"
    git archive --output "$dir/source.tar" "$1"
    tar -x -m -f "$dir/source.tar" -C "$dir/source"
    # Otherwise Cargo takes a package below this directory for a member of our workspace.
    grep -qx '\[workspace]' "$dir/source/Cargo.toml" || printf '\n[workspace]\n' >>"$dir/source/Cargo.toml"
    CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 "$cargo" build --locked \
        --manifest-path "$dir/source/Cargo.toml" --target-dir "$dir/target"
    mv "$dir/target/debug/bellwether" "$dir/bellwether-$1"
}

status=0
for commit; do
    program=$dir/bellwether-$commit
    [ -x "$program" ] || build "$commit"
    echo "compat: $commit"
    export GOLDEN_BASELINE="$commit"
    GOLDEN_PROGRAM=$program "$cargo" test --locked --test system -- \
        golden::cluster:: golden::directory:: golden::restore:: golden::sealed:: || status=1
    GOLDEN_RELEASED=$program "$cargo" test --locked --test system golden:: -- --ignored || status=1
done
exit "$status"
