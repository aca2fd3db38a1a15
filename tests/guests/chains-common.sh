# shellcheck shell=bash
# A chain and a roll that are open during an upgrade. They are judged by what their steps write on
# each host: into /var/tmp/chain and /var/tmp/roll.

# step_job NAME FILE KEYS: it notes its name in /var/tmp/FILE, and lasts while /srv/hold-NAME exists.
step_job() {
    job "$1" "\"command\": \"echo $1 >>/var/tmp/$2; while [ -e /srv/hold-$1 ]; do sleep 1; done\", $3"
}

# Each host that has /srv/hold-upload or /srv/hold-restart stays in that step. The report runs on the
# host of this script, when all have uploaded.
start_chain_and_roll() {
    step_job dump chain '"schedule": "@manually", "run_on": "all"'
    step_job upload chain '"parent_job": "dump", "run_on": "parent"'
    step_job clean chain '"parent_job": "upload", "run_on": "parent", "parent_on": "always"'
    step_job report report "\"parent_job\": \"upload\", \"run_on\": \"any\", \"tags\": {\"node\": \"$HOSTNAME\"}"
    step_job restart roll '"schedule": "@manually", "rolling": 1'
    check "start the chain" bellwether api POST /v1/jobs/dump/run
    check "start the roll" bellwether api POST /v1/jobs/restart/run
}

# has_steps STEPS [COMMAND...]: the host has begun exactly these steps. The command reaches the host.
has_steps() {
    local script='cat /var/tmp/chain /var/tmp/report /var/tmp/roll 2>/dev/null | xargs' begun
    if [ $# = 1 ]; then begun=$(sh -c "$script"); else begun=$("${@:2}" "$script"); fi
    echo "$begun"
    [ "$begun" = "$1" ]
}
