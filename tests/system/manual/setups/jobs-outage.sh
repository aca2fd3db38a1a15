# shellcheck shell=bash
# One host that is off when its nightly backup is due, and comes back at 09:00.

start() {
    program /usr/local/bin/backup 'echo "42 files saved"'
    alone db1
    bellwether add backup '0 3 * * *' -- /usr/local/bin/backup
    stop db1
    set_clock '2030-01-09 09:00'
    resume db1
    until_prints succeeded bellwether runs backup
}
