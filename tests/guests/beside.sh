#!/bin/bash
# The same lines in /etc/cron.d, in cron-dir and after a migration, on a host that is off overnight
# and then loses its cron. Runs in the machine of machine.sh, whose argument is the number of reboots
# so far. The directory has new.deb.
# needs: MACHINE_PACKAGES=cron,exim4-daemon-light,logcheck,rsyslog,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock TZ=UTC
etc=/etc/bellwether
seen=/var/tmp/seen

at() { date -d "@$1" '+%-M %-H * * *'; }

# lines WHO [USER]: each line that gets to its work leaves a word in the witness file WHO.
lines() {
    local soon
    soon="$(at "$due") ${2-}"
    cat <<TABLE
MAILFROM=reports@example.org
$soon witness plain $1; echo report of $1
$soon [ -x /nowhere ] && witness guarded $1
$soon test -x /bin/sh && witness admitted $1
$soon ! grep -q root /etc/passwd && witness holiday $1
$soon [ -x /bin/sh ] && [ -x /nowhere ] && witness second $1
$soon [ -x /bin/sh ] && test -d / && witness both $1
$soon expr 4 \\% 2 >/dev/null && witness even $1
$soon expr 5 \\% 2 >/dev/null && witness odd $1
$(at $((due + 4 * 3600))) ${2-} witness stop $1
$(at $((due + 5 * 3600))) ${2-} witness start $1
@reboot ${2-} witness boot $1
TABLE
}

words() { sort "$seen/$1" | xargs; }
has_words() { test "$(words "$1" | tee /dev/stderr)" = "$2"; }
events() { jq -r '.jobs[]? // . | .event' $seen/messages | sort -u | xargs; }
is_ready() { until_true 60 "the agent is ready" bellwether status --quiet; }
compare() { bellwether migrate cron --all --check; }

evening() {
    # The reboot sets the clock again, so the machine seems to have been off for ten hours.
    check "set the clock" date -s '10 hours ago'
    check "restart cron" systemctl restart cron
    useradd -m ann
    echo localhost >/etc/mailname
    check "configure exim" update-exim4.conf
    install -d -m 777 $seen
    install -m 666 /dev/null $seen/messages
    # shellcheck disable=SC2016 # the script expands it
    printf '#!/bin/sh\necho "$1" >>%s/"$2"\n' $seen | install /dev/stdin /usr/bin/witness
    check "install" dpkg -i new.deb
    echo "notify-command = tee -a $seen/messages" >>$etc/bellwether.conf
    echo 'users = ann, logcheck' >>$etc/launcher.conf
    due=$(((EPOCHSECONDS + 150) / 60 * 60))
    lines cron ann >/etc/cron.d/shop
    lines file ann >$etc/cron.d/shop
    lines moved | crontab -u ann -
    check "restart" systemctl restart bellwether
    is_ready
    bellwether migrate cron --user ann 2>&1 | tee /root/migration
    check "all lines but one are moved" grep 'Moved 10 lines' /root/migration
    check "no guard gets a remark" fails grep 'exit code is' /root/migration

    step "a healthy evening has the same effects, no red job, and one message, about @reboot"
    sleep_until $((due + 75))
    for who in cron file moved; do check "the lines of $who" has_words $who 'admitted both odd plain'; done
    stands 10 file_invalid '@reboot runs nowhere'
    check "no job is red" test "$(bellwether api /v1/summary | jq .problem_jobs)" = 0
    check "no alert" test "$(events)" = problem
    check "three reports" test "$(grep -c '^report of' /var/mail/ann)" = 3
    check "exim has their sender" test "$(grep -ci '^Return-path: <reports@example.org>' /var/mail/ann)" -ge 2
    runuser -u logcheck -- logcheck -o -t >/run/report
    check "logcheck reads the log" grep 'bellwether\[' /run/report
    check "it reports no start and no success" \
        fails grep -e 'command started' -e 'run succeeded' -e 'run skipped' /run/report
    check "the false tests are skipped" test "$(bellwether runs --state skipped -o name | wc -l)" = 8
    check "cron's log has the starts" grep 'msg="command started" job=witness-plain.* user=ann' /var/log/cron.log
    check "and no ends" fails grep 'msg="run ' /var/log/cron.log

    step "files that their readers cannot open are named"
    install -m 640 -g bellwether /dev/null $etc/ca.pem
    cp -p $etc/bellwether.conf /root/settings
    printf '%s\n' 'mail-host = localhost' "mail-ca-file = $etc/ca.pem" >>$etc/bellwether.conf
    check "the CA of mail" prints 'no mail can be sent' bellwether check-config
    cp -p /root/settings $etc/bellwether.conf
    echo '# Nothing yet.' | install -m 640 /dev/stdin $etc/jobs.d/private.conf
    check "a job file" prints 'cannot open it' bellwether job check $etc/jobs.d
    rm $etc/jobs.d/private.conf

    step "a failed command behind a guard is a failure"
    printf '%s\n' '# Name: broken' '@yearly ann [ -d / ] && false' >$etc/cron.d/broken
    check "reload" systemctl reload bellwether
    check "it fails" prints 'exited with status 1' bellwether run -f broken.broken.machine
    rm $etc/cron.d/broken
}

if [ "$1" = 0 ]; then
    evening
    systemctl reboot
    sleep 600
fi

step "nothing is caught up after the night, and that is reported"
is_ready
until_true 150 "the misses are reported" prints missed events
sleep 65
check "cron" has_words cron 'admitted boot both odd plain'
check "the migration leaves @reboot to cron" has_words moved 'admitted boot both odd plain'
check "cron-dir" has_words file 'admitted both odd plain'

step "the file of a package is moved against advice, and is not judged when it is passed over"
rm $etc/cron.d/shop
check "reload" systemctl reload bellwether
check "advice" prints 'leave this file to cron' bellwether migrate cron /etc/cron.d/logcheck
check "no line is gone" fails prints 'is gone' bellwether migrate cron --all --dry-run
check "all agree" compare

step "cron is removed"
check "remove" dpkg --force-depends -r cron
stands 180 file_not_read 'cron does not run'
until_true 150 "it is sent" grep 'cron does not run' $seen/messages
check "the system's lines" prints '/etc/crontab, line' compare
check "the line for the boot" prints 'crontab of ann, line' compare
check "there is no error" fails prints 'cannot run crontab' compare
check "the remedy" prints 'install cron' bellwether migrate cron --user ann --undo
check "the jobs stay" bellwether job export witness-plain.ann.machine
step "passed"
