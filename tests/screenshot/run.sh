#!/bin/sh
# run.sh PROGRAM PICTURE: takes the picture of the dashboard for the README.
#
# Three servers run the jobs in jobs.conf and host.conf, and some callbacks, through one night.
# libfaketime moves their clock in steps, so that this takes about two minutes.
set -eu

program=$1 picture=$2
here=$(dirname "$0")
home=$(mktemp -d)
processes=

clean_up() {
    for process in $processes; do
        kill -KILL "$process" || :
        # With these left behind, a later faketime that gets the same process ID fails.
        rm -f "/dev/shm/faketime_shm_$process" "/dev/shm/sem.faketime_sem_$process"
    done
    rm -rf "$home"
}
trap clean_up EXIT
trap 'exit 1' INT TERM HUP

STEP_SECONDS=300
end=$(date -u -d '09:40 2 days' +%s)
time=$((end - 18 * 3600))

# The file has the seconds by which the fake clock is ahead.
set_clock() {
    echo "+$(($1 - $(date +%s)))" >"$home/clock.new"
    mv "$home/clock.new" "$home/clock"
}

# start NUMBER ARGUMENT...: starts a process of that server with the fake clock.
start() {
    directory=$home/$1
    shift
    LD_PRELOAD=$library FAKETIME_TIMESTAMP_FILE=$home/clock FAKETIME_NO_CACHE=1 \
        FAKETIME_DONT_FAKE_MONOTONIC=1 "$program" "$@" --data-dir "$directory" \
        2>>"$directory.log" &
    processes="$processes $!"
}

# ask NUMBER ARGUMENT...: runs a command against that server.
ask() {
    socket=$home/$1/api.sock
    shift
    BELLWETHER_ADDR=$socket "$program" "$@"
}

# with_clock FILE: prints a job file whose jobs find `work`, and do not mind the steps of the clock.
with_clock() {
    sed "s|^\\[.*|&\\nenv.PATH = $home:/usr/bin:/bin\\nstart_deadline = 1h|" "$here/$1"
}

# Prints a job file with a callback for each ten minutes from 8:00 to 20:00.
callbacks() {
    for number in $(seq 0 72); do
        cat <<END
[shop-remind-$number]
schedule = @at $(date -u -d "@$((end - 6000 + number * 600))" +%FT%TZ)
executor = http
executor_config.url = http://shop.example/remind
env.http_proxy = http://$net.1:8000
start_deadline = 1h
run_on = any
END
    done
}

set_clock "$time"
mkdir -m 700 "$home/jobs.d"
(umask 077 && with_clock host.conf >"$home/jobs.d/logs.conf")
cp "$here/work" "$home"
(umask 077 && "$program" keygen >"$home/key")
library=$(faketime now printenv LD_PRELOAD)
net=127.$(($$ % 250 + 1)).$(($$ / 250 % 250))
for number in 1 2 3; do
    mkdir -m 700 "$home/$number"
    # An agent would not pass the fake clock on to a launcher of its own.
    start "$number" launcher
    start "$number" agent --own-launcher=false --node-name "cron$number" --timezone UTC \
        --http-addr "$net.$number:8080" --bind-addr "$net.$number:8946" \
        --jobs-dir "$home/jobs.d" --notify-command /bin/true \
        --join "$net.1:8946,$net.2:8946" --bootstrap-expect 3 --encrypt-file "$home/key"
done
tries=0
until [ "$(ask 1 nodes --no-header 2>/dev/null | wc -l)" -eq 3 ]; do
    if [ $((tries += 1)) -gt 60 ]; then
        cat "$home"/*.log >&2
        exit 1
    fi
    sleep 1
done

# As the proxy of the callbacks, it responds for their receiver.
python3 "$here/receiver.py" "$net.1" 2>"$home/receiver.log" &
processes="$processes $!"
{ with_clock jobs.conf && callbacks; } >"$home/jobs.conf"
ask 1 job apply -f "$home/jobs.conf"
while [ "$time" -lt "$end" ]; do
    set_clock $((time += STEP_SECONDS))
    # No timer notices the step, but a request wakes the leader.
    ask 1 api /v1/summary >/dev/null
    sleep 0.4
done
# Notifications are batched for a minute of real time.
while ask 1 status | grep -q -i 'not notified\|undelivered'; do
    sleep 1
done
ask 1 ack report-sales --reason 'sent by hand'

# Root cannot use the sandbox of Chromium. On a busy host, its virtual time may never end.
TZ=UTC timeout 60 chromium --headless=new --no-sandbox --disable-gpu \
    --user-data-dir="$home/browser" \
    --host-resolver-rules="MAP * ~NOTFOUND, EXCLUDE $net.2" --hide-scrollbars \
    --window-size=1280,996 --virtual-time-budget=3000 --screenshot="$picture" \
    "http://$net.2:8080/ui/" 2>"$home/browser.log"
test -s "$picture"
