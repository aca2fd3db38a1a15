#!/bin/sh
# Installs the manual and all that it links to: install-docs.sh DIRECTORY. All packages use this,
# and tests/tidy resolves the links in the result.
#
# Files keep the paths that they have in the source, and are not compressed, so that the same links
# work in both places. Only the examples move.
set -eu
umask 022

mkdir -p "$1"
doc=$(cd "$1" && pwd -P)
cd "$(dirname "$0")/.."

install -d "$doc/docs" "$doc/examples" "$doc/man" "$doc/tests"
for page in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/*.md tests/README.md; do
    sed -E 's#\.\./packaging/(container|examples)/#../examples/#g' "$page" >"$doc/$page"
done
install -m 644 docs/*.png "$doc/docs"
install -m 644 man/*.[158] "$doc/man"
install -m 644 packaging/examples/*.yml packaging/examples/*.json packaging/container/*.yaml \
    "$doc/examples"
