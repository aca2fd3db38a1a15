# shellcheck shell=bash
# A nightly backup that succeeds on Wednesday, and finds its disk full on Thursday.

start() {
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    free_space
    alone db1
}

first_night() {
    night 2030-01-09
    until_prints succeeded bellwether runs backup
}

second_night() {
    program /usr/local/bin/backup 'echo "cannot write shop.sql: No space left on device"; exit 1'
    night 2030-01-10
    until_prints failed bellwether runs backup
}

night() {
    stop db1
    set_clock "$1 02:59:52"
    resume db1
}

mail_of_failure() {
    cat /var/mail/root
}

free_space() {
    program /usr/local/bin/backup 'echo "wrote shop.sql"'
}
