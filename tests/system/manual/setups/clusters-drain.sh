# shellcheck shell=bash
# A server, and a worker that can be drained.

start() {
    leader n1
    worker db1
    until_prints 2 sh -c 'bellwether nodes | grep -c alive'
}
