# shellcheck shell=bash
# One host with a nightly backup, which succeeds in the first night and hangs in the second.

start() {
    program /usr/local/bin/backup 'echo "42 files saved"'
    alone db1
}

# The agent must be ready before 03:00, or the run counts as a catch-up.
night_of() {
    stop db1
    set_clock "$1 02:59:15"
    resume db1
    set_clock "$1 02:59:59"
}

first_night() {
    night_of 2030-01-09
    until_prints succeeded bellwether runs backup
}

hang() {
    program /usr/local/bin/backup 'exec sleep 600'
    bellwether api PATCH /v1/jobs/backup -d '{"warn_after": "1s"}'
    night_of 2030-01-10
    until_prints 'longer than' bellwether status
}
