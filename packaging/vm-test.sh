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
cp packaging/vm-*.sh tests/testdata/witness.sh docs/audit.md docs/clusters.md docs/cron.md \
    docs/data.md docs/files.md docs/monitoring.md docs/security.md docs/timers.md docs/tutorial.md \
    "$work/test"

# build_released COMMIT: its package. RELEASED_PROGRAM may name its program, for a single script.
build_released() {
    rm -rf "$work/released"
    mkdir "$work/released"
    git archive "$1" | tar -x -C "$work/released"
    (cd "$work/released" && SOURCE_DATE_EPOCH=$(date +%s) CARGO_TARGET_DIR=target \
        PROGRAM=${RELEASED_PROGRAM:-} sh packaging/build.sh deb >/dev/null)
    cp "$work"/released/target/packages/*.deb "$work/test/released.deb"
}

# run_cluster SCRIPT COUNT: the machines talk by multicast, in a network namespace of their own. They
# end with the first one.
run_cluster() {
    # A missing image cannot be made in that namespace, so boot one machine outside of it first.
    printf '#!/bin/sh\n' >"$work/test/nothing"
    chmod +x "$work/test/nothing"
    bash packaging/vm-machine.sh "$work/test" nothing
    # shellcheck disable=SC2016 # the other shell expands it
    unshare --net --pid --fork --kill-child --mount-proc sh -ec '
        ip link set lo up multicast on
        ip route add 224.0.0.0/4 dev lo
        for number in $(seq 2 "$3"); do
            MACHINE_NUMBER=$number MACHINE_WORK=$1 bash packaging/vm-machine.sh "$1/test" "$2" &
        done
        MACHINE_NUMBER=1 MACHINE_WORK=$1 bash packaging/vm-machine.sh "$1/test" "$2"' sh "$work" "$@"
}

[ $# -gt 0 ] ||
    set -- vm-inside.sh vm-boot.sh vm-upgrade.sh vm-cgroups.sh vm-cluster.sh vm-cron.sh vm-mail.sh \
        vm-login.sh vm-ansible.sh vm-units.sh vm-tutorial.sh vm-small.sh vm-clocks.sh vm-compare.sh \
        vm-full.sh
for script; do
    if [ "$script" = vm-cluster.sh ]; then
        build_released 035225a
        run_cluster "$script" 4
    elif [ "$script" = vm-tutorial.sh ]; then
        run_cluster "$script" 3
    elif [ "$script" = vm-upgrade.sh ]; then
        build_released 24e6d28
        bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-cron.sh ]; then
        MACHINE_PACKAGES=cron bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-compare.sh ]; then
        MACHINE_PACKAGES=cron,jq bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-ansible.sh ]; then
        MACHINE_PACKAGES=ansible-core,cron bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-units.sh ]; then
        MACHINE_PACKAGES=logrotate,jq bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-small.sh ]; then
        build_released 343e8b73
        MACHINE_MEMORY=128M MACHINE_PACKAGES=cron,strace,jq \
            bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-full.sh ]; then
        MACHINE_DISK=2G MACHINE_PACKAGES=xfsprogs,btrfs-progs,jq \
            bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-clocks.sh ]; then
        MACHINE_PACKAGES=jq bash packaging/vm-machine.sh "$work/test" "$script"
    elif [ "$script" = vm-mail.sh ]; then
        MACHINE_PACKAGES=postfix,jq bash packaging/vm-machine.sh "$work/test" "$script"
    else
        bash packaging/vm-machine.sh "$work/test" "$script"
    fi
done
