#!/bin/sh
# Usage: library.sh DIR COMMIT
#
# Checks that this version keeps all that the library of a released commit offers; CONTRIBUTING.md
# has the rules. It builds in DIR. The user's cache keeps cargo-semver-checks, and the description
# of the released library.
set -eu

SEMVER_CHECKS_VERSION=0.51.0
# The crates whose released types get no additions.
FROZEN='bellwether_cron bellwether_job bellwether_crontab bellwether_timers'
# What cargo-semver-checks calls the additions that the other crates may make.
ADDITIONS='constructible_struct_adds_field
constructible_struct_adds_private_field
enum_discriminants_undefined_non_unit_variant
enum_no_repr_variant_discriminant_changed
enum_struct_variant_field_added
enum_variant_added'

cargo=${CARGO:-cargo}
rustc=${RUSTC:-rustc}
dir=$1
commit=$2
cache=${XDG_CACHE_HOME:-${HOME:-$dir}/.cache}/bellwether
tool=$cache/cargo-semver-checks-$SEMVER_CHECKS_VERSION-$(uname -m)
# Each compiler writes another format.
released=$cache/library-$commit-rust-$("$rustc" --version | cut -d ' ' -f 2)
current=$dir/current
mkdir -p "$dir" "$cache"

# Its own settings, with link-time optimisation, make the build longer.
if [ ! -x "$tool/bin/cargo-semver-checks" ]; then
    CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off \
        CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
        "$cargo" install --locked --root "$tool" "cargo-semver-checks@$SEMVER_CHECKS_VERSION"
fi

# Only a nightly rustdoc writes JSON, or a stable one that is told to be one.
export RUSTC_BOOTSTRAP=1
export RUSTDOCFLAGS='-Z unstable-options --output-format json --cap-lints allow
    --document-private-items --document-hidden-items'

# describe SOURCE OUTPUT: writes the JSON of all crates, which then lack the feature `testing`. The
# tool would build each crate with its dependencies anew for that.
describe() {
    "$cargo" doc --locked --lib --no-deps --manifest-path "$1/Cargo.toml" --target-dir "$dir/target"
    rm -rf "$2" "$2.partial"
    cp -R "$dir/target/doc" "$2.partial"
    mv "$2.partial" "$2"
}

# Cargo cannot tell the two sources apart, so it must forget the crates of the one before it builds
# the other. They share their dependencies.
forget() { rm -rf "$dir/target/doc" "$dir"/target/debug/.fingerprint/bellwether*; }

if [ ! -d "$released" ]; then
    sh tests/compat/source.sh "$commit" "$dir/source"
    forget
    trap forget EXIT
    describe "$dir/source" "$released"
    forget
    trap - EXIT
fi
describe . "$current"

status=0
for baseline in "$released"/bellwether_*.json; do
    crate=$(basename "$baseline" .json)
    allowed=$ADDITIONS
    case " $FROZEN " in *" $crate "*) allowed= ;; esac
    code=0
    "$tool/bin/cargo-semver-checks" semver-checks --color never --release-type minor \
        --baseline-rustdoc "$baseline" --current-rustdoc "$current/$crate.json" \
        >"$dir/report" 2>&1 || code=$?
    failures=$(sed -n 's/^--- failure \([a-z_]*\):.*/\1/p' "$dir/report")
    if [ "$code" -eq 0 ]; then
        echo "compat: $crate keeps its interface"
    elif [ "$code" -eq 100 ] && [ -n "$failures" ] && ! echo "$failures" | grep -qvxF "$allowed"; then
        echo "compat: $crate keeps its interface, with additions"
    else
        cat "$dir/report"
        echo "error: cargo-semver-checks rejects $crate" >&2
        status=1
    fi
done

# shellcheck disable=SC2086 # several crates are several words
"$cargo" run --quiet --locked -p bellwether-compat-library --target-dir "$dir/target" -- \
    "$released" "$current" "$dir/program.rs" $FROZEN || status=1

"$cargo" check --locked --lib --target-dir "$dir/target" --message-format=json-render-diagnostics \
    >"$dir/messages"
# Our crates, and those whose types are in their signatures.
grep -oE '[^"]*/lib(bellwether[a-z_]*|log|mio|regex_lite|serde|serde_json)-[0-9a-f]+\.rmeta' \
    "$dir/messages" >"$dir/libraries"
set --
while read -r library; do
    name=${library##*/lib}
    set -- "$@" --extern "${name%-*}=$library"
done <"$dir/libraries"
if "$rustc" --edition 2024 --crate-type lib --emit metadata --cap-lints allow "$@" \
    -L "dependency=$dir/target/debug/deps" --out-dir "$dir" "$dir/program.rs"; then
    echo "compat: a program that uses all of that compiles"
else
    echo "error: a program for $commit no longer compiles: $dir/program.rs" >&2
    status=1
fi
exit "$status"
