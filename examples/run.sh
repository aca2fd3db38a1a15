#!/bin/sh
# Starts an agent with a job that prints a greeting every five seconds, and shows its log, which has
# a line for each run. Ctrl-C stops the agent. `make run` builds the program and calls this.
#
# Variables:
# BELLWETHER  the program; default: the one in PATH
# DATA_DIR    the data directory, which is kept; default: ./bellwether.data
# HTTP_ADDR   the address of the API and the dashboard; default: 127.0.0.1:8080
set -eu

program=${BELLWETHER:-bellwether}
data=${DATA_DIR:-./bellwether.data}
http=${HTTP_ADDR:-127.0.0.1:8080}
READY_WITHIN_SECONDS=30
JOB='{"name": "hello", "schedule": "@every 5s", "command": "echo Hello, world",
      "processors": {"log": {}}}'

api() { "$program" api --addr "$data/api.sock" "$@" </dev/null >/dev/null; }

# add_job ADDRESS: adds the job as soon as the agent is ready, and says what to do next.
add_job() {
    for _ in $(seq $((READY_WITHIN_SECONDS * 10))); do
        if api /ready 2>/dev/null || ! kill -0 "$agent" 2>/dev/null; then
            break
        fi
        sleep 0.1
    done
    if api /v1/jobs/hello 2>/dev/null; then
        printf '\n%s\n' 'The job "hello" exists already, and stays as it is.'
    elif api POST /v1/jobs -d "$JOB"; then
        : >"$temporary/added"
        printf '\n%s\n' 'The example job "hello" runs every five seconds, and is deleted at the end.'
    else
        return 0
    fi
    cat <<END

    Dashboard      open http://$1/ in a browser
    API            curl 'http://$1/v1/jobs?pretty'
    Command line   $program status --addr $1

Runs appear below. Ctrl-C stops the agent; its launcher lets open runs finish.
Your own jobs stay in $data, and the next start reports what they
have missed.

END
}

# The next start would report each due time of the example job as missed.
# shellcheck disable=SC2317 # a trap calls it
stop() {
    must_wait=true
    if rm "$temporary/added" 2>/dev/null; then
        api DELETE /v1/jobs/hello 2>/dev/null || :
    fi
    kill -TERM "$agent" 2>/dev/null || :
}

# Prints the log on standard input in a shorter form, and acts on the lines about the start.
follow_log() {
    while IFS= read -r line; do
        printf '%s  %s\n' "$(date +%T)" "$line" |
            sed -E 's/^([^ ]*  )time=[^ ]* level=(info |([a-z]* ))msg="([^"]*)"/\1\3\4 /'
        case ${line#time=* } in
            'level=info msg="listening" '*)
                address=${line##* http=}
                add_job "${address%% *}"
                ;;
            'level=error msg="cannot start" '*'Address already in use'*)
                printf '\n%s\n' "Another program uses $http. To take a free port, run:"
                echo "    make run HTTP_ADDR=127.0.0.1:0"
                ;;
            'level=error msg="cannot start" '*'another agent is using it'*)
                printf '\n%s\n' "An agent runs here already. Stop it, or start a second one:"
                echo "    make run HTTP_ADDR=127.0.0.1:0 DATA_DIR=\$(mktemp -d)"
                ;;
        esac
    done
}

temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
mkfifo "$temporary/log"
# An empty configuration, so that the one of an installed package does not apply.
: >"$temporary/bellwether.conf"
# In a session of its own, so that Ctrl-C reaches it only through stop.
setsid "$program" agent --config "$temporary/bellwether.conf" --data-dir "$data" \
    --http-addr "$http" --log-format text --log-level info 2>"$temporary/log" &
agent=$!
follow_log <"$temporary/log" &
trap stop INT QUIT TERM HUP

# A signal interrupts wait, whose status is then not that of the agent.
must_wait=true
while $must_wait; do
    must_wait=false
    status=0
    wait "$agent" || status=$?
done
wait
exit "$status"
