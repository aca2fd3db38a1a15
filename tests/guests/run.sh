#!/bin/sh
# Tests the packages in guests with a real systemd, as root: see machine.sh.
#
#   run.sh [GUEST...]
#
# The guest `units` runs units.sh. Guests that are named run on each suite. Without arguments, all
# run but `bench*`, compose and kubernetes, and on bookworm only cron, inside, units and upgrade. A
# failure does not stop the others, and a table at the end has the time and the result of each.
#
# SUITES    the versions of Debian; default: bookworm trixie
# PROGRAM   a program that is built already, with its launcher beside it
# RELEASE   a commit that takes the place of those in RELEASED, see below
# KUBE_BIN  for the guest kubernetes: a directory with etcd, coredns, kubectl, kubelet, kube-proxy,
#           kube-apiserver, kube-controller-manager and kube-scheduler
#
# A line `# needs: NAME=VALUE...` in a script sets variables of machine.sh, and these:
#
# PACKAGE   deb or rpm; default: deb. The guest gets new.PACKAGE, and old.deb with a lower version.
# RELEASED  commits, with commas between them. Their packages are built once. The guest runs once
#           for each, and gets it as released.PACKAGE.
# MACHINES  the number of machines, which then have a network
# ENGINE    docker or kubernetes. The guest gets the files that container-common.sh lists.
set -eu
cd "$(dirname "$0")/../.."

cache=${MACHINE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/bellwether}
packages=${CARGO_TARGET_DIR:-target}/packages
suites=${SUITES:-bookworm trixie}

# build_new deb|rpm
build_new() {
    rm -f "$packages"/*."$1"
    sh packaging/build.sh "$1" >/dev/null
    cp "$packages"/*."$1" "$work/test/new.$1"
}

# The same program in a package with a lower version: an upgrade replaces its file.
build_old() {
    dpkg-deb -R "$work/test/new.deb" "$work/old"
    sed -i 's/^Version: .*/Version: 0.0.1-1/' "$work/old/DEBIAN/control"
    dpkg-deb --root-owner-group --build "$work/old" "$work/test/old.deb" >/dev/null
}

# build_released COMMIT deb|rpm
build_released() {
    rm -rf "$work/released"
    mkdir -p "$work/released" "$cache"
    git archive "$1" | tar -x -C "$work/released"
    (cd "$work/released" && SOURCE_DATE_EPOCH=$(date +%s) CARGO_TARGET_DIR=target PROGRAM='' \
        sh packaging/build.sh "$2" >/dev/null)
    mv "$work"/released/target/packages/*."$2" "$cache/released-$1.$2"
}

# build_base FILE: a stand-in for Debian's image. A guest has no network, so the packages that the
# Dockerfile installs are in a repository inside it.
build_base() {
    # shellcheck disable=SC2016 # mmdebstrap expands it
    mmdebstrap --quiet --variant=apt --include=passwd --customize-hook='set -e
        chroot "$1" apt-get clean
        chroot "$1" apt-get install -qqy --download-only --no-install-recommends \
            ca-certificates curl tzdata tzdata-legacy
        cd "$1/srv"
        mv ../var/cache/apt/archives/*.deb .
        dpkg-scanpackages . >Packages
        echo "deb [trusted=yes] file:/srv ./" >../etc/apt/sources.list' trixie "$work/base.tar"
    mv "$work/base.tar" "$1"
}

share_container_files() {
    if [ "$suites" != trixie ]; then
        echo "vm-test: a guest with containers needs SUITES=trixie" >&2
        exit 2
    fi
    mkdir -p "$work/share/bin" "$cache"
    if [ "$ENGINE" = kubernetes ]; then
        for name in etcd coredns kubectl kubelet kube-proxy kube-apiserver \
            kube-controller-manager kube-scheduler; do
            path=$(realpath -e "${KUBE_BIN:?must name the directory with $name}/$name")
            ln -sf "$path" "$work/share/bin/$name"
        done
    fi
    base=$cache/base-$(md5sum <packaging/container/Dockerfile.full | cut -c 1-8).tar
    [ -e "$base" ] || build_base "$base"
    ln -sf "$(realpath "$base")" "$work/share/base.tar"
    ln -sf /usr/lib/uml/modules "$work/share"
    cp -r --parents packaging/container "$work/test"
    cp tests/packages/image.sh tests/guests/application.py "$work/test"
}

# Exports the variables that the script of the guest $1 needs.
load_needs() {
    PACKAGE=deb RELEASED='' MACHINES='' ENGINE=''
    needs=$(sed -n 's/^# needs: //p' "tests/guests/$1.sh")
    for need in $needs; do
        export "${need?}"
    done
    [ -z "$RELEASED" ] || RELEASED=${RELEASE:-$RELEASED}
    releases=$(echo "$RELEASED" | tr , ' ')
}

# prepare GUEST: builds its packages.
prepare() (
    load_needs "$1"
    [ -z "$ENGINE" ] || share_container_files
    [ -e "$work/test/new.$PACKAGE" ] || build_new "$PACKAGE"
    if [ "$PACKAGE" = deb ] && [ ! -e "$work/test/old.deb" ]; then
        build_old
    fi
    for release in $releases; do
        [ -e "$cache/released-$release.$PACKAGE" ] || build_released "$release" "$PACKAGE"
    done
)

# run_cluster SCRIPT COUNT: the machines talk by multicast, in a network namespace of their own. They
# end with the first one.
run_cluster() {
    # A missing image cannot be made in that namespace, so boot one machine outside of it first.
    printf '#!/bin/sh\n' >"$work/test/nothing"
    chmod +x "$work/test/nothing"
    bash tests/guests/machine.sh "$work/test" nothing || return
    # shellcheck disable=SC2016 # the other shell expands it
    unshare --net --pid --fork --kill-child --mount-proc sh -ec '
        ip link set lo up multicast on
        ip route add 224.0.0.0/4 dev lo
        for number in $(seq 2 "$3"); do
            MACHINE_NUMBER=$number MACHINE_WORK=$1 bash tests/guests/machine.sh "$1/test" "$2" &
        done
        MACHINE_NUMBER=1 MACHINE_WORK=$1 bash tests/guests/machine.sh "$1/test" "$2"' sh "$work" "$@"
}

# run_guest GUEST
run_guest() {
    if [ -n "$MACHINES" ]; then
        run_cluster "$1.sh" "$MACHINES"
    else
        bash tests/guests/machine.sh "$work/test" "$1.sh"
    fi
}

# run GUEST SUITE
run() (
    load_needs "$1"
    export MACHINE_SUITE="$2"
    [ -z "$ENGINE" ] || export MACHINE_SHARE="$work/share"
    if [ -z "$releases" ]; then
        run_guest "$1"
        exit
    fi
    for release in $releases; do
        echo "vm-test: with the package of $release"
        cp "$cache/released-$release.$PACKAGE" "$work/test/released.$PACKAGE" || exit
        run_guest "$1" || exit
    done
)

# guests_of SUITE [GUEST...]: prints these guests, or else the default ones of the suite.
guests_of() {
    if [ $# -gt 1 ]; then
        shift
        echo "$@"
    elif [ "$1" = bookworm ]; then
        echo cron inside units upgrade
    else
        echo "$all" | grep -Evx 'bench.*|compose|kubernetes'
    fi
}

all=$(grep -l '^# needs:' tests/guests/*.sh | sed 's|^tests/guests/||; s|\.sh$||')
for guest; do
    if ! echo "$all" | grep -qFx -- "$guest"; then
        echo "vm-test: there is no guest $guest, only: $(echo "$all" | xargs)" >&2
        exit 2
    fi
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
mkdir "$work/test"
cp tests/guests/*.sh tests/testdata/witness.sh README.md docs/*.md "$work/test"
for suite in $suites; do
    for guest in $(guests_of "$suite" "$@"); do
        prepare "$guest"
    done
done

status=0
for suite in $suites; do
    for guest in $(guests_of "$suite" "$@"); do
        echo "vm-test: $guest on $suite"
        began=$(date +%s)
        result=passed
        if ! run "$guest" "$suite"; then
            result=FAILED
            status=1
        fi
        printf '%5d s  %s  %s on %s\n' "$(($(date +%s) - began))" "$result" "$guest" "$suite" |
            tee -a "$work/results"
    done
done
echo
cat "$work/results"
exit "$status"
