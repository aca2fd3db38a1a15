#!/bin/sh
# Usage: source.sh COMMIT DIR [PATH...]
#
# Makes DIR a copy of a released commit, or of these paths in it.
set -eu

commit=$1
dir=$2
shift 2
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "compat needs the released commit $commit: run it in a clone with the whole history" >&2
    exit 1
fi
rm -rf "$dir"
mkdir -p "$dir"
git archive --output "$dir/source.tar" "$commit" "$@"
# Cargo cannot tell two commits in one directory apart except by the times of their files.
tar -x -m -f "$dir/source.tar" -C "$dir"
rm "$dir/source.tar"
