#!/bin/sh
# Runs the image as its users do: image.sh DOCKER [OPTION]..., where the options are for `DOCKER
# run`. IMAGE may name another image than bellwether.
set -eu

docker=$1
shift
name=bellwether-test-$$
failed() {
    echo "FAILED: $*" >&2
    $docker logs "$name" >&2 || :
    exit 1
}
ask() { $docker exec "$name" bellwether "$@"; }
# until_true WHAT COMMAND...: tries for ten seconds.
until_true() {
    what=$1
    shift
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        if "$@" >/dev/null 2>&1; then
            echo "ok: $what"
            return
        fi
        sleep 1
    done
    failed "$what"
}
has() { ask api "$1" | grep -q "$2"; }

trap '$docker rm -f "$name" >/dev/null; $docker volume rm "$name" >/dev/null || :' EXIT
$docker run -d --name "$name" --read-only -v "$name:/data" "$@" "${IMAGE:-bellwether}" >/dev/null
until_true "the agent is ready, on a read-only file system" ask status --quiet
$docker exec "$name" bellwether api /v1 | grep -q '"leader"' || failed "the API responds"
job='{"name": "a", "schedule": "* * * * * *", "timezone": "Asia/Tokyo",
    "command": "bellwether version"}'
ask api /v1/jobs -d "$job" >/dev/null || failed "a job of another time zone is taken"
until_true "a job runs" has /v1/jobs/a/executions '"state":"succeeded"'
$docker stop "$name" >/dev/null
$docker start "$name" >/dev/null
until_true "the data survives a stop" has /v1/jobs/a '"name":"a"'
$docker logs "$name" 2>&1 | grep -q stopping || failed "the agent was asked to stop"
echo "the image works"
