#!/bin/sh
# Builds all tests once, and runs them side by side. Most tests of `system` wait for agents, so many
# run at once. The programs that only compute get the processor time that these leave.
#
# The output of a program is printed when it ends, followed by its time.
set -eu
cd "$(dirname "$0")/.."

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

"${CARGO:-cargo}" test --locked --no-run --message-format=json-render-diagnostics >"$logs/build"
mkdir "$logs/taken"
programs=$(jq -r 'select(.executable and .profile.test) | .target.name' "$logs/build")

# built PROGRAM KEY: what Cargo has said about a test program.
built() {
    jq -r --arg name "$1" "select(.executable and .profile.test and .target.name == \$name) | .$2" \
        "$logs/build"
}

# run TITLE NICENESS PROGRAM ARGUMENT...: runs it in the directory of its package, as Cargo does.
run() (
    title=$1 niceness=$2 program=$3
    shift 3
    log=$logs/$title.log
    began=$(date +%s)
    cd "$(dirname "$(built "$program" manifest_path)")"
    result=passed
    nice -n "$niceness" "$(built "$program" executable)" "$@" </dev/null >"$log" 2>&1 ||
        result=FAILED
    printf '%5d s  %s  %s\n' "$(($(date +%s) - began))" "$result" "$title" |
        tee -a "$logs/times" >>"$log"
    flock "$logs" cat "$log" >&3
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
        run system-browser 0 system --test-threads 3 $browser $(skip $trials) |
            run system-rest 0 system --test-threads $((cores * 3)) $(skip $trials $browser)
    } |
        run_each 0 $waiting |
        run_each 19 $computing |
        run_each 19 $computing
} 3>&1

echo
sort -rn "$logs/times"
# `system` runs in three parts.
[ "$(grep -c ' passed ' "$logs/times")" -eq $(($(echo "$programs" | wc -l) + 2)) ]
