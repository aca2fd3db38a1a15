#!/bin/sh
# Runs the part of `make test` that a contributor can wait for before each commit: the unit tests,
# tidy, one seed of each simulation, and a few system tests. It builds incrementally, as `cargo test`
# does, so a small change is soon tested.
set -eu
cd "$(dirname "$0")/.."
. tests/runner.sh
hide_package
open_logs

# A real agent runs a job, sends a callback, and replaces its leader.
system='
api::the_first_clients_find_all_they_need_over_tcp_and_the_unix_socket
api::a_client_can_wait_for_the_end_of_a_run
api::a_killed_run_ends_even_if_the_agent_dies
api_walk::every_route_of_the_document_answers_as_it_says
callbacks::a_callback_for_now_arrives_once_and_can_schedule_itself_again
callbacks::delivery::a_call_waits_for_retry_after_and_ends_at_a_final_status
cluster::a_client_of_any_server_waits_for_a_run_even_if_the_leader_dies
cluster::each_server_has_the_metrics_of_the_cluster_and_the_next_leader_knows_earlier_runs'
# These search many seeds for a fault that is injected on purpose. They test the simulations.
searches='injected_faults:: _detects_each_fault_ a_recovery_that_catches_up_is_detected'

# `make test-as-user` needs the record of a whole run.
record=$logs/record
build_tests test
export SEEDS_MAX=1

# shellcheck disable=SC2046,SC2086,SC2216 # as in run.sh
{
    run system 0 system --test-threads $((cores * 2)) --exact $system |
        run_each 0 "$waiting" |
        run_each 19 "$computing" $(skip $searches) |
        run_each 19 "$computing" $(skip $searches)
} 3>&1

# filtered_out OUTPUT...: how many tests these programs have not run.
filtered_out() {
    sed -n 's/^test result: .* \([0-9]*\) filtered out.*/\1/p' "$@" | awk '{ n += $1 } END { print n }'
}

print_times
system_left_out=$(filtered_out "$logs/system.out")
cat <<END

Left out, and run by \`make test\`:
  $system_left_out system tests, with all that use a browser, a full disk or data of earlier versions
  $(($(filtered_out "$logs"/*.out) - system_left_out)) tests that search the simulations for injected faults
  all seeds of each simulation but the first

END
awk -f tests/results/count.awk "$logs"/*.out
# A renamed test would otherwise be left out without a word.
if ! grep -qx "running $(echo "$system" | grep -c .) tests" "$logs/system.out"; then
    echo "tests/quick.sh names a system test that does not exist" >&2
    exit 1
fi
have_passed "$(echo "$programs" | wc -l)"
