#!/bin/bash
# The package mails through Debian's postfix with its default settings, which offer TLS with a
# self-signed certificate. Runs in the machine of machine.sh. The directory has new.deb.
# needs: MACHINE_PACKAGES=postfix,ssl-cert,jq
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
name=cron1.example.org
file=/etc/bellwether/bellwether.conf

# configure LINE...
configure() {
    printf '%s\n' "$@" | cat /root/bellwether.conf - >$file
    check "restart" systemctl restart bellwether
    until_true 30 "the agent is ready" bellwether status --quiet
    : >/var/mail/ann
}

# fails_for JOB KEYS: a new job fails.
fails_for() {
    job "$1" "\"schedule\": \"@manually\", \"command\": \"printf 'no space\\\\n.\\\\nleft'; false\", $2"
    check "start $1" bellwether api POST "/v1/jobs/$1/run"
}

logs() { journalctl -b --no-pager -u bellwether | grep -F -- "$1"; }
has_mail() { grep -- "$1" /var/mail/ann; }

# Before Debian 13, postfix.service only stands for an instance.
postfix=postfix
[ "$(property postfix Type)" != oneshot ] || postfix=postfix@-

# The image was made on a host with another name.
hostname $name
echo "192.0.2.1 $name" >>/etc/hosts
ip address add 192.0.2.1/32 dev lo
postconf myhostname=$name mydestination="$name, localhost"
make-ssl-cert generate-default-snakeoil --force-overwrite
# A host trusts its own certificate through these links. Another host would not.
find /etc/ssl/certs -type l -delete
# The image has no authorities. This one has not signed the certificate of postfix.
check "an authority" openssl req -x509 -newkey ed25519 -nodes -subj /CN=other -keyout /root/key \
    -out /etc/ssl/certs/ca-certificates.crt
check "postfix starts" systemctl restart "$postfix"
useradd ann
install -o ann -g mail -m 600 /dev/null /var/mail/ann
check "the package installs" dpkg -i new.deb
cp $file /root/bellwether.conf

step "a rejected address harms no other, and the log names it"
configure 'mail-host = 127.0.0.1' "mail-from = \"Cron, Jörg\" <cron@$name>"
fails_for relay "\"owner_email\": \"gone@$name, Ann <ann@$name>\""
until_true 30 "Ann has the mail" has_mail '^  left'
check "over TLS" has_mail ' with ESMTPS '
check "the greeting has the whole name" has_mail "^Received: from $name "
check "the sender has a name" has_mail "^From: =?UTF-8?B?Q3JvbiwgSsO2cmc=?= <cron@$name>"
until_true 10 "the log names the address" logs "gone@$name: 550 5.1.1"
check "it is not repeated" fails logs 'notification failed'
check "Ann has one mail" test "$(has_mail '^Subject: ' | wc -l)" = 1
check "the test fails" fails bellwether job notify-test relay

step "an address that is deferred gets the mail later"
check "one address per mail" postconf smtpd_recipient_limit=1
check "postfix starts" systemctl restart "$postfix"
: >/var/mail/ann
fails_for deferred "\"owner_email\": \"root@$name, ann@$name\""
until_true 30 "Ann has the mail" has_mail '^Subject: .* deferred'
until_true 10 "the log names the address" logs "ann@$name: 452 "
postconf -X smtpd_recipient_limit
check "postfix starts" systemctl restart "$postfix"

step "without a password, the certificate of another host is not verified"
configure "mail-host = $name"
fails_for remote "\"owner_email\": \"ann@$name\""
until_true 30 "Ann has the mail" has_mail ' with ESMTPS '

step "a password goes only to a host with a trusted certificate"
login=("mail-host = $name" 'mail-username = cron' 'mail-password = secret')
configure "${login[@]}"
check "the reason" prints 'certificate; mail-ca-file can name' bellwether job notify-test remote
configure "${login[@]}" 'mail-ca-file = /etc/ssl/certs/ssl-cert-snakeoil.pem'
check "the test succeeds" bellwether job notify-test remote
until_true 30 "Ann has the mail" has_mail '^Subject: \[test\] remote'

step "a named CA is the only one, even if the system trusts the server"
openssl rehash /etc/ssl/certs 2>/dev/null
configure "${login[@]}"
check "the system trusts it" bellwether job notify-test remote
configure "${login[@]}" 'mail-ca-file = /etc/ssl/certs/ca-certificates.crt'
check "the other CA does not" prints 'exit code 60' bellwether job notify-test remote

step "sendmail takes the mail"
configure "mail-from = Cron <cron@$name>"
fails_for local '"notify": {"mail": "gone, ann"}'
until_true 30 "Ann has the mail" has_mail '^  left'
check "the envelope has the sender" has_mail "^Return-Path: <cron@$name>"

step "the script names a rejected address"
configure 'http-addr = 127.0.0.1:8080'
printf '%s\n' 'url = "smtp://127.0.0.1"' insecure "mail-from = \"cron@$name\"" \
    "mail-rcpt = \"lost@$name\"" "mail-rcpt = \"ann@$name\"" >/etc/mail-options
fails_for script '"notify": {"command": "/usr/share/bellwether/notify/mail /etc/mail-options"}'
until_true 30 "Ann has the mail" has_mail '^Subject: '
until_true 10 "the log names the address" logs "lost@$name: 550 5.1.1"

step "the user of jobs can run the HTTP client"
job request '"schedule": "@manually", "executor": "http", "executor_config":
    {"url": "http://127.0.0.1:8080/health", "body": "x", "expectBody": "{\"status\""}'
check "the request succeeds" bellwether run request -f
