#!/bin/sh
# Signs a release with OpenPGP: sign.sh DIRECTORY KEY. KEY names a secret key of gpg. Signs each rpm
# package, updates SHA256SUMS, and adds SHA256SUMS.asc and the public key signing-key.asc.
set -eu
[ $# = 2 ] || { echo "usage: $0 DIRECTORY KEY" >&2 && exit 2; }
cd "$1"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP

gpg --list-secret-keys --with-colons -- "$2" >"$work/keys"
[ "$(grep -c ^sec: "$work/keys")" = 1 ] || { echo "$2 names several keys" >&2 && exit 1; }
key=$(awk -F : '$1 == "fpr" { print $10; exit }' "$work/keys")
sha256sum --quiet --check SHA256SUMS

# RHEL 9 refuses SHA-1. Debian's rpm looks for a program gpg2.
rpmsign --addsign -D "_gpg_name $key" -D '_gpg_digest_algo sha256' -D "__gpg $(command -v gpg)" \
    ./*.rpm >/dev/null
cut -c 67- SHA256SUMS | xargs sha256sum -- >"$work/sums"
cat "$work/sums" >SHA256SUMS
gpg --yes --local-user "$key" --digest-algo SHA256 --armor --detach-sign SHA256SUMS
gpg --armor --export --export-options export-minimal "$key" >signing-key.asc

# The published key must verify everything by itself.
gpg --dearmor <signing-key.asc >"$work/key.gpg"
gpgv --quiet --keyring "$work/key.gpg" SHA256SUMS.asc SHA256SUMS
rpmkeys --dbpath "$work/rpm" --import signing-key.asc
rpmkeys --dbpath "$work/rpm" -D '_pkgverify_level all' --checksig ./*.rpm
echo "signed with the key $key"
