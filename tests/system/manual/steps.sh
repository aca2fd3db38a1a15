# shellcheck shell=bash
# What all setups can use. It is read before the setup, on the host of host.sh.

# set_clock TIME: steps the wall clock of all nodes, in UTC. An agent's timer keeps the real clock,
# so it would spin at a time in the past.
set_clock() {
    local offset
    offset=$(readlink /etc/clock-offset || echo 0)
    ln -sfn $((offset + $(date -d "$1" +%s) - $(date +%s))) /etc/clock-offset
}

# until_prints TEXT COMMAND...: waits until the command prints this text, whatever its exit code.
until_prints() {
    local by=$((SECONDS + 30))
    until "${@:2}" >/stage/printed 2>&1 || true; grep -qF -- "$1" /stage/printed; do
        if ((SECONDS > by)); then
            echo "${*:2} has not printed '$1', but:"
            cat /stage/printed
            return 1
        fi
        sleep 0.2
    done
}

# program PATH TEXT: installs a shell script.
program() {
    mkdir -p "$(dirname "$1")"
    printf '#!/bin/sh\n%s\n' "$2" >"$1.new"
    chmod +x "$1.new"
    mv "$1.new" "$1"
}

# alone NAME: starts the agent of this host, with the package's paths and /etc/bellwether/bellwether.conf.
alone() {
    own_agent "$1"
    await_node "$1"
}

# leader NAME [OPTION]...: like `alone`, as the first server of a cluster.
leader() {
    (umask 077 && bellwether keygen >/etc/bellwether/cluster.key)
    own_agent "$@" --bind-addr "$(new_address)" --encrypt-file /etc/bellwether/cluster.key
    await_node "$1"
}

# server NAME [OPTION]...: adds a voting server, whose job files are in /stage/nodes/NAME/jobs.d.
server() {
    worker "$@" --server
    until_prints 'is a voter' sh -c "bellwether voters add $1 && echo it is a voter"
}

# worker NAME [OPTION]...: adds a worker in the same way.
worker() {
    local home=/stage/nodes/$1 address
    address=$(new_address)
    mkdir -p "$home/jobs.d"
    new_node "$1" --data-dir "$home/data" --socket "$home/api.sock" --jobs-dir "$home/jobs.d" \
        --bind-addr "$address" --join 192.0.2.1 --encrypt-file /etc/bellwether/cluster.key "${@:2}"
    await_node "$1"
}

# on NAME COMMAND...: a command that asks the agent of this node.
on() {
    BELLWETHER_ADDR=/stage/nodes/$1/api.sock "${@:2}"
}

# crash NAME: kills the agent. Its jobs continue.
crash() {
    kill -KILL "$(cat "/stage/nodes/$1/pid")"
}

# stop NAME: stops the agent as its service would, and waits for its end.
stop() {
    local pid
    pid=$(cat "/stage/nodes/$1/pid")
    kill -TERM "$pid"
    tail --pid "$pid" -s 0.1 -f /dev/null
}

# resume NAME: starts the agent again.
resume() {
    spawn "$1"
    await_node "$1"
}

own_agent() {
    mkdir -p "/stage/nodes/$1"
    ln -s /run/bellwether/api.sock "/stage/nodes/$1/api.sock"
    hostname "$1"
    touch /etc/bellwether/bellwether.conf
    new_node "$1" --data-dir /var/lib/bellwether --socket /run/bellwether/api.sock \
        --jobs-dir /etc/bellwether/jobs.d --cron-dir /etc/bellwether/cron.d "${@:2}"
}

# 192.0.2.1 for the first node, and so on.
new_address() {
    local address
    echo >>/stage/addresses
    address=192.0.2.$(wc -l </stage/addresses)
    ip address add "$address/32" dev lo
    echo "$address"
}

new_node() {
    printf '%q ' exec bellwether agent --node-name "$@" >"/stage/nodes/$1/command"
    spawn "$1"
}

spawn() {
    local home=/stage/nodes/$1
    setsid bash "$home/command" </dev/null >>"$home/log" 2>&1 &
    echo $! >"$home/pid"
}

await_node() {
    until_prints '"ready":true' on "$1" bellwether api /ready
}
