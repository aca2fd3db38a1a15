#!/bin/sh
# Writes order.ld, with which the packages link the functions of an idle agent next to each other.
# The kernel maps 64 kB around each page that is used, so scattered functions would make most of
# the program resident. Needs valgrind and curl.
#
# PROGRAM   a program with symbols, built with the profile dist; default: one is built
set -eu
export LC_ALL=C

cd "$(dirname "$0")/.."
if [ -z "${PROGRAM-}" ]; then
    target=${CARGO_TARGET_DIR:-target}/order
    "${CARGO:-cargo}" build --profile dist --locked --target-dir "$target" \
        --config 'profile.dist.package.bellwether.strip="debuginfo"'
    PROGRAM=$target/dist/bellwether
fi
work=$(mktemp -d)
export BELLWETHER_ADDR="$work/data/api.sock"
mkdir -m 700 "$work/data" "$work/jobs" "$work/cron"
printf '[tick]\nschedule = * * * * * *\nshell = true\ncommand = echo done\n' >"$work/jobs/tick.conf"

# valgrind cannot run a launcher, whose children share its memory.
"$PROGRAM" launcher --data-dir "$work/data" --idle-exit never 2>"$work/launcher.log" &
launcher=$!
valgrind --tool=callgrind --demangle=no --compress-strings=no --separate-recs=1 \
    --callgrind-out-file="$work/calls" "$PROGRAM" agent --data-dir "$work/data" \
    --own-launcher=false --http-addr 127.0.0.1:0 --jobs-dir "$work/jobs" --cron-dir "$work/cron" \
    2>"$work/agent.log" &
agent=$!
trap 'kill $agent $launcher 2>/dev/null || :; wait; rm -rf "$work"' EXIT

get() { curl -fsS -o /dev/null --unix-socket "$BELLWETHER_ADDR" "$@"; }
get --retry 60 --retry-delay 1 --retry-all-errors --no-show-error localhost/ready
"$PROGRAM" add daily @daily -- true
"$PROGRAM" run daily --follow
sleep 5
get localhost/v1/jobs/daily
kill $agent
wait $agent

# A symbol has hashes of its crates, and positions that depend on their lengths. Both change with
# each version, so they become wildcards.
{
    echo '/* Written by order.sh. A pattern that matches no function does no harm. */'
    echo 'SECTIONS { .text.idle : { *('
    sed -n 's/^fn=_R/.text*._R/p' "$work/calls" |
        sed -E 's/Cs[0-9A-Za-z]{8,}_|B[0-9A-Za-z]{0,2}_|\.[0-9]+$/*/g; s/\*+/*/g' | sort -u
    echo ') } } INSERT BEFORE .text;'
} >packaging/order.ld
# cargo does not know that the program depends on that file.
touch src/main.rs
