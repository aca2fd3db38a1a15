#!/bin/sh
# Usage: hide.sh DIR COMMAND...
#
# Runs the command as the same user, in a mount namespace in which the directory is empty.
set -eu

dir=$1
shift
as_root='' as_user=''
if [ "$(id -u)" -ne 0 ]; then
    as_root=--map-root-user
    as_user="unshare --map-user=$(id -u) --map-group=$(id -g)"
fi
script="mount -t tmpfs -o mode=755,ro hidden \"\$0\" && exec $as_user \"\$@\""
# In a user namespace, all other users look like nobody, so the agent would not trust that user.
if [ "$(id -u)" -eq 65534 ] || ! unshare $as_root --mount sh -c "$script" "$dir" true; then
    echo "The tests would use $dir of the installed bellwether, and cannot hide it." >&2
    echo "Run them as root, in a container, or on a host without the package." >&2
    exit 1
fi
exec unshare $as_root --mount sh -c "$script" "$dir" "$@"
