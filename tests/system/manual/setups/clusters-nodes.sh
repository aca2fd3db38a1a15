# shellcheck shell=bash
# Three servers and a worker. One of the servers then crashes.

start() {
    leader n1
    server n2
    server n3
    keep_leader </dev/null >/dev/null 2>&1 &
}

# On a busy machine, another server may be elected. The page shows n1.
keep_leader() {
    trap '' HUP
    while sleep 1; do
        bellwether voters | grep -q '^n1 .* leader' || bellwether voters transfer n1 || true
    done
}

add_worker() {
    worker n4
}

crash_n3() {
    crash n3
    until_prints 'n3 does not respond' bellwether api /ready
}
