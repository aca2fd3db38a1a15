#!/bin/sh
# Usage: optimised.sh COMMIT PROGRAM
#
# Builds the optimised program of a released commit as the file PROGRAM, unless that exists.
set -eu

commit=$1
program=$2
[ ! -x "$program" ] || exit 0
dir=$program.build
sh tests/compat/source.sh "$commit" "$dir/source"
"${CARGO:-cargo}" build --locked --release --bin bellwether \
    --manifest-path "$dir/source/Cargo.toml" --target-dir "$dir/target"
mv "$dir/target/release/bellwether" "$program"
rm -rf "$dir"
