#!/bin/sh
# Builds all tests once, and runs them side by side. Most tests of `system` wait for agents, so many
# run at once. The programs that only compute get the processor time that these leave.
#
# The output of a program is printed when it ends, followed by its time. The last lines count the
# tests, and say what the skipped ones need.
set -eu
cd "$(dirname "$0")/.."
. tests/runner.sh
hide_package
open_logs

rm -rf "$record"
build_began=$(date +%s)
"${CARGO:-cargo}" test --locked --no-run --message-format=json-render-diagnostics >"$logs/messages"
build_ended=$(date +%s)
mkdir -p "$record" "$logs/taken"
cp "$logs/messages" "$record"
programs=$(test_messages | values name)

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

# The trials come first. The tests that queue for a browser get a process of their own. The rest is
# all that these filters do not match.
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
have_passed $(($(echo "$programs" | wc -l) + 3))
