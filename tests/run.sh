#!/bin/sh
# Builds all tests once, and runs them side by side. Most tests of `system` wait for agents, so many
# run at once. The programs that only compute get the processor time that these leave.
#
# The output of a program is printed when it ends, followed by its time. The last lines count the
# tests, and say what the skipped ones need.
set -eu
cd "$(dirname "$0")/.."

# The program reads the configuration of an installed package, and talks to its agent. So the tests
# get a mount namespace in which these directories are empty.
for dir in /etc/bellwether /run/bellwether /var/lib/bellwether; do
    if [ -n "$(ls -A "$dir" 2>/dev/null)" ] || { [ -d "$dir" ] && [ ! -r "$dir" ]; }; then
        exec sh tests/hide.sh "$dir" sh tests/run.sh
    fi
done
# The program refuses files that others can write, and some tests act as other users.
umask 022

root=$PWD
cores=$(nproc)
logs=$(mktemp -d)

finish() {
    for log in "$logs"/*.log; do
        [ ! -e "$log" ] || { echo "interrupted: $(basename "$log" .log)" && cat "$log"; }
    done
    rm -rf "$logs"
}
trap finish EXIT
trap 'exit 1' INT TERM HUP

build_began=$(date +%s)
"${CARGO:-cargo}" test --locked --no-run --message-format=json-render-diagnostics >"$logs/messages"
build_ended=$(date +%s)
grep '"profile":{[^}]*"test":true' "$logs/messages" >"$logs/build"
mkdir "$logs/taken"

# values KEY: the value of this key in each message of Cargo on standard input.
values() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"; }

# built PROGRAM KEY: what Cargo has said about a test program.
built() { grep -F "\"name\":\"$1\"" "$logs/build" | values "$2"; }

programs=$(values name <"$logs/build")

# run TITLE NICENESS PROGRAM ARGUMENT...: runs it in the directory of its package, as Cargo does.
run() (
    title=$1 niceness=$2 program=$3
    shift 3
    log=$logs/$title.log
    began=$(date +%s)
    cd "$(dirname "$(built "$program" manifest_path)")"
    export TEST_SKIPS="$logs/$title.skips"
    : >"$TEST_SKIPS"
    result=ok
    nice -n "$niceness" "$(built "$program" executable)" "$@" </dev/null >"$log" 2>&1 ||
        result=FAILED
    printf '%5d s  %-6s  %s\n' "$(($(date +%s) - began))" "$result" "$title" |
        tee -a "$logs/times" >>"$log"
    awk -f "$root/tests/results/mark-skips.awk" "$TEST_SKIPS" "$log" >"$logs/$title.out"
    flock "$logs" cat "$logs/$title.out" >&3
    rm "$log"
)

# run_each NICENESS PROGRAM...: runs those in turn that no other call has taken.
run_each() {
    niceness=$1
    shift
    for program; do
        if mkdir "$logs/taken/$program" 2>/dev/null; then
            run "$program" "$niceness" "$program"
        fi
    done
}

# A leader that gets no processor for a second loses its office, so the trials of clusters come first,
# with little beside them. So does completion, which gives up after half a second. The tests that
# queue for a browser get a process of their own. The rest is all that these filters do not match.
trials="cluster:: soak:: survival:: processes::faults:: commands::completion::"
browser=browser::
# Ten tabs need a processor for 20 seconds, and starve beside the rest.
tabs=browser::much::ten_pages
skip() { printf -- '--skip %s ' "$@"; }

# These unit tests start processes and have deadlines, so they must not starve.
waiting="bellwether_launcher bellwether_sys bellwether_agent bellwether_cli"
# The longest come first. A program that is named nowhere comes last.
computing="bellwether_node bellwether_consensus bellwether_core bellwether_api parsers"
for program in $programs; do
    case " system $waiting $computing " in
    *" $program "*) ;;
    *) computing="$computing $program" ;;
    esac
done

# A pipeline, because a shell lets commands in the background ignore SIGINT. Two programs compute at
# once, so that no core is idle during the last test of one.
# shellcheck disable=SC2046,SC2086,SC2216 # lists of words; nothing goes through the pipes
{
    {
        run system-trials 0 system --test-threads $((cores * 2)) $trials
        run system-tabs 0 system $tabs
        run system-browser 0 system --test-threads 3 $browser $(skip $trials $tabs) |
            run system-rest 0 system --test-threads $((cores * 3)) $(skip $trials $browser)
    } |
        run_each 0 $waiting |
        run_each 19 $computing |
        run_each 19 $computing
} 3>&1

echo
sort -rn "$logs/times"
echo "$((build_ended - build_began)) s to build, $(($(date +%s) - build_ended)) s to run"
awk -f tests/results/count.awk "$logs"/*.out
# `system` runs in four parts.
[ "$(grep -c ' ok ' "$logs/times")" -eq $(($(echo "$programs" | wc -l) + 3)) ]
