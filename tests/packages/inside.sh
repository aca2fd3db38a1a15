#!/bin/sh
# The part of run.sh that runs in a bare Debian without a running systemd. The directory /test has
# the packages new.deb and old.deb, which is version 0.0.1.
set -eu
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
conf=/etc/bellwether/bellwether.conf
wanted=/etc/systemd/system/multi-user.target.wants/bellwether.service
new=$(dpkg-deb -f /test/new.deb Version)

step() { echo "package-test: $*" >&2; }

# check WHAT COMMAND...: fails with WHAT and what the command has printed, unless it succeeds.
check() {
    what=$1
    shift
    if ! "$@" >/test/log 2>&1; then
        cat /test/log >&2
        echo "package-test: FAILED: $what: $*" >&2
        exit 1
    fi
}

# Every file that a package could leave behind. Other tools keep copies, logs and caches.
files() {
    find / -xdev \( -path /test -o -path /proc -o -path /run -o -path /var/lib/dpkg \
        -o -path /var/log -o -path /var/cache \) -prune -o ! -path '/etc/*-' ! -path /etc/.pwd.lock -print | sort
}

# install NAME VERSION: installs that package, and looks at the system.
install() {
    check "install $1" dpkg -i "/test/$1.deb"
    check "the version" test "$(dpkg-query -W -f '${Status} ${Version}' bellwether)" = \
        "install ok installed $2"
    check "the program" bellwether version
    check "the rights of the settings" test "$(stat -c '%U:%G %a' $conf)" = "root:bellwether 640"
}

# No file of the package has changed.
unchanged() {
    check "dpkg -V" test -z "$(dpkg -V bellwether)"
}

files >/test/before
step "install"
install new "$new"
unchanged
check "the unit is enabled" test -L $wanted
check "the agent may do little" systemd-analyze security --offline=true --threshold=20 \
    /usr/lib/systemd/system/bellwether.service
check "the settings are valid" setpriv --reuid bellwether --regid bellwether --clear-groups \
    bellwether check-config
check "the man pages" man -w bellwether bellwether.conf bellwether-job bellwether-schedule \
    bellwether-next
check "the completion" bash -c \
    '. /usr/share/bash-completion/completions/bellwether && complete -p bellwether'

step "install again"
install new "$new"
unchanged

step "remove, and install again: settings and data are kept"
echo "log-level = debug" >>$conf
mkdir -p /var/lib/bellwether
touch /var/lib/bellwether/test
check "remove" dpkg -r bellwether
check "the program is gone" test ! -e /usr/bin/bellwether -a ! -e /usr/bin/bellwether-launcher
check "the data is kept" test -e /var/lib/bellwether/test
install new "$new"
check "the settings are kept" grep debug $conf
check "the unit is enabled" test -L $wanted
unchanged

step "downgrade and upgrade: settings are kept, and a disabled unit stays disabled"
install old 0.0.1-1
check "disable" systemctl disable bellwether.service
install new "$new"
check "the settings are kept" grep debug $conf
check "the unit is disabled" test ! -e $wanted
unchanged

step "absent settings are created, but a link to absent ones stays"
ln -sf /mnt/settings $conf
check "install" dpkg -i /test/new.deb
check "the link" test -L $conf -a ! -e $conf
rm $conf
install new "$new"
check "the settings" cmp $conf /usr/share/bellwether/bellwether.conf

step "settings that are there before the first installation are kept"
check "purge" dpkg -P bellwether
mkdir /etc/bellwether
(umask 077 && echo "log-level = debug" >$conf)
install new "$new"
check "the settings" test "$(cat $conf)" = "log-level = debug"

step "purge: only the users are left"
check "purge" dpkg -P bellwether
check "the users" getent passwd bellwether bellwether-job
files >/test/after
check "nothing else has changed" diff /test/before /test/after
