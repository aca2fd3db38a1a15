#!/bin/bash
# Runs the same crontabs under Debian's cron and after `bellwether migrate cron`, in the machine of
# machine.sh. The directory has cron.md and new.deb.
# needs: MACHINE_PACKAGES=cron
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
seen=/var/tmp/seen
lines='args input root system tick'

# follow FILE HEADING: executes the shell commands in that section.
follow() {
    step "$2"
    # shellcheck disable=SC2016 # the backquotes are those of Markdown
    sed -n "/^## $2\$/,/^## /p" "$1" | sed -n '/^```sh$/,/^```$/{/^```/!p}' >/tmp/commands
    check "the section has commands" grep 'migrate cron' /tmp/commands
    sh -ex /tmp/commands 2>&1 | tee /tmp/last || fail "$2"
}

prepare() {
    useradd -m -G games alice
    install -d -m 1777 $seen
    # Notes who has started it for which minute, and all that it has inherited.
    cat >/usr/local/bin/witness <<'SCRIPT'
#!/bin/sh
by=${BELLWETHER_JOB_NAME:+job}
date -u -d "${BELLWETHER_SCHEDULED_FOR:-now}" +%H:%M >>"/var/tmp/seen/$1.minutes"
{
    id; pwd; umask; printf '[%s]\n' "$@"; od -c
    env | grep -v -e ^BELLWETHER_ -e ^ENV_JOB_NAME= -e ^USER= -e ^TZ= | sort
} >"/var/tmp/seen/$1.${by:-cron}"
SCRIPT
    # Takes the place of a mail server.
    printf '#!/bin/sh\n{ echo "to $*"; cat; } >/var/tmp/seen/mail.$$\n' >/usr/sbin/sendmail
    chmod 755 /usr/local/bin/witness /usr/sbin/sendmail
    echo 'JAVA_HOME=/opt/java' >>/etc/environment
    echo 'LANG=C.UTF-8' >/etc/default/locale
    crontab -u alice - <<'TABLE'
GREETING = "hello world"
* * * * * /usr/local/bin/witness args 'a\\b' "$GREETING" 100\% ~
* * * * * /usr/local/bin/witness input%one%two\%
@reboot /usr/local/bin/witness boot
#* * * * * /usr/local/bin/witness off
TABLE
    crontab - <<'TABLE'
SHELL=/bin/bash
MAILTO=ops@example.org
* * * * * /usr/local/bin/witness root {1..2}; echo "printed ${BELLWETHER_JOB_NAME:+by a job}"
TABLE
    printf '%s\n' PATH=/usr/local/bin:/usr/bin HOME=/srv '* * * * * alice witness system' \
        '* * * * * root witness tick' >/etc/cron.d/shop
    echo '* * * * * root /usr/local/bin/witness old' >/etc/cron.d/shop.dpkg-old
    # The crontab of a deleted user.
    echo '* * * * * /usr/local/bin/witness old' | install -m 600 /dev/stdin /var/spool/cron/crontabs/gone
}

crontabs() { crontab -l; crontab -u alice -l; cat /etc/crontab /etc/cron.d/*; stat -c %a /etc/cron.d/*; }
count() { wc -l 2>/dev/null <"$seen/$1.minutes" || echo 0; }
has_run() { for line in $lines; do test "$(count "$line")" -gt "$1" || return; done; }
next_minute() { until_true 150 "each line runs again" has_run "$(count tick)"; sleep 3; }

# Each minute from the first to the last has one run of each line.
once_per_minute() {
    local line first
    first=$(date -u -d "$(head -n 1 $seen/tick.minutes)" +%s)
    for ((minute = 0; minute < $(count tick); minute++)); do
        date -u -d "@$((first + 60 * minute))" +%H:%M
    done >/tmp/minutes
    for line in $lines; do check "$line runs once per minute" diff /tmp/minutes "$seen/$line.minutes"; done
    check "what cron never ran stays inactive" test "$(count off)$(count old)$(count boot)" = 000
}

check "install" dpkg -i new.deb
until_true 60 "the agent is ready" bellwether status -q
until_true 60 "a minute has begun" sh -c 'date +%S | grep -x "[1-3]."'
prepare
crontabs >/tmp/before
next_minute

step "mistakes"
check "a user that the policy lacks" prints 'add it to users' bellwether migrate cron --all
check "a dry run fails, too" fails bellwether migrate cron --all --dry-run
check "not as root" prints 'only root' runuser -u alice -- bellwether migrate cron --all
check "without a role" fails runuser -u alice -- bellwether migrate cron
check "no crontab has changed" diff /tmp/before <(crontabs)
check "no job is left" test -z "$(bellwether jobs -o name)"

follow cron.md 'Move all crontabs of a host'
check "a file of a package stays" grep '/etc/crontab belongs to a package' /tmp/last
check "the originals are saved" cmp <(sed -n '/^PATH=.usr.local.bin:.usr.bin$/,+3p' /tmp/before) \
    /var/backups/bellwether/cron.d.shop.*
check "again" prints 'no line to move' bellwether migrate cron --all
next_minute
for line in $lines; do check "the job does as cron did" diff "$seen/$line.cron" "$seen/$line.job"; done
until_true 90 "the output is mailed" sh -c "grep -l ops@example.org $seen/mail.* | xargs -r cat | grep '^printed by a job'"
once_per_minute

step "the comment of a moved line is edited"
problem() { bellwether api /v1/summary | grep crontab_changed; }
check "so far there is no problem" fails problem
crontab -u alice -l >/tmp/moved
sed 's/witness input/witness other/' /tmp/moved | crontab -u alice -
until_true 300 "it is a standing problem" problem
check "only of that job" test "$(bellwether api /v1/summary | grep -o crontab_changed | wc -l)" = 1
check "status names the remedy" prints 'metadata.crontab' bellwether status
crontab -u alice /tmp/moved
until_true 150 "the problem ends" fails problem

step "a variable of a moved line is changed"
sed 's/hello world/good night/' /tmp/moved | crontab -u alice -
until_true 300 "it is a standing problem" problem
check "the comparison names it" prints 'a variable above' bellwether migrate cron --all --check
checksum=$(grep -o '[0-9a-f]\{16\}$' /run/out | head -n 1)
crontab -u alice -l | sed "s/checksum .*/checksum $checksum/" | crontab -u alice -
check "its remedy" bellwether migrate cron --user alice --check
until_true 150 "the problem ends" fails problem
crontab -u alice /tmp/moved

follow cron.md 'Go back to cron'
check "the crontabs are as before" diff /tmp/before <(crontabs)
check "no job is left" test -z "$(bellwether jobs -o name)"
next_minute
once_per_minute

step "a user's migration is killed after its commit, and repeated in the next minute"
usermod -a -G bellwether alice
install -d /tmp/bin
# shellcheck disable=SC2016 # the script expands them
printf '#!/bin/sh\n/usr/bin/crontab "$@"; [ "$1" = -l ] || kill -9 $PPID\n' >/tmp/bin/crontab
chmod 755 /tmp/bin/crontab
check "it is killed" fails runuser -u alice -- env PATH="/tmp/bin:$PATH" bellwether migrate cron
check "why says so" prints 'repeat it' bellwether why "$(bellwether jobs -o name | head -n 1)"
before=$(count tick)
until_true 90 "cron runs its own lines" sh -c "test \$(wc -l <$seen/tick.minutes) -gt $before"
check "the repetition" prints 'Enabled 2 jobs' runuser -u alice -- bellwether migrate cron
until_true 30 "the jobs catch up" has_run "$before"
next_minute
once_per_minute

step "removing the package gives the lines back, and a new installation runs none twice"
check "remove" dpkg -r bellwether
check "the crontabs are as before" diff /tmp/before <(crontabs)
next_minute
check "install" dpkg -i new.deb
next_minute
once_per_minute
check "the jobs are kept" test -n "$(bellwether jobs -o name)"
step "passed"
