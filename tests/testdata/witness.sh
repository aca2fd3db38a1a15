#!/bin/sh
# Starts processes that try to outlive their run:
#
#   witness.sh CASE DIRECTORY
#
# All of them share a lock on DIRECTORY/lock, so the lock is free exactly when they are gone. The
# file DIRECTORY/ready appears when they have escaped.
case $1 in
stay | polite | breed | hop) ;;
*) cd "$2" && exec 9>lock && flock -s 9 || exit ;;
esac

case $1 in
group) timeout 1h sh "$0" stay "$2" ;;
session) setsid -w sh "$0" stay "$2" ;;
daemon) (env -i setsid sh "$0" stay "$2" >/dev/null 2>&1 &) && sleep 600 ;;
# pam_limits resets the mark of the run in this way.
# The first of these keeps its variables, the second its output.
unmarked) (prlimit --locks=unlimited setsid sh "$0" stay "$2" >/dev/null 2>&1 &) && sleep 600 ;;
bare) (prlimit --locks=unlimited env -i setsid sh "$0" stay "$2" &) && sleep 600 ;;
stopped) setsid -w sh "$0" polite "$2" stop ;;
handler) (setsid sh "$0" polite "$2" &) && sleep 600 ;;
breeder) setsid -w sh "$0" breed "$2" ;;
hopper) (trap '' TERM && setsid sh "$0" hop "$2" &) && sleep 600 ;;
# su(1) starts a session, and pam_systemd moves it to another cgroup.
login) su - root -c "cat /proc/self/cgroup >'$2/cgroup'; (setsid sh '$0' daemon '$2' &); sleep 600" ;;

stay)
    trap '' TERM
    : >"$2/ready"
    sleep 600
    ;;
# It notes each SIGTERM, and ends in its grace period.
polite)
    trap 'echo TERM >>"$2/signals"; sleep 0.2; echo "done" >>"$2/signals"; exit' TERM
    : >"$2/ready"
    [ -z "$3" ] || kill -STOP $$
    while :; do sleep 0.05; done
    ;;
# It starts daemons until it is killed, and so does each of its children.
breed)
    trap '' TERM
    : >"$2/ready"
    for _ in 1 2; do
        while :; do (setsid sleep 1 &) && sleep 0.01; done &
    done
    wait
    ;;
# It has a new process id every few milliseconds, and ends if its directory is removed.
hop) : >"$2/ready" && { sh "$0" hop "$2" & } ;;
esac
# The shell must not replace itself by its last command.
exit
