#!/bin/sh
# Builds the image that runs jobs, for `make image-full`. These variables change what it does:
#
# PROGRAM   a program that is built already; default: the release build
# BASE      an image of Debian or Ubuntu, or one made from them; default: see Dockerfile.full
# IMAGE     the name of the result; default: bellwether:full
# DOCKER    a program with docker's verbs; default: docker
set -eu

program=${PROGRAM:-${CARGO_TARGET_DIR:-target}/release/bellwether}
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
trap 'exit 1' INT TERM HUP

install -m 755 "$program" "$context/bellwether"
cp "$(dirname "$0")/Dockerfile.full" "$context/Dockerfile"
${DOCKER:-docker} build ${BASE:+--build-arg "BASE=$BASE"} -t "${IMAGE:-bellwether:full}" "$context"
