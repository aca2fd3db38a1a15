#!/bin/sh
# Usage: second-run.sh LACKING [PROGRAM[/FILTER]...]
#
# Runs the tests again that have depended on the user in `make test`, and those that the arguments
# name. A skipped test is a failure, unless the regular expression LACKING matches what it needs.
set -eu
cd "$(dirname "$0")/.."
. tests/runner.sh
open_logs

lacking=$1
shift

fail() {
    echo "$1" >&2
    exit 1
}

# list PROGRAM ARGUMENT...: prints the names of the tests that the arguments select. Fails for none.
list() {
    executable=$(built "$1" executable)
    [ -n "$executable" ] || fail "there is no test program $1"
    shift
    "$executable" --list "$@" | sed -n 's/: test$//p' | grep . || fail "no test matches: $executable $*"
}

# Each file here has the tests for one start of a program.
selected=$logs/selected
mkdir "$selected"

[ -s "$record/system.dependent" ] || fail "make test has noted no system test in $record"
for file in "$record"/*.dependent; do
    program=$(basename "$file" .dependent)
    sort -u "$file" | while read -r name; do
        list "$program" --exact "$name"
    done >>"$selected/$program"
done
for argument; do
    case $argument in
    */*) list "${argument%%/*}" "${argument#*/}" >>"$selected/${argument%%/*}" ;;
    *) list "$argument" >>"$selected/$argument" ;;
    esac
done

echo "$trials" | tr ' ' '\n' >"$logs/trials"
grep -F -f "$logs/trials" "$selected/system" >"$selected/system-trials" || fail "no trial is selected"
grep -v -F -f "$logs/trials" "$selected/system" >"$selected/system-rest"
rm "$selected/system"

# run_selected TITLE PROGRAM THREADS
run_selected() {
    # shellcheck disable=SC2046 # a list of words
    run "$1" 0 "$2" --test-threads "$3" --exact $(cat "$selected/$1")
}

# shellcheck disable=SC2216 # as in run.sh, nothing goes through the pipe
{
    {
        run_selected system-trials system $((cores * 2))
        run_selected system-rest system $((cores * 3))
    } | for program in $(test_messages | values name); do
        [ ! -e "$selected/$program" ] || run_selected "$program" "$program" "$cores"
    done
} 3>&1

echo
sort -rn "$logs/times"
awk -v skips_fail=1 -f tests/results/count.awk "$logs"/*.out
have_passed "$(find "$selected" -type f | wc -l)"
