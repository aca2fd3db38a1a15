# shellcheck shell=bash
# A backup that fails, with a command that keeps the notification, and later a webhook that is down.

start() {
    program /usr/local/bin/keep 'cat >/tmp/new && mv /tmp/new /tmp/notification'
    echo 'notify-command = /usr/local/bin/keep' >/etc/bellwether/bellwether.conf
    program /usr/local/bin/backup 'echo "No space left on device" >&2; exit 1'
    alone db1
    bellwether add backup '0 3 * * *' -- /usr/local/bin/backup
    bellwether run backup
    until_prints '"failure"' notification
}

notification() {
    jq --monochrome-output . /tmp/notification
}

name_a_dead_webhook() {
    stop db1
    echo 'notify-webhook = http://127.0.0.1:9000/hook' >/etc/bellwether/bellwether.conf
    resume db1
}
