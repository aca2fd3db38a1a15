#!/bin/sh
# For root, after `make test`: runs the tests that depend on the user a second time, as an ordinary
# user under nice, with user namespaces and without. It builds nothing.
#
# All changes are in a mount namespace, and go with it. There, the user has an account, and owns a
# copy of the checkout and of the programs, at the paths that are built into these.
set -eu
cd "$(dirname "$0")/.."
. tests/runner.sh

# What starts processes can depend on the user without asking tests/needs. So can the browser.
WITH_NAMESPACES='bellwether_launcher bellwether_sys bellwether_agent system/processes::'
WITHOUT_NAMESPACES='system/browser::local::the_printed_address'

if [ "$(id -u)" -ne 0 ] || [ ! -s "$record/messages" ]; then
    echo "Run this as root, after make test." >&2
    exit 1
fi
hide_package
if [ "${UNSHARED_PID:-}" != $$ ]; then
    exec env UNSHARED_PID=$$ unshare --mount --propagation private sh tests/as-user.sh
fi

# TMPDIR may be closed to the user.
work=$(mktemp -d -p /tmp)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
chmod 755 "$work"

name=bellwether-test
id=60000
while getent passwd $id >/dev/null || getent group $id >/dev/null; do
    id=$((id + 1))
done
as_user="setpriv --reuid $id --regid $id --clear-groups --reset-env"

# Root gets another home, which is closed even if the checkout is below the real one.
install -d -m 700 "$work/root"
install -d -m 700 -o $id -g $id "$work/home"
awk -F : -v OFS=: -v home="$work/root" '$3 == 0 { $6 = home } { print }' /etc/passwd >"$work/passwd"
echo "$name:x:$id:$id::$work/home:/bin/sh" >>"$work/passwd"
echo "$name:x:$id:" | cat /etc/group - >"$work/group"
mount --bind "$work/passwd" /etc/passwd
mount --bind "$work/group" /etc/group

# cover DIR: puts an empty directory there that the user can reach. That takes an empty file system
# over the first directory on the way that is closed, or else over DIR.
cover() {
    top=$1
    until $as_user test -x "$(dirname "$top")"; do
        top=$(dirname "$top")
    done
    # If it is missing, it is below the file system of an earlier call.
    [ ! -d "$top" ] || mount -t tmpfs -o mode=711 copy "$top"
    mkdir -p "$1"
}

tar -c -f "$work/checkout.tar" --anchored --exclude ./.git --exclude './target/*' \
    --exclude "./$(realpath --relative-to . "$target")" .
{
    values executable <"$record/messages"
    find "$record" "$target/tmp/axe.min.js" -maxdepth 0
} | xargs -d '\n' realpath --relative-to "$target" | tar -c -f "$work/target.tar" -C "$target" -T -
checkout=$(pwd -P)
cover "$checkout"
cover "$target"
tar -x -f "$work/checkout.tar" -C "$checkout"
tar -x -f "$work/target.tar" -C "$target"
chown -R $id:$id "$checkout" "$target"
cd "$checkout"

if $as_user sh -c 'cd ~root' 2>/dev/null; then
    echo "The home of root is open to the user." >&2
    exit 1
fi

# Linux allows no new user namespace in a chroot. This one has the same files as the host.
without_namespaces() {
    # shellcheck disable=SC2016 # that shell expands them
    unshare --mount sh -c 'mount --rbind / /tmp && exec chroot /tmp env -C "$0" "$@"' "$PWD" "$@"
}

root_only='root|root with all privileges'
status=0
# shellcheck disable=SC2086 # lists of words
{
    echo "As an ordinary user, with user namespaces. Tests that need root are ignored."
    $as_user env CARGO_TARGET_DIR="$target" nice -n 3 \
        sh tests/second-run.sh "$root_only" $WITH_NAMESPACES || status=1

    printf '\n%s\n' "Without user namespaces. Tests that need them are ignored too."
    if without_namespaces $as_user unshare --user true 2>/dev/null; then
        echo "The user can still make a user namespace." >&2
        exit 1
    fi
    without_namespaces $as_user env CARGO_TARGET_DIR="$target" nice -n 3 \
        sh tests/second-run.sh "$root_only|(mount|user) namespaces" $WITHOUT_NAMESPACES || status=1
}
exit $status
