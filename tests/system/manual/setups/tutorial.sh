# shellcheck shell=bash
# The steps of the tutorial without systemd. tests/guests/tutorial.sh runs its real commands.

start() {
    leader n1
}

status() {
    bellwether status
}

add_hello() {
    # shellcheck disable=SC2016 # the job expands it
    bellwether add hello '@every 5s' -- 'echo "hello from $(hostname)"'
    until_prints succeeded bellwether runs hello
}

runs() {
    bellwether runs hello
}

output() {
    bellwether output hello -f
}

add_report() {
    printf '%s\n' '[report]' 'schedule = 30 8 * * MON-FRI' 'shell = true' \
        'command = cat /var/tmp/report.txt' >/etc/bellwether/jobs.d/report.conf
    bellwether reload --data-dir /var/lib/bellwether
}

list_jobs() {
    bellwether jobs
}

fail_report() {
    program /usr/local/bin/logger 'cat >>/var/log/alerts'
    echo 'notify-command = /usr/local/bin/logger -t job-alert' >>/etc/bellwether/bellwether.conf
    bellwether reload --data-dir /var/lib/bellwether
    bellwether run report.n1
}

alerts() {
    grep -Eo '"(event|text_without_output)":"[^"]*"' /var/log/alerts
}

repair() {
    echo 'all is well' >/var/tmp/report.txt
    bellwether rerun report.n1 -f >/stage/rerun 2>&1
}

rerun_output() {
    cat /stage/rerun
}

add_servers() {
    server n2
    server n3
}

voters() {
    bellwether voters
}
