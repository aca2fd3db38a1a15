#!/bin/sh
# Tests the Debian package in a machine with a real systemd, as root: see vm-machine.sh. PROGRAM may
# name a program that is built already. The arguments are the scripts to run, each in a new machine.
set -eu
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/test"
sh packaging/build.sh deb >/dev/null
built=$(find "${CARGO_TARGET_DIR:-target}/packages" -maxdepth 1 -name '*.deb')
cp "$built" "$work/test/new.deb"
# The same program in a package with a lower version: an upgrade replaces its file.
dpkg-deb -R "$built" "$work/old"
sed -i 's/^Version: .*/Version: 0.0.1-1/' "$work/old/DEBIAN/control"
dpkg-deb --root-owner-group --build "$work/old" "$work/test/old.deb" >/dev/null
cp packaging/vm-*.sh tests/testdata/witness.sh "$work/test"
[ $# -gt 0 ] || set -- vm-inside.sh vm-cgroups.sh
for script; do
    bash packaging/vm-machine.sh "$work/test" "$script"
done
