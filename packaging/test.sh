#!/bin/sh
# Tests the packages, as root on Debian: their files, and what installing, upgrading and removing
# them does in a bare Debian without a running systemd. Ends at the first difference.
#
# SUITE, MIRROR   the Debian to test in; default: bookworm, from the usual mirror
# BUILD_TWICE=no  leaves out the second build, which takes as long as the first
set -eu
umask 022
cd "$(dirname "$0")/.."
here=$(pwd -P)

step() { echo "package-test: $*" >&2; }

# fail WHAT
fail() {
    echo "package-test: FAILED: $*" >&2
    exit 1
}

# The packages to test, and one of an older version.
packages() {
    step "build"
    built=${CARGO_TARGET_DIR:-target}/packages
    rm -f "$built"/*.deb "$built"/*.rpm
    sh packaging/build.sh deb >/dev/null
    sh packaging/build.sh rpm >/dev/null
    cp "$built"/*.deb "$work/test/new.deb"
    cp "$built"/*.rpm "$work"
    dpkg-deb -R "$work/test/new.deb" "$work/old"
    sed -i 's/^Version: .*/Version: 0.0.1-1/' "$work/old/DEBIAN/control"
    dpkg-deb --root-owner-group --build "$work/old" "$work/test/old.deb" >/dev/null
}

# Compares the files, apart from those that only one of the systems knows.
same_files() {
    step "both packages have the same files, with the same rights and sizes"
    dpkg-deb -c "$work/test/new.deb" | awk '{ print $1, $2, $3, substr($6, 2) }' |
        grep -v -e ^d -e /copyright -e /changelog.Debian -e /lintian/ |
        sed 's/vendor-completions/site-functions/' | sort >"$work/deb"
    # In the Debian package, postinst gives the settings their group.
    rpm -qp "$work"/*.rpm --qf \
        '[%{FILEMODES:perms} %{FILEUSERNAME}/%{FILEGROUPNAME} %{FILESIZES} %{FILENAMES}\n]' |
        grep -v -e ^d -e /licenses/ |
        sed 's|^-rw-r----- root/bellwether|-rw-r--r-- root/root|' | sort >"$work/rpm"
    diff "$work/deb" "$work/rpm" >&2 || fail "the packages differ"
}

# rpmbuild finds out what the program needs.
libraries() {
    step "both packages ask for the same glibc"
    glibc=$(rpm -qp --requires "$work"/*.rpm | sed -n 's/^libc.so.6(GLIBC_\([0-9.]*\)).*/\1/p' |
        sort -V | tail -n 1)
    dpkg-deb -f "$work/test/new.deb" Depends | grep -qF "libc6 (>= $glibc)," ||
        fail "the program needs glibc $glibc"
}

lint() {
    step "lintian and rpmlint"
    # The address is that of MAINTAINER, and no bug of Debian's asks for the package.
    lintian --allow-root --display-info --fail-on error,warning,info --tag-display-limit 0 \
        --suppress-tags bogus-mail-host,bogus-mail-host-in-debian-changelog \
        --suppress-tags initial-upload-closes-no-bugs "$work/test/new.deb" >&2 || fail lintian
    rpmlint --config packaging/rpm/rpmlint.toml "$work"/*.rpm >&2 || fail rpmlint
}

# From another directory, at another time, with another umask, and without a network.
second_build() {
    step "a build from vendored crates without a network makes the same bytes"
    mkdir "$work/elsewhere"
    git ls-files -z | xargs -0 cp --parents -t "$work/elsewhere"
    SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
    export SOURCE_DATE_EPOCH
    cd "$work/elsewhere"
    mkdir .cargo
    cargo vendor --locked --versioned-dirs >.cargo/config.toml 2>/dev/null
    (
        umask 077
        for package in deb rpm; do
            env -u CARGO_TARGET_DIR TZ=Asia/Tokyo CARGO_NET_OFFLINE=true \
                unshare --net sh packaging/build.sh $package >/dev/null
        done
    )
    cmp target/packages/*.deb "$work/test/new.deb" || fail "the Debian packages differ"
    cmp target/packages/*.rpm "$work"/*.rpm || fail "the rpm packages differ"
    cd "$here"
}

for tool in mmdebstrap rpmbuild rpmlint lintian; do
    command -v $tool >/dev/null || fail "$tool is not installed"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
mkdir "$work/test"
packages
same_files
libraries
lint
step "a bare Debian"
mmdebstrap --quiet --variant=apt --include=systemd,tzdata,man-db "${SUITE:-bookworm}" "$work/root" \
    ${MIRROR:+"$MIRROR"}
cp -r "$work/test" "$work/root/test"
cp packaging/test-inside.sh "$work/root/test"
chroot "$work/root" sh /test/test-inside.sh
[ "${BUILD_TWICE-}" = no ] || second_build
step "passed"
