# shellcheck shell=bash
# Functions for the scripts that run in the machine of machine.sh.

step() { echo "vm-test: $*"; }

fail() {
    echo "vm-test: FAILED: $*"
    journalctl -b --no-pager -n 40 -u bellwether -u bellwether-launcher
    exit 1
}

# check WHAT COMMAND...: its output is in /run, because the disk may be full.
check() { "${@:2}" >/run/out 2>&1 || { cat /run/out; fail "$1: ${*:2}"; }; }

# until_true SECONDS WHAT COMMAND...
until_true() {
    local by=$((SECONDS + $1))
    until "${@:3}" >/run/out 2>&1; do
        ((SECONDS < by)) || { cat /run/out; fail "$2, after $1 s"; }
        sleep 0.5
    done
}

runs() { bellwether api "/v1/jobs/$1/executions?state=all&_order=ASC"; }
has() { runs "$1" | grep -q "$2"; }
job() { check "the job $1" bellwether api /v1/jobs -d "{\"name\": \"$1\", \"shell\": true, $2}"; }
property() { systemctl show -P "$2" "$1"; }

sleep_until() { while ((EPOCHSECONDS < $1)); do sleep 0.2; done; }

# each_second_once FILE: it has the due times of at least five seconds in a row, each once.
each_second_once() {
    sort "$1" | date -f - +%s >/tmp/seconds
    awk 'NR > 1 && $1 != last + 1 { exit 1 } { last = $1 } END { if (NR < 5) exit 1 }' /tmp/seconds ||
        fail "each due time runs once: $(tr '\n' ' ' </tmp/seconds)"
}

fails() { ! "$@"; }

# prints TEXT COMMAND...: whatever its exit code is.
prints() { { "${@:2}" 2>&1 || :; } | tee /dev/stderr | grep -F -- "$1"; }

# succeeds_with LINE JOB: a new run succeeds, and prints that line.
succeeds_with() { timeout 60 bellwether run -f "$2" >/run/job-output && grep -Fx -- "$1" /run/job-output; }

# sent_nothing COMMAND...: the command prints what `notify-command` has received. A job fails on
# purpose, so that a broken recipient does not pass for silence.
sent_nothing() {
    job control '"schedule": "@manually", "command": "false", "run_on": "any"'
    check "run" bellwether api POST /v1/jobs/control/run
    until_true 60 "a failure is sent" prints '"control"' "$@"
    "$@" >/run/messages
    [ "$(grep -o '"event":' /run/messages | wc -l)" = 1 ] || fail "other messages: $(cat /run/messages)"
}

# block FILE HEADING [NUMBER]: that block of code after that heading of the manual, or the first.
block() {
    sed -n "/^#* $2\$/,\$p" "$1" |
        awk -v wanted="${3:-1}" '/^```/ { n++; next } n == 2 * wanted - 1'
}

standing() { { bellwether status --all || :; } | sed -n '/^misconfigured /p'; }
has_kind() { bellwether api /v1/summary | grep "\"kind\":\"$1\""; }

# stands SECONDS KIND TEXT: status shows this standing problem.
stands() {
    until_true "$1" "the standing problem $2" prints "$3" standing
    check "its kind" has_kind "$2"
    check "status does not reassure" fails prints 'No job needs attention' bellwether status
}

# is_mended SECONDS KIND TEXT
is_mended() {
    until_true "$1" "the end of the problem $2" fails prints "$3" standing
    check "the agent responds" bellwether status --quiet
    check "the summary agrees" fails has_kind "$2"
}

# fill DIRECTORY: root fills its file system with DIRECTORY/filler, and takes each block that becomes
# free, until filler.service is stopped. If that is enabled, it also does so across a reboot.
fill() {
    cat >/usr/local/bin/filler <<'SCRIPT'
#!/usr/bin/perl
my ($path, $is_endless) = @ARGV;
open my $file, '>>', $path or die "$path: $!";
for (;;) {
    next if syswrite($file, 'x' x 65536) or syswrite($file, 'x' x 512);
    $!{ENOSPC} or die "$path: $!";
    exit unless $is_endless;
    select undef, undef, undef, 0.02;
}
SCRIPT
    chmod 755 /usr/local/bin/filler
    printf '%s\n' '[Unit]' DefaultDependencies=no After=local-fs.target Before=sysinit.target '[Service]' \
        "ExecStartPre=filler $1/filler" "ExecStart=filler $1/filler endless" TimeoutStartSec=300 \
        >/etc/systemd/system/filler.service
    systemctl daemon-reload
    # Most of it is only allocated, which is faster and takes no space on the host. btrfs has less
    # than df says.
    fallocate -l "$(($(df -B 1M --output=avail "$1" | tail -n 1) - 16))MiB" "$1/filler" || :
    check "fill $1" systemctl start filler
}

# is_full DIRECTORY: not even root can write there, and the filler still tries.
is_full() {
    local has_room=true
    head -c 65536 /dev/zero >"$1/probe" || has_room=false
    rm -f "$1/probe"
    ! $has_room && systemctl is-active filler
}
