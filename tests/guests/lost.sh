#!/bin/bash
# A host loses its data directory, and comes back from the backup that nobody has asked for. Runs in
# the machine of machine.sh, whose argument is the number of reboots so far. The directory has
# new.deb.
# needs: MACHINE_PACKAGES=cron
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
etc=/etc/bellwether
backups=/var/backups/bellwether
inbox=/var/tmp/inbox/messages

count_backups() { find $backups -name '*.backup' | wc -l; }
has_backups() { test "$(count_backups)" = "$1"; }
is_idle() { test "$(property bellwether-backup ActiveState)" != activating; }
received() { grep -s -- "$1" $inbox; }
is_calm() { test -z "$(standing | tee /dev/stderr)"; }
decisions() { bellwether api '/v1/jobs?fields=name,disabled,disabled_reason,silence'; }
lines() { wc -l 2>/dev/null <"/var/tmp/$1" || echo 0; }
has_more() { test "$(lines "$1")" -gt "$2"; }
is_ready() { until_true 60 "the agent is ready" bellwether status --quiet; }

# night JOBS: the timer elapses, and takes a backup of so many jobs.
night() {
    local day
    day=$(date -d tomorrow +%F)
    date -s "$day 04:09:55" >/dev/null
    until_true 150 "a backup in the night" compgen -G "$backups/$day*-$1-jobs.backup"
    until_true 30 "its end" is_idle
}

install_package() {
    check "install" dpkg -i new.deb
    is_ready
    check "the timer runs" systemctl is-active bellwether-backup.timer
}

prepare() {
    step "a host with a moved line, a moved timer, and a disabled job of a file"
    install_package
    install -d -m 1777 /var/tmp/inbox
    printf '#!/bin/sh\n{ cat; echo; } >>%s\n' $inbox >/usr/local/bin/receive
    chmod 755 /usr/local/bin/receive
    echo 'notify-command = /usr/local/bin/receive' >>$etc/bellwether.conf
    printf '%s\n' 'users = root' 'units = sweep.service' >>$etc/launcher.conf
    printf '%s\n' '[Service]' Type=oneshot ExecStart=true >/etc/systemd/system/sweep.service
    printf '%s\n' '[Timer]' OnCalendar=yearly >/etc/systemd/system/sweep.timer
    printf '%s\n' '[purge]' 'schedule = */10 * * * * *' 'shell = true' \
        'command = echo >> /var/tmp/purge' >$etc/jobs.d/purge.conf
    check "reload" systemctl daemon-reload
    check "reload" systemctl reload bellwether-launcher bellwether
    check "a job for the unit" bellwether api /v1/jobs \
        -d '{"name": "sweep", "schedule": "@yearly", "unit": "sweep.service"}'
    echo '* * * * * echo >> /var/tmp/moved' | crontab -
    check "migrate" bellwether migrate cron --all --yes
    check "disable" bellwether job disable purge.machine --reason audit
    # The clock of this test jumps over whole days, which the line misses.
    check "silence" bellwether silence --set crontab.root.machine --for 240h
    decisions >/root/decisions

    step "two nights pass without a message"
    night 3
    night 3
    check "their modes" test "$(stat -c '%a %U' $backups/*-3-jobs.backup | xargs)" = '600 root 600 root'
    journalctl -q -u bellwether-backup -t bellwether >/root/said
    check "the log names them" grep 'jobs are in' /root/said
    check "logcheck hides that" fails grep -Evf /etc/logcheck/ignore.d.server/bellwether /root/said
    sleep 150
    check "nothing stands" is_calm
    check "nobody is told" test ! -s $inbox

    step "the data directory is lost"
    check "stop" systemctl stop bellwether bellwether-launcher
    rm -rf /var/lib/bellwether
    systemctl reboot
    sleep 100
}

come_back() {
    is_ready
    step "the empty start is reported"
    stands 10 backup_unrestored "sudo bellwether restore $backups/"
    stands 180 job_missing 'a line that was moved from cron runs nowhere'
    stands 10 job_missing 'neither a job nor a timer starts sweep.service'
    until_true 150 "an alert about the backup" received 'its backup is not restored'
    until_true 150 "an alert about the line" received 'runs nowhere'

    step "both backups survive the next nights"
    # The reboot has set the clock back by two days.
    night 1
    night 1
    night 1
    check "the old ones" test "$(find $backups -name '*-3-jobs.backup' | wc -l)" = 2

    step "after the printed command, all is as before"
    command=$(standing | sed -n 's/.*run "\(sudo bellwether restore [^"]*\)".*/\1/p')
    check "the command" sh -ec "$command"
    cat /run/out
    check "the decisions" diff /root/decisions <(decisions)
    until_true 30 "nothing stands" is_calm
    sleep 5
    local purged
    purged=$(lines purge)
    until_true 90 "the line runs again" has_more moved "$(lines moved)"
    until_true 150 "the all-clear" received problem_recovery
    check "the disabled job stays off" fails has_more purge "$purged"
}

fail_on_a_full_disk() {
    step "a backup that fails is reported, until one succeeds"
    local before
    before=$(count_backups)
    mount -t tmpfs -o size=4k full $backups
    head -c 4096 /dev/zero >$backups/filler
    check "it fails" fails systemctl start bellwether-backup
    check "the journal says why" prints 'No space left' journalctl -u bellwether-backup
    check "it leaves nothing behind" test "$(ls -A $backups)" = filler
    stands 70 backup_failed 'the last daily backup has failed'
    until_true 150 "its alert" received 'the last daily backup has failed'
    umount $backups
    check "the remedy" systemctl start bellwether-backup
    check "a new backup" has_backups $((before + 1))
    is_mended 70 backup_failed 'the last daily backup has failed'
}

# join_another_cluster UNIT [OPTION]: that unit runs its only server.
join_another_cluster() {
    systemd-run --unit "$1" bellwether agent --config /dev/null --data-dir "/root/$1" --node-name other \
        --http-addr 127.0.0.1:8081 --bind-addr 127.0.0.2:8946 --encrypt-file /root/key
    until_true 30 "another cluster" bellwether status --quiet --addr "/root/$1/api.sock"
    check "join" bellwether cluster join 127.0.0.2 --reset --bind-addr 127.0.0.1 --key-file /root/key "${@:2}"
}

leave_on_purpose() {
    step "a purge leaves the backups, and the next installation is quiet"
    local before
    before=$(count_backups)
    check "undo" bellwether migrate cron --all --undo --yes
    check "purge" dpkg -P bellwether
    check "the timer has stopped" fails systemctl is-active bellwether-backup.timer
    check "the backups stay" has_backups "$before"
    install_package
    sleep 5
    check "nothing stands" is_calm

    step "join --reset is quiet too, and a worker takes no backup"
    check "a backup" systemctl start bellwether-backup
    before=$(count_backups)
    (umask 077 && bellwether keygen >/root/key)
    join_another_cluster servers
    is_ready
    sleep 5
    check "nothing stands" fails has_kind backup_unrestored
    check "stop" systemctl stop servers
    join_another_cluster workers --worker
    check "the service" systemctl start bellwether-backup
    check "no backup" has_backups "$before"
    check "no failure" test ! -e /var/lib/bellwether/backup-failed
}

if (($1 == 0)); then
    prepare
    exit
fi
come_back
fail_on_a_full_disk
leave_on_purpose
step "passed"
