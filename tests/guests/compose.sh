#!/bin/bash
# The image and compose.yaml with a real Docker: all containers are replaced under callbacks. Runs
# in the machine of machine.sh.
# needs: ENGINE=docker MACHINE_MEMORY=2G MACHINE_LIMIT=3600
# needs: MACHINE_PACKAGES=docker.io,docker-cli,docker-compose,docker-buildx,iptables,kmod,jq,python3,openssl,containernetworking-plugins
set -euo pipefail
# shellcheck source=tests/guests/container-common.sh
. ./container-common.sh

API=http://127.0.0.1:8080
export COMPOSE_FILE=$PWD/packaging/container/compose.yaml

show_logs() { docker compose logs --tail 30; }
alone() { docker exec cron bellwether "$@"; }

start_docker
build_image

step "one container runs jobs"
check "the test of each image" env IMAGE=bellwether:full sh image.sh docker
follow "One container"
for command in 'id -u | grep -x 65532' 'curl --version' \
    'test -s /etc/ssl/certs/ca-certificates.crt' 'TZ=US/Hawaii date | grep HST'; do
    check "a job" alone api /v1/jobs -d "{\"name\": \"a\", \"schedule\": \"@manually\",
        \"shell\": true, \"command\": \"$command\"}"
    check "$command" alone run -f a
done
check "its removal" docker rm -f cron

step "the cluster forms"
echo "BELLWETHER_NOTIFY_WEBHOOK=http://$HOST:9000/message" >packaging/container/.env
follow Compose
save_token
check "containers reach the API by name" \
    docker compose exec worker curl -fsS http://bellwether:8080/ready
start_callbacks

step "all containers are replaced, one server at a time"
follow Compose 2
callbacks_go_on

step "all containers are replaced at once, and the workers get new names"
check "down" docker compose down
check "up" docker compose up -d --wait
check "the old workers are still listed" holds /v1/members 'length == 7'
callbacks_go_on

check_callbacks
