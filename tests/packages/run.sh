#!/bin/sh
# Tests the packages, as root on Debian: their files, and what installing, upgrading and removing
# them does in a bare Debian without a running systemd. Ends at the first difference.
#
# SUITE, MIRROR   the Debian to test in; default: bookworm, from the usual mirror
# BUILD_TWICE=no  leaves out the second build, which takes as long as the first
# BARE_DEBIAN=no  leaves out the installation
set -eu
umask 022
cd "$(dirname "$0")/../.."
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
    rm -f "$built"/*.deb "$built"/*.rpm "$built"/*.tar.gz
    for package in deb rpm tar; do
        sh packaging/build.sh $package >/dev/null
    done
    cp "$built"/*.deb "$work/test/new.deb"
    cp "$built"/*.rpm "$built"/*.tar.gz "$work"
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
    # Scripts write the settings, the defaults and the policy, which only rpm lists.
    rpm -qp "$work"/*.rpm --qf \
        '[%{FILEMODES:perms} %{FILEUSERNAME}/%{FILEGROUPNAME} %{FILESIZES} %{FILENAMES}\n]' |
        grep -v -e ^d -e /licenses/ -e ' /etc/bellwether/defaults.conf' \
            -e ' /etc/bellwether/bellwether.conf' -e ' /etc/bellwether/launcher.conf' | sort >"$work/rpm"
    diff "$work/deb" "$work/rpm" >&2 || fail "the packages differ"
}

manual() {
    step "the packages have the manual whose links tests/tidy resolves"
    sh packaging/install-docs.sh "$work/manual"
    diff -r -x '*.gz' -x copyright "$work/manual" "$work/old/usr/share/doc/bellwether" >&2 ||
        fail "the manual differs"
}

# rpmbuild finds out what the program needs.
libraries() {
    step "both packages ask for the same glibc"
    glibc=$(rpm -qp --requires "$work"/*.rpm | sed -n 's/^libc.so.6(GLIBC_\([0-9.]*\)).*/\1/p' |
        sort -V | tail -n 1)
    dpkg-deb -f "$work/test/new.deb" Depends | grep -qF "libc6 (>= $glibc)," ||
        fail "the program needs glibc $glibc"
    ARCHS=$(dpkg --print-architecture) DIST=$work/dist GLIBC_MAX=2.9 sh packaging/build.sh dist 2>&1 |
        grep -F "needs glibc $glibc, not 2.9" >/dev/null || fail "a release may need any glibc"
}

lint() {
    step "lintian and rpmlint"
    # No bug of Debian's asks for the package.
    lintian --allow-root --display-info --fail-on error,warning,info --tag-display-limit 0 \
        --suppress-tags initial-upload-closes-no-bugs "$work/test/new.deb" >&2 || fail lintian
    rpmlint --config packaging/rpm/rpmlint.toml "$work"/*.rpm >&2 || fail rpmlint
}

launcher() {
    step "the launcher is small, and has no code for JSON or cryptography"
    program=$work/old/usr/bin/bellwether-launcher
    [ "$(stat -c %s "$program")" -lt 2000000 ] || fail "it has 2 MB or more"
    ! grep -aoE '/(serde|rustls|ring|snow)[a-z_-]*-[0-9]+\.[0-9]+' "$program" || fail "it has these crates"
}

hardening() {
    step "both programs are position-independent, with full RELRO and a stack that cannot be executed"
    for name in bellwether bellwether-launcher; do
        readelf --wide --program-headers --dynamic "$work/old/usr/bin/$name" >"$work/elf"
        grep -q 'FLAGS_1.* PIE' "$work/elf" || fail "$name is not position-independent"
        grep -q GNU_RELRO "$work/elf" || fail "$name has no RELRO"
        grep -q 'FLAGS_1.* NOW' "$work/elf" || fail "$name binds its symbols lazily"
        grep -q 'GNU_STACK.* RW  0' "$work/elf" || fail "the stack of $name can be executed"
    done
    readelf --wide --dyn-syms "$work/old/usr/bin/bellwether" | grep -q __stack_chk_fail ||
        fail "the C code has no stack protector"
}

bill_of_materials() {
    step "each package has the SBOM, with the crates of the program and no others"
    sbom=share/bellwether/sbom.cdx.json
    dpkg-deb --fsys-tarfile "$work/test/new.deb" | tar -xO ./usr/$sbom >"$work/sbom"
    rpm2archive - <"$(echo "$work"/*.rpm)" | tar -xzO ./usr/$sbom | cmp - "$work/sbom" || fail rpm
    tar -xzOf "$work"/*.tar.gz --wildcards "*/$sbom" | cmp - "$work/sbom" || fail tar
    jq -r '.components[] | "\(.name)-\(.version)"' "$work/sbom" >"$work/listed"
    # The messages of panics name the source files of many crates.
    grep -aoE '/(crates|registry/src/[^/]+)/[a-z0-9_-]+-[0-9]+\.[0-9]+\.[0-9]+/' \
        "$work/old/usr/bin/bellwether" | awk -F / '{ print $(NF - 1) }' | sort -u >"$work/seen"
    grep -q ^ring- "$work/seen" || fail "the program names no crates"
    ! grep -vxFf "$work/listed" "$work/seen" || fail "the SBOM lacks these crates"
    ! grep -E '^(croner|syn|cc|windows-sys)-[0-9]' "$work/listed" || fail "the SBOM has too much"
}

# verify KEY DIRECTORY: runs the commands of the manual there, with that public key. Prints how many
# of its blocks fail.
verify() {
    failed=0
    mkdir "$2/rpmdb"
    cp "$1" "$2/signing-key.asc"
    for block in 1 2; do
        sed -n '/^## Verify a release/,/^## Special cases/p' docs/install.md |
            awk -v block=$block '/^```/ { n++; next } n == 2 * block - 1' |
            sed "s|^rpmkeys|& --dbpath $2/rpmdb|" >"$work/block"
        grep -q signing-key.asc "$work/block" || fail "the manual has no block $block"
        (cd "$2" && unshare --net sh -e "$work/block") >"$work/log" 2>&1 || failed=$((failed + 1))
    done
    echo $failed
}

signatures() {
    step "a release that is signed with a throwaway key is verified, unless it was changed"
    mkdir -m 700 "$GNUPGHOME"
    for name in release stranger; do
        gpg --quiet --batch --passphrase '' --quick-generate-key "$name" rsa3072 sign 1d
        gpg --armor --export "$name" >"$work/$name.asc"
    done
    ARCHS=$(dpkg --print-architecture) DIST=$work/dist SIGN_KEY=release \
        sh packaging/build.sh dist >/dev/null
    cmp "$work"/dist/*.deb "$work/test/new.deb" || fail "signing has changed the Debian package"
    rpm -qp --nosignature --qf '%{RSAHEADER:pgpsig}' "$work"/dist/*.rpm | grep -q RSA/SHA256 ||
        fail "the signature of the rpm package does not use SHA-256"
    gpg --list-packets "$work/dist/SHA256SUMS.asc" | grep -q 'digest algo 8,' ||
        fail "the signature of the checksums does not use SHA-256"
    while read -r wanted key change; do
        rm -rf "$work/copy"
        cp -r "$work/dist" "$work/copy"
        (cd "$work/copy" && eval "$change")
        [ "$(verify "$work/$key.asc" "$work/copy")" = "$wanted" ] ||
            fail "$wanted checks should fail with $key.asc after: $change"
    done <<'END'
0 dist/signing-key :
0 release rm ./*.deb
2 stranger :
1 release echo >>"$(echo ./*.deb)"
1 release echo >>"$(echo ./*-linux-*.tar.gz)" && sha256sum ./*.tar.gz >SHA256SUMS
2 release printf changed | dd of="$(echo ./*.rpm)" bs=1 seek=200000 conv=notrunc status=none
2 release cp ../*.rpm .
END
}

# After `signatures`, which has made the release.
site() {
    step "the release has the site of the manual, whose links resolve"
    tar -xzf "$work"/dist/*-manual.tar.gz -C "$work"
    sh tests/packages/site.sh "$work"/bellwether-*-manual || fail "the site has these faults"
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
        for package in deb rpm tar; do
            env -u CARGO_TARGET_DIR TZ=Asia/Tokyo CARGO_NET_OFFLINE=true \
                unshare --net sh packaging/build.sh $package >/dev/null
        done
    )
    cmp target/packages/*.deb "$work/test/new.deb" || fail "the Debian packages differ"
    cmp target/packages/*.rpm "$work"/*.rpm || fail "the rpm packages differ"
    cmp target/packages/*.tar.gz "$work"/*.tar.gz || fail "the archives differ"
    cd "$here"
}

bare_debian() {
    step "a bare Debian"
    mmdebstrap --quiet --variant=apt --include=systemd,tzdata,man-db "${SUITE:-bookworm}" \
        "$work/root" ${MIRROR:+"$MIRROR"}
    cp -r "$work/test" "$work/root/test"
    cp tests/packages/inside.sh "$work/root/test"
    chroot "$work/root" sh /test/inside.sh
}

[ "${BARE_DEBIAN-}" = no ] || command -v mmdebstrap >/dev/null || fail "mmdebstrap is not installed"
for tool in rpmbuild rpmsign rpmlint lintian gpg gpgv syft jq mdbook mandoc; do
    command -v $tool >/dev/null || fail "$tool is not installed"
done
work=$(mktemp -d)
export GNUPGHOME="$work/gnupg"
trap 'gpgconf --kill all; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
mkdir "$work/test"
packages
same_files
manual
libraries
lint
launcher
hardening
bill_of_materials
signatures
site
[ "${BARE_DEBIAN-}" = no ] || bare_debian
[ "${BUILD_TWICE-}" = no ] || second_build
step "passed"
