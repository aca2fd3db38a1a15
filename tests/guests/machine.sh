#!/bin/bash
# Runs a script in a Debian that has really booted, with systemd as process 1:
#
#   machine.sh FOLDER SCRIPT
#
# The machine is Debian's kernel as an ordinary process (User-mode Linux), so it needs neither KVM
# nor a systemd on this host. FOLDER is copied to /root/test there, and SCRIPT runs in it as root
# with the number of reboots as its argument: when it reboots the machine, it runs again with the
# next number, on the same disk. The exit code is that of the last run.
#
# Needs root, and the packages mmdebstrap, user-mode-linux and e2fsprogs. The image with Debian is
# kept in MACHINE_CACHE. MACHINE_PACKAGES may add packages to it, separated by commas.
# MACHINE_MEMORY is 768M by default. MACHINE_DISK may give the size of an empty disk, /dev/ubdb.
# MACHINE_SHARE may name a directory with large files, which appears as /run/host/share.
#
# With MACHINE_NUMBER, the machine has the host name nNUMBER and an eth0 that leads to the other
# machines in the network namespace of this script. The user admin can log in to each with ssh(1).
set -euo pipefail

cache=${MACHINE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/bellwether}
suite=${MACHINE_SUITE:-bookworm}
limit_s=${MACHINE_LIMIT:-2400}
packages=systemd-sysv,dbus,libpam-systemd,tzdata,curl,man-db,iproute2,openssh-server,sudo
packages+=${MACHINE_PACKAGES:+,$MACHINE_PACKAGES}

# What process 1 starts at the end of each boot. The console ttyS0 leads to this host.
write_service() {
    cat >"$1/sbin/run-test" <<'SCRIPT'
#!/bin/bash
mkdir -p /run/host
mount -t hostfs none /run/host
[ -e /root/test ] || cp -r /run/host/files /root/test
boots=$(cat /root/boots 2>/dev/null || echo 0)
echo $((boots + 1)) >/root/boots
sync
systemctl is-system-running --wait >/dev/null
export HOME=/root LANG=C.UTF-8
cd /root/test
"./$(cat /run/host/script)" "$boots" </dev/null >>/run/host/output 2>&1
code=$?
[ "$(systemctl is-system-running)" = stopping ] && exit
echo "$code" >/run/host/code
sync
systemctl poweroff --force --force
SCRIPT
    chmod 755 "$1/sbin/run-test"
    printf '%s\n' '[Unit]' After=multi-user.target '[Service]' ExecStart=/sbin/run-test \
        >"$1/etc/systemd/system/run-test.service"
    ln -s ../run-test.service "$1/etc/systemd/system/multi-user.target.wants/"
}

make_image() {
    local root=$work/root unit
    echo "machine.sh: making $image, once" >&2
    mmdebstrap --quiet --variant=apt --include="$packages" "$suite" "$root" >&2
    write_service "$root"
    for unit in getty@.service apt-daily{,-upgrade}.timer systemd-modules-load.service; do
        ln -sf /dev/null "$root/etc/systemd/system/$unit"
    done
    # The kernel has a watchdog that wants a program of this host.
    printf '[Manager]\nRebootWatchdogSec=0\n' >>"$root/etc/systemd/system.conf"
    rm -f "$root/etc/hostname"
    chroot "$root" sh -ec 'useradd -m -s /bin/bash admin
        echo "admin ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/admin
        su admin -c "mkdir -m 700 ~/.ssh && cd ~/.ssh && ssh-keygen -q -t ed25519 -N \"\" -f id_ed25519 &&
            cp id_ed25519.pub authorized_keys &&
            printf \"StrictHostKeyChecking no\nLogLevel error\n\" >config"'
    echo '127.0.0.1 localhost machine' >"$root/etc/hosts"
    mke2fs -q -t ext4 -d "$root" "$work/image" 4G
    mv "$work/image" "$image"
    rm -rf "$root"
}

[ $# = 2 ] || { echo "usage: machine.sh FOLDER SCRIPT" >&2; exit 2; }
mkdir -p "$cache"
work=$(mktemp -d "${MACHINE_WORK:-$cache}/run-XXXXXX")
trap 'rm -rf "$work"' EXIT
made_by=$(declare -f write_service make_image | cat - <(echo "$packages") | md5sum)
image=$cache/$suite-${made_by:0:8}.ext4
exec 9>"$cache/lock"
flock 9
[ -e "$image" ] || make_image
exec 9>&-

mkdir "$work/host"
cp -r "$1" "$work/host/files"
[ -z "${MACHINE_SHARE:-}" ] || cp -rL "$MACHINE_SHARE" "$work/host/share"
echo "$2" >"$work/host/script"
touch "$work/host/output"
tail -f "$work/host/output" & tail=$!
host=(systemd.hostname=machine)
if [ -n "${MACHINE_NUMBER:-}" ]; then
    host=("systemd.hostname=n$MACHINE_NUMBER" "eth0=mcast,02:00:00:00:00:0$MACHINE_NUMBER" net.ifnames=0)
fi
if [ -n "${MACHINE_DISK:-}" ]; then
    truncate -s "$MACHINE_DISK" "$work/second"
    host+=("ubd1=$work/second")
fi

# Runs the kernel in a PID namespace of its own, so that nothing of the machine outlives this
# script. A shell is process 1 there: a kernel in that place cannot abort, and spins instead.
run_kernel() {
    timeout -k 1 "$limit_s" unshare --pid --fork --kill-child sh -c 'linux.uml "$@"; exit' sh \
        "mem=${MACHINE_MEMORY:-768M}" uml_dir="$work" ubd0="$work/disk,$image" root=/dev/ubda rw \
        hostfs="$work/host" con=null con0=null,fd:2 ssl=null quiet selinux=0 "${host[@]}" \
        </dev/null >"$work/log" 2>&1 &
    local machine=$!
    # A kernel with a network can hang after it has halted.
    while kill -0 "$machine" 2>/dev/null && [ ! -s "$work/host/code" ]; do sleep 0.5; done
    kill "$machine" 2>/dev/null || :
    wait "$machine" 2>/dev/null || :
}

# Whether the guest had shut down for a reboot, and the kernel aborted while it restarted itself.
has_failed_to_restart() {
    [[ $(tail -n 2 "$work/log") = 'reboot: Restarting system'*Aborted* ]]
}

run_kernel
while has_failed_to_restart; do
    echo "machine.sh: the kernel has failed to restart itself, and is started again" >&2
    run_kernel
done
sleep 0.2
kill "$tail"
if [ ! -s "$work/host/code" ]; then
    tail -n 40 "$work/log" >&2
    echo "machine.sh: the machine ended before the script did" >&2
    exit 1
fi
exit "$(cat "$work/host/code")"
