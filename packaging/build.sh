#!/bin/sh
# Makes the packages: build.sh deb|rpm|tar|dist. These variables change what it does:
#
# CARGO_TARGET_DIR   where to build; packages for this machine go into its directory `packages`
# VERSION            the version of the packages; default: the one in Cargo.toml
# MAINTAINER         the contact for users of the packages
# ARCHS              the architectures for dist; default: amd64 arm64
# DIST               the directory for the result of dist; default: dist
# SIGN_KEY           the key of gpg with which dist signs; default: no signatures
# SBOM               yes or no: whether packages get a bill of materials; default: yes for dist,
#                    otherwise if syft and jq are installed
# GLIBC_MAX          the newest glibc that the programs of dist may need; default: 2.34
# PROGRAM            a program that is built already, for this machine, with its launcher beside it
# SOURCE_DATE_EPOCH  the time of every file; default: that of the last commit, or of Cargo.toml
#
# The same source and the same tools produce the same bytes in every directory and at every
# time.
set -eu
umask 022

cd "$(dirname "$0")/.."
root=$(pwd -P)
# A version 1.0.0-rc1 comes before 1.0.0, for which packages write 1.0.0~rc1.
version=${VERSION:-$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1 | tr - '~')}
maintainer=${MAINTAINER:-The bellwether maintainers <no-contact@bellwether.invalid>}
native=$(uname -m | sed -e s/x86_64/amd64/ -e s/aarch64/arm64/)
cargo_home=${CARGO_HOME:-$HOME/.cargo}
mkdir -p "${CARGO_TARGET_DIR:=target}/packages"
target=$(cd "$CARGO_TARGET_DIR/packages" && pwd -P)
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.toml)}"
export SOURCE_DATE_EPOCH CARGO_TARGET_DIR="$target" LC_ALL=C TZ=UTC

warn() { echo "build.sh: $*" >&2; }

# choose_sbom DEFAULT: sets $sbom to yes or no. The default applies if a tool is missing.
choose_sbom() {
    if command -v syft >/dev/null && command -v jq >/dev/null; then
        sbom=${SBOM:-yes}
    elif [ "${SBOM:-$1}" = no ]; then
        sbom=no
    else
        warn "an SBOM needs syft and jq: install them, or set SBOM=no" && exit 1
    fi
    case $sbom in
        yes) ;;
        no) warn "warning: the packages get no SBOM; it needs syft and jq, and SBOM not set to no" ;;
        *) warn "SBOM must be yes or no" && exit 2 ;;
    esac
}

# machine ARCH: what Rust and rpm call the architecture.
machine() {
    case $1 in
        amd64) echo x86_64 ;;
        arm64) echo aarch64 ;;
        *) echo "$1 is not supported: only amd64 and arm64 are" >&2 && exit 1 ;;
    esac
}

# tool ARCH NAME: what Debian calls the compiler or another tool for the architecture. Elsewhere,
# those of this machine have plain names.
tool() {
    tool=$(machine "$1")-linux-gnu-$2
    if [ "$1" = "$native" ] && ! command -v "$tool" >/dev/null; then
        tool=$2
    fi
    echo "$tool"
}

# Both are always set: cargo builds everything again when one changes.
CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER=$(tool amd64 gcc)
CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=$(tool arm64 gcc)
export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER

# program ARCH: builds the program, without a path of this machine in it, and prints where it is.
program() {
    machine=$(machine "$1")
    triple=$machine-unknown-linux-gnu
    if [ "$1" = "$native" ] && [ -n "${PROGRAM-}" ]; then
        echo "$PROGRAM"
        return
    fi
    rustflags="--remap-path-prefix=$root=/bellwether --remap-path-prefix=$target=/target"
    # GNU ld needs many minutes for the patterns in order.ld. The Rust of rustup comes with lld.
    lld=$(dirname "$("${RUSTC:-rustc}" --print target-libdir)")/bin/gcc-ld
    if [ -x "$lld/ld.lld" ]; then
        for argument in "-B$lld" -fuse-ld=lld "-T$root/packaging/order.ld"; do
            rustflags="$rustflags -Clink-arg=$argument"
        done
    else
        warn "warning: this Rust has no lld, so the agent needs more memory when it is idle"
    fi
    # Crates come from the registry, or from `cargo vendor --versioned-dirs`.
    "${CARGO:-cargo}" fetch --locked >&2
    # For the C code of ring.
    cflags=-fstack-protector-strong
    for crates in "$root/vendor" "$cargo_home"/registry/src/*; do
        rustflags="$rustflags --remap-path-prefix=$crates=/crates"
        cflags="$cflags -ffile-prefix-map=$crates=/crates"
    done
    env "CARGO_TARGET_$(echo "$triple" | tr a-z- A-Z_)_RUSTFLAGS=$rustflags" \
        "CFLAGS_$(echo "$triple" | tr - _)=$cflags" \
        "${CARGO:-cargo}" build --profile dist --locked --target "$triple" >&2
    echo "$target/$triple/dist/bellwether"
}

# licenses: prints those of all crates in the program, as they require.
licenses() {
    "${CARGO:-cargo}" tree --locked -p bellwether --edges normal --prefix none --format '{p}' |
        awk '$1 !~ /^bellwether/ { print $1 "-" substr($2, 2) }' | sort -u | while read -r crate; do
        dir=$root/vendor/$crate
        [ -d "$dir" ] || dir=$(echo "$cargo_home"/registry/src/*/"$crate")
        find "$dir" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copy*' \) | sort |
            while read -r file; do
                printf '\n==== %s: %s\n\n' "$crate" "${file##*/}"
                cat "$file"
            done
    done
}

# stage ARCH: installs what all packages have into the directory $stage.
stage() {
    stage=$target/stage
    doc=$stage/usr/share/doc/bellwether
    rm -rf "$stage"
    program=$(program "$1")
    # It also writes the completions, so it must run here.
    writer=$(program "$native")
    make --silent install-files install-service DESTDIR="$stage" prefix=/usr sysconfdir=/etc \
        program="$program" writer="$writer"
    # The scripts of the packages create them, so that no upgrade asks which version to keep.
    rm "$stage/etc/bellwether/bellwether.conf" "$stage/etc/bellwether/launcher.conf"
    "$(tool "$1" strip)" -s -R .comment "$stage"/usr/bin/*
    glibc=$(readelf --version-info "$stage"/usr/bin/* |
        sed -n 's/.*Name: GLIBC_\([0-9][0-9.]*\).*/\1/p' | sort -V | tail -n 1)
    if ! printf '%s\n' "$glibc" "${glibc_max:-$glibc}" | sort -VC; then
        warn "the program needs glibc $glibc, not $glibc_max: build on Debian 12, or set GLIBC_MAX"
        exit 1
    fi
    install -m 755 packaging/give-back.sh "$stage/usr/share/bellwether/give-back"
    sh packaging/install-docs.sh "$doc"
    find "$stage/usr/share/man" -type f -exec gzip -9n {} +
    gzip -9n <CHANGELOG.md >"$doc/changelog.gz"
    licenses | gzip -9n >"$doc/licenses-of-crates.gz"
    if [ "$sbom" = yes ]; then
        # Not in $doc, which minimal systems leave out.
        sh packaging/sbom.sh "$(machine "$1")-unknown-linux-gnu" "$version" \
            >"$stage/usr/share/bellwether/sbom.cdx.json"
    fi
}

# make_deb ARCH
make_deb() {
    stage "$1"
    { cat packaging/deb/copyright && sed -e '1,/^Copyright/d' -e 's/^$/./' -e 's/^/ /' LICENSE |
        sed 1d; } >"$doc/copyright"
    printf '%s\n' "bellwether ($version-1) unstable; urgency=medium" "" \
        "  * Version $version; the file changelog.gz says what is new." "" \
        " -- $maintainer  $(date -R -d "@$SOURCE_DATE_EPOCH")" |
        gzip -9n >"$doc/changelog.Debian.gz"
    install -D -m 644 packaging/deb/lintian-overrides \
        "$stage/usr/share/lintian/overrides/bellwether"
    # Debian's zsh looks there.
    mv "$stage/usr/share/zsh/site-functions" "$stage/usr/share/zsh/vendor-completions"

    install -d "$stage/DEBIAN"
    install packaging/deb/postinst packaging/deb/prerm packaging/deb/postrm "$stage/DEBIAN"
    (
        cd "$stage"
        find etc -type f | sort | sed 's|^|/|' >DEBIAN/conffiles
        find usr -type f | sort | xargs md5sum >DEBIAN/md5sums
    )
    kib=$(du -k --apparent-size --exclude=DEBIAN -s "$stage" | cut -f 1)
    sed -e "s/@version@/$version-1/" -e "s/@arch@/$1/" -e "s/@maintainer@/$maintainer/" \
        -e "s/@kib@/$kib/" -e "s/@glibc@/${glibc:-2.34}/" \
        packaging/deb/control >"$stage/DEBIAN/control"
    find "$stage" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
    dpkg-deb --root-owner-group -Zxz --build "$stage" "$target"
}

# make_rpm ARCH
make_rpm() {
    stage "$1"
    install -D -m 644 LICENSE "$stage/usr/share/licenses/bellwether/LICENSE"
    rpmbuild -bb --quiet --target "$(machine "$1")" -D "stage $stage" -D "version $version" \
        -D "maintainer $maintainer" \
        -D "source $root" -D "_topdir $target/rpmbuild" -D "_rpmdir $target" \
        -D '_build_name_fmt %{NAME}-%{VERSION}-%{RELEASE}.%{ARCH}.rpm' \
        -D '_buildhost reproducible' -D 'use_source_date_epoch_as_buildtime 1' \
        -D 'clamp_mtime_to_source_date_epoch 1' packaging/rpm/bellwether.spec
}

# make_tar ARCH: the program and its documents, to be unpacked into a prefix such as /usr/local.
make_tar() {
    stage "$1"
    install -m 644 LICENSE "$doc"
    name=bellwether-$version-linux-$1
    archive "$name" --directory "$stage/usr" --transform "s|^|$name/|" bin share
}

# make_manual: the site of the manual. No package has it, so that hosts get no more JavaScript.
make_manual() {
    if ! command -v mdbook >/dev/null || ! command -v mandoc >/dev/null; then
        warn "the site of the manual is left out; it needs mdBook and mandoc"
        return
    fi
    name=bellwether-$version-manual
    sh packaging/manual.sh "$target/$name"
    archive "$name" --directory "$target" "$name"
}

# archive NAME ARGUMENT...: makes NAME.tar.gz with these arguments of tar.
archive() {
    archive=$target/$1.tar
    shift
    tar --create --file "$archive" --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
        --owner=0 --group=0 --numeric-owner "$@"
    gzip -9nf "$archive"
}

# make_dist: the packages of a release and their checksums, in the directory $dist.
make_dist() {
    dist=${DIST:-dist}
    glibc_max=${GLIBC_MAX:-2.34}
    [ -n "${MAINTAINER-}" ] || warn "warning: MAINTAINER is not set, so users have no contact"
    # A wrong key must not wait for the end of the build.
    [ -z "${SIGN_KEY-}" ] || gpg --list-secret-keys -- "$SIGN_KEY" >/dev/null
    mkdir -p "$dist"
    for dir in "$dist" "$target"; do
        rm -f "$dir"/bellwether[-_]*.deb "$dir"/bellwether-*.rpm "$dir"/bellwether-*.tar.gz \
            "$dir"/SHA256SUMS "$dir"/SHA256SUMS.asc "$dir"/signing-key.asc
    done
    for arch in ${ARCHS:-amd64 arm64}; do
        make_deb "$arch"
        make_rpm "$arch"
        make_tar "$arch"
    done
    make_manual
    mv "$target"/*.deb "$target"/*.rpm "$target"/*.tar.gz "$dist"
    (cd "$dist" && sha256sum -- *.deb *.rpm *.tar.gz >SHA256SUMS)
    if [ -n "${SIGN_KEY-}" ]; then
        sh packaging/sign.sh "$dist" "$SIGN_KEY"
    else
        warn "the release is not signed, because SIGN_KEY is not set"
    fi
}

case ${1-} in
    deb | rpm | tar) choose_sbom no; "make_$1" "$native" ;;
    dist) choose_sbom yes; make_dist ;;
    *) sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
esac
