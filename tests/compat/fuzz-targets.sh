#!/bin/sh
# Usage: fuzz-targets.sh COMMIT
#
# Compiles the fuzz targets of a released commit against this version of the library. They call all
# its parsers, as a program from outside would.
set -eu

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

sh tests/compat/source.sh "$1" "$dir/source" tests/parsers/fuzz/targets tests/testdata/fuzz
echo 'mod targets;' >"$dir/source/tests/parsers/fuzz/lib.rs"

# A package of its own would compile all crates again, so take the libraries of the tests.
"${CARGO:-cargo}" test --locked --no-run --test system --message-format=json-render-diagnostics \
    >"$dir/messages"
library() { grep -o "[^\"]*/lib$1-[0-9a-f]*\.rlib" "$dir/messages"; }

"${RUSTC:-rustc}" --edition 2024 --crate-type lib --emit metadata --cap-lints allow \
    --extern "bellwether=$(library bellwether)" --extern "serde_json=$(library serde_json)" \
    --extern "ring=$(library ring)" -L "dependency=$(dirname "$(library bellwether)")" \
    --out-dir "$dir" "$dir/source/tests/parsers/fuzz/lib.rs"
echo "compat: the fuzz targets of $1 compile"
