# shellcheck shell=bash
# One host with two jobs, of which the backup later fails.

start() {
    program /usr/local/bin/backup 'exit 1'
    alone db1
    bellwether add backup '0 3 * * *' -- /usr/local/bin/backup
    bellwether add report '0 4 * * *' -- true
}

fail() {
    bellwether run backup
    until_prints failing bellwether status
}
