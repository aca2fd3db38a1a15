# shellcheck shell=bash
# A backup that fails and then recovers, with mail to ops@example.org.

start() {
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    program /usr/local/bin/backup \
        'echo "cannot write to /mnt/backup: No space left on device" >&2; exit 1'
    alone db1
    bellwether add backup '0 3 * * *' -- /usr/local/bin/backup
}

fail() {
    bellwether run backup
    until_prints 'notices_total{result="delivered"} 1' bellwether api /metrics
}

recover() {
    stop db1
    set_clock 2030-01-08T09:20:30
    resume db1
    program /usr/local/bin/backup 'echo "wrote /mnt/backup/db.dump"'
    bellwether run backup
    until_prints 'Subject: [recovered]' last_mail
}

last_mail() {
    perl -0777 -ne 'print +(split /^(?=To: )/m)[-1]' /var/mail/root
}
