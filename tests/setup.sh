#!/bin/sh
# Installs the linters, and the programs without which some tests are skipped. System packages need
# root and apt-get; otherwise their names are printed.
set -eu

PATH=$PATH:/usr/sbin
status=0

# Each row has a package of Debian, and programs or files that it brings.
PACKAGES='
gcc cc
libc6-dev /usr/include/stdio.h
git git
tzdata /usr/share/zoneinfo/Europe/Berlin
util-linux setsid setpriv unshare nsenter
mount mount
iproute2 ip
curl curl
openssl openssl
jq jq
nginx-light nginx
chromium chromium
prometheus prometheus promtool
prometheus-alertmanager prometheus-alertmanager
faketime faketime
systemd systemd-analyze
zsh zsh
fish fish
shellcheck shellcheck
npm npm'

# Prints the packages that are missing, each after a space.
missing_packages() {
    echo "$PACKAGES" | while read -r package parts; do
        for part in $parts; do
            if [ ! -f "$part" ] && ! command -v "$part" >/dev/null; then
                printf ' %s' "$package"
                break
            fi
        done
    done
    # ESLint 9 and later cannot read the configuration.
    if ! NODE_PATH=/usr/share/nodejs ${ESLINT:-eslint} --version 2>/dev/null | grep -q '^v[678]\.'; then
        [ -d /usr/share/nodejs/eslint ] || printf ' eslint'
    fi
}

# install_packages PACKAGE...
install_packages() {
    # One unreachable source must not prevent the installation.
    apt-get update || :
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"
    # The tests of the dashboard are quicker with this one, but not every system has it.
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        chromium-headless-shell || :
    [ -d /run/systemd/system ] || return 0
    # Debian starts each daemon that it installs, but the tests start their own.
    for package; do
        case $package in
            nginx-light | prometheus*) systemctl disable --now "${package%-light}" ;;
        esac
    done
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
AXE_VERSION=4.14.2
AXE_SHA256=4f9b0b180ddb9182920e95d5ae9cf1c4d55b71b9ceacf1d1cf42b06b13de7e34
axe=${CARGO_TARGET_DIR:-$(cd "$(dirname "$0")/.." && pwd)/target}/tmp/axe.min.js

has_axe() { echo "$AXE_SHA256  $axe" | sha256sum --check --status 2>/dev/null; }

install_axe() {
    folder=$(mktemp -d)
    mkdir -p "$(dirname "$axe")"
    if (cd "$folder" && npm pack --silent "axe-core@$AXE_VERSION" >/dev/null); then
        tar -xzOf "$folder"/*.tgz package/axe.min.js >"$axe"
    fi
    rm -rf "$folder"
    if ! has_axe; then
        rm -f "$axe"
        echo "npm pack axe-core@$AXE_VERSION gave no valid axe.min.js; the tests need it as $axe" >&2
        status=1
    fi
}

cargo=${CARGO:-cargo}
missing=$(missing_packages)
if [ -n "$missing" ] && [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; then
    # shellcheck disable=SC2086 # several packages are several words
    install_packages $missing </dev/null
    missing=$(missing_packages)
fi
if [ -n "$missing" ]; then
    echo "Install these packages, and run make setup again. On Debian:" >&2
    echo "    sudo apt-get install --no-install-recommends$missing" >&2
    exit 1
fi
has_axe || install_axe
component rustfmt "$cargo" fmt --version
component clippy "$cargo" clippy --version
exit "$status"
