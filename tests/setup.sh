#!/bin/sh
# Makes sure that what the tests need from the system is there. As root, where apt-get exists, it is
# installed; otherwise the message names the package.
set -eu

status=0

# need PACKAGES WHAT TEST...: fine when the command TEST succeeds.
need() {
    packages=$1 what=$2
    shift 2
    if "$@" >/dev/null 2>&1; then
        return
    fi
    if [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null 2>&1; then
        echo "installing $packages for $what" >&2
        # The lists of packages may be missing or too old to fetch from.
        # shellcheck disable=SC2086 # several packages are several words
        { apt-get update && DEBIAN_FRONTEND=noninteractive \
            apt-get install -y --no-install-recommends $packages; } >&2 </dev/null || :
    fi
    if ! "$@" >/dev/null 2>&1; then
        echo "the tests need $what: install $packages" >&2
        status=1
    fi
}

# component NAME TEST...: fine when the command TEST succeeds; from rustup otherwise.
component() {
    name=$1
    shift
    if "$@" >/dev/null 2>&1; then
        return
    fi
    if command -v rustup >/dev/null 2>&1; then
        rustup component add "$name" >&2 || :
    fi
    if ! "$@" >/dev/null 2>&1; then
        echo "the checks need $name: rustup component add $name" >&2
        status=1
    fi
}

# axe-core checks the accessibility of the dashboard. Debian has no package of it.
AXE_VERSION=4.14.1
AXE_SHA256=29348999450cdf2849a8e70b7912fc2da85a849da39c0d0d5394f51d4a9ed95c
axe=${CARGO_TARGET_DIR:-$(dirname "$0")/../target}/tmp/axe.min.js

has_axe() { echo "$AXE_SHA256  $axe" | sha256sum --check --status 2>/dev/null; }

install_axe() {
    need npm "npm, to get axe-core" command -v npm
    folder=$(mktemp -d)
    mkdir -p "$(dirname "$axe")"
    if (cd "$folder" && npm pack --silent "axe-core@$AXE_VERSION" >/dev/null); then
        tar -xzOf "$folder"/*.tgz package/axe.min.js >"$axe"
    fi
    rm -rf "$folder"
    if ! has_axe; then
        rm -f "$axe"
        echo "the tests need axe.min.js of the npm package axe-core $AXE_VERSION as $axe" >&2
        status=1
    fi
}

cargo=${CARGO:-cargo}
need "gcc libc6-dev" "a linker" command -v cc
need tzdata "the time zones" test -e /usr/share/zoneinfo/Europe/Berlin
need util-linux "setsid, unshare, nsenter and mount" sh -c "command -v setsid && command -v unshare && command -v nsenter"
need mount "mount" command -v mount
need iproute2 "ip" sh -c "command -v ip || test -x /usr/sbin/ip"
need coreutils "mkfifo" command -v mkfifo
need curl "curl" command -v curl
need openssl "openssl" command -v openssl
need jq "jq" command -v jq
need nginx-light "nginx" sh -c "command -v nginx || test -x /usr/sbin/nginx"
need chromium "a browser" command -v chromium
need prometheus "promtool" command -v promtool
need prometheus-alertmanager "Alertmanager" command -v prometheus-alertmanager
need faketime "faketime" command -v faketime
need systemd "systemd-analyze" command -v systemd-analyze
need "zsh fish" "the shells that have a completion" sh -c "command -v zsh && command -v fish"
need shellcheck "shellcheck" command -v shellcheck
need eslint "eslint" command -v eslint
has_axe || install_axe
component rustfmt "$cargo" fmt --version
component clippy "$cargo" clippy --version
exit "$status"
