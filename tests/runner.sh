# shellcheck shell=sh disable=SC2034 # the variables are for the scripts that source this
# Runs test programs that have been built, and counts their results. The scripts that source this
# are in this directory, and work in the root of the checkout.

root=$PWD
cores=$(nproc)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# What `make test` leaves for the second run. `messages` has those of Cargo, and PROGRAM.dependent
# the tests that depend on the user, as tests/needs has noted them.
record=$target/tmp/first-run

# A leader that gets no processor for a second loses its office, so the trials of clusters come first,
# with little beside them. So does completion, which gives up after half a second.
trials="cluster:: soak:: survival:: processes::faults:: commands::completion::"

# These unit tests start processes and have deadlines, so they must not starve.
waiting="bellwether_launcher bellwether_sys bellwether_agent bellwether_cli bellwether_http_client"

# The program refuses files that others can write, and some tests act as other users.
umask 022

# The program reads the configuration of an installed package, and talks to its agent. So the script
# starts again in a mount namespace in which these directories are empty.
hide_package() {
    for dir in /etc/bellwether /run/bellwether /var/lib/bellwether; do
        if [ -n "$(ls -A "$dir" 2>/dev/null)" ] || { [ -d "$dir" ] && [ ! -r "$dir" ]; }; then
            exec sh tests/hide.sh "$dir" sh "tests/${0##*/}"
        fi
    done
}

open_logs() {
    logs=$(mktemp -d)
    trap close_logs EXIT
    trap 'exit 1' INT TERM HUP
}

close_logs() {
    for log in "$logs"/*.log; do
        [ ! -e "$log" ] || { echo "interrupted: $(basename "$log" .log)" && cat "$log"; }
    done
    rm -rf "$logs"
}

# values KEY: the value of this key in each message of Cargo on standard input.
values() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"; }

test_messages() { grep '"profile":{[^}]*"test":true' "$record/messages"; }

# built PROGRAM KEY: what Cargo has said about a test program.
built() { test_messages | grep -F "\"name\":\"$1\"" | values "$2"; }

# build_tests PROFILE: lists all test programs in `programs`, and those that only compute in
# `computing`.
build_tests() {
    rm -rf "$record"
    build_began=$(date +%s)
    "${CARGO:-cargo}" test --locked --profile "$1" --no-run --message-format=json-render-diagnostics \
        >"$logs/messages"
    build_ended=$(date +%s)
    mkdir -p "$record" "$logs/taken"
    cp "$logs/messages" "$record"
    programs=$(test_messages | values name)
    # The longest come first. A program that is named nowhere comes last.
    computing="bellwether_node bellwether_consensus bellwether_scheduler bellwether_api parsers"
    for program in $programs; do
        case " system $waiting $computing " in
        *" $program "*) ;;
        *) computing="$computing $program" ;;
        esac
    done
}

# run TITLE NICENESS PROGRAM ARGUMENT...: runs it in the directory of its package, as Cargo does,
# and then prints its output and its time to descriptor 3. For `lacking`, see mark-skips.awk.
run() (
    title=$1 niceness=$2 program=$3
    shift 3
    log=$logs/$title.log
    began=$(date +%s)
    cd "$(dirname "$(built "$program" manifest_path)")" || exit
    export TEST_SKIPS="$logs/$title.skips" TEST_DEPENDENT="$record/$program.dependent"
    : >"$TEST_SKIPS"
    result=ok
    nice -n "$niceness" "$(built "$program" executable)" "$@" </dev/null >"$log" 2>&1 ||
        result=FAILED
    printf '%5d s  %-6s  %s\n' "$(($(date +%s) - began))" "$result" "$title" |
        tee -a "$logs/times" >>"$log"
    awk -v lacking="${lacking:-}" -f "$root/tests/results/mark-skips.awk" "$TEST_SKIPS" "$log" \
        >"$logs/$title.out"
    flock "$logs" cat "$logs/$title.out" >&3
    rm "$log"
)

# run_each NICENESS PROGRAMS ARGUMENT...: runs those of the list in turn that no other call has taken.
run_each() {
    niceness=$1 list=$2
    shift 2
    for program in $list; do
        if mkdir "$logs/taken/$program" 2>/dev/null; then
            run "$program" "$niceness" "$program" "$@"
        fi
    done
}

# skip FILTER...: the arguments that leave these tests out.
skip() { printf -- '--skip %s ' "$@"; }

print_times() {
    echo
    sort -rn "$logs/times"
    echo "$((build_ended - build_began)) s to build, $(($(date +%s) - build_ended)) s to run"
}

# have_passed COUNT: whether so many calls of `run` have succeeded, and none has failed.
have_passed() {
    [ "$(grep -c ' ok ' "$logs/times")" -eq "$1" ] && ! grep -q ' FAILED ' "$logs/times"
}
