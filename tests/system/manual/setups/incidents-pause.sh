# shellcheck shell=bash
# A pause during which a nightly backup becomes due.

start() {
    alone db1
    bellwether add backup '0 3 * * *' -- true
    bellwether pause 'database upgrade'
    set_clock '2030-01-09 04:00:00'
}
