#!/bin/sh
# Usage: host.sh DIR PROGRAM
#
# The first process in the namespaces of a stage. It makes DIR the root of a new host that has
# bellwether and the system's programs, prints a line, and lasts until its standard input ends.
set -eu
PATH=/usr/sbin:/usr/bin:/sbin:/bin
here=$(dirname "$0")
source=$here/../../..
root=$1/root
umask 022

mkdir "$root"
mount --bind "$root" "$root"
cd "$root"
mkdir dev etc home mnt old proc root run srv stage tmp usr var
mkdir -p etc/bellwether/jobs.d etc/bellwether/cron.d run/bellwether var/lib var/log var/mail var/tmp
mkdir -p usr/local/bin usr/local/sbin
chmod 1777 tmp var/tmp
for dir in bin sbin lib lib64 usr/bin usr/sbin usr/lib usr/lib64 usr/libexec usr/share etc/alternatives; do
    if [ -L "/$dir" ]; then
        ln -s "$(readlink "/$dir")" "$dir"
    elif [ -d "/$dir" ]; then
        mkdir "$dir"
        mount --rbind "/$dir" "$dir"
    fi
done
mount --rbind /dev dev
mount -t proc proc proc
for suffix in '' -launcher; do
    touch "usr/local/bin/bellwether$suffix"
    mount --bind "$2$suffix" "usr/local/bin/bellwether$suffix"
done

cp -R "$here/steps.sh" "$here/setups" "$source/examples/run.sh" stage
echo 'root:x:0:0::/root:/bin/sh' >etc/passwd
echo 'root:x:0:' >etc/group
echo '127.0.0.1 localhost' >etc/hosts
echo 'hosts: files' >etc/nsswitch.conf
ln -s /usr/share/zoneinfo/UTC etc/localtime
cc -shared -fPIC -o stage/clock.so "$here/clock.c"
echo /stage/clock.so >etc/ld.so.preload
printf '#!/bin/sh\nexec "$@"\n' >usr/local/bin/sudo
printf '#!/bin/sh\ncat >>/var/mail/root\n' >usr/local/sbin/sendmail
chmod +x usr/local/bin/sudo usr/local/sbin/sendmail
ip link set lo up

pivot_root . old
umount -l /old
echo ready
# While this shell waits, it reaps the orphans. When it ends, the kernel kills all other processes.
cat >/dev/null
exit
