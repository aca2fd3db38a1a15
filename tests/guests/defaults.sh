#!/bin/bash
# What a new installation does without any setting, beside Debian's cron and exim. Runs in the
# machine of machine.sh. The directory has new.deb, security.md and jobs.md.
# needs: MACHINE_PACKAGES=cron,exim4-daemon-light
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
etc=/etc/bellwether
# Further messages to a recipient are collected for a minute.
collected_s=70

subjects() { grep -s '^Subject: ' "/var/mail/$1" || :; }
has_mail() { subjects "$1" | grep -- "$2"; }
has_mails() { test "$(subjects "$1" | tee /dev/stderr | wc -l)" = "$2"; }
says_nobody() { prints 'nobody is notified' "$@"; }
reload() { check "reload" systemctl reload bellwether; }
run_fails() { check "a run of $1 fails" prints 'exited with status' bellwether run -f "$1"; }

# failing_job NAME [OPTION...]
failing_job() {
    check "add" bellwether add "$1" @manually "${@:2}" -- 'echo no space >&2; exit 1'
    run_fails "$1"
}

install_package() {
    check "install" dpkg -i new.deb
    cp /run/out /root/installed
    until_true 30 "the agent is ready" bellwether status --quiet
}

# The mail of root goes to admin, as after Debian's installer. The image was made on another host.
useradd -m ann
sed -i '/^root:/d' /etc/aliases
echo 'root: admin' >>/etc/aliases
echo localhost >/etc/mailname
check "configure exim" update-exim4.conf
# Before Debian 13, the administrator must add this module.
grep -q pam_umask /etc/pam.d/common-session-noninteractive ||
    echo 'session optional pam_umask.so' >>/etc/pam.d/common-session-noninteractive
sed -i '/^UMASK/d' /etc/login.defs
echo 'UMASK 077' >>/etc/login.defs

step "without sendmail, the installation and status say that nobody is notified"
mv /usr/sbin/sendmail /root
install_package
check "the installation" says_nobody cat /root/installed
check "add" bellwether add hello '@every 10s' -- echo hello
check "status" says_nobody bellwether status
check "it is no standing problem" test -z "$(standing)"

step "a mail server that is installed later counts"
mv /root/sendmail /usr/sbin
until_true 90 "status notices it" fails says_nobody bellwether status
failing_job early
until_true 30 "root has the mail" has_mail admin early
check "purge" dpkg -P bellwether
rm /var/mail/admin

step "with sendmail, the job of the manual runs as root"
install_package
check "the installation does not warn" fails says_nobody cat /root/installed
check "the commands" sh -ec "$(block security.md 'A job that runs as root')"
check "the archive" tar tzf /root/etc.tgz etc/shadow
check "it is secret" test "$(stat -c %a /root/etc.tgz)" = 600
check "status does not warn" fails says_nobody bellwether status

step "a healthy host mails nothing, and a line has the umask of cron"
check "add names the user" prints bellwether-job bellwether add hello '@every 10s' -- echo hello
echo '* * * * * root touch /srv/by-cron' >/etc/cron.d/healthy
printf '%s\n' '* * * * * root touch /srv/by-job' \
    '* * * * * root flock /run/held flock -n -E 0 /run/held false' >$etc/cron.d/healthy
check "restart" systemctl restart bellwether
sleep $collected_s
until_true 70 "both lines run" test -e /srv/by-cron -a -e /srv/by-job
check "their modes" test "$(stat -c %a /srv/by-cron /srv/by-job | xargs)" = '600 600'
check "all is well" prints 'No job needs attention' bellwether status
check "no mail" has_mails admin 0

step "a failing job and a failing line each alert root once, and notify = none never"
failing_job dump
until_true 30 "root has the mail" has_mail admin dump
run_fails dump
printf '%s\n' '[unheard]' 'schedule = @manually' 'command = false' 'notify = none' \
    >$etc/jobs.d/unheard.conf
printf '%s\n' '# Name: line' '0 0 29 2 * root echo broken; exit 1' >$etc/cron.d/shop
reload
run_fails unheard
run_fails line.shop.machine
until_true $collected_s "root has the output" grep -x broken /var/mail/admin
sleep $collected_s
check "two alerts and the output" has_mails admin 3

step "a reload applies a recipient, who hears of a failure in a pipe"
agent=$(property bellwether MainPID)
sed -i 's/^#notify-mail = .*/notify-mail = ann/' $etc/bellwether.conf
install -d -o bellwether-job /srv/dumps
block jobs.md 'Exit codes' >$etc/jobs.d/archive.conf
reload
check "nothing needs a restart" fails prints restart bellwether status
run_fails archive
check "the empty archive is not used" test -e /srv/dumps/shop.new -a ! -e /srv/dumps/shop.gz
until_true 90 "Ann has the mail" grep 'pg_dump: command not found' /var/mail/ann
check "root has no further one" has_mails admin 3
check "the agent is the same" test "$(property bellwether MainPID)" = "$agent"

step "without a named recipient, root hears that a typo keeps the agent from starting"
sed -i 's/^notify-mail = .*/max-runing = 10/' $etc/bellwether.conf
check "the restart fails" fails systemctl restart bellwether
until_true 60 "root has the mail" has_mail admin 'cannot start'
step "passed"
