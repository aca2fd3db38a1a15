#!/bin/sh
# Usage: sim.sh MINUTES
#
# Hunts with fresh seeds in all simulations, on two processors. It builds the same programs as
# `make test`. Prints how many seeds each simulation has tried, and how to repeat a find.
set -eu
cd "$(dirname "$0")/.."
case ${1:-} in
'' | 0* | *[!0-9]*) echo "MINUTES must be a whole number above 0, but is '${1:-}'" >&2 && exit 2 ;;
esac
. tests/runner.sh
open_logs
record=$logs/record
build_tests suite

seconds=$(($1 * 60))
export HUNT_FROM="${HUNT_FROM:-$(date +%s)000}"
echo "hunting from the seed $HUNT_FROM for $1 minutes"

# Each row has the shares of the time that a test gets, its crate, and the end of its name.
FIRST='
3 node laws::generated_histories_keep_the_laws
2 node ledger::each_due_time_runs_or_is_waived_or_is_reported_and_made_up'
SECOND='
3 consensus cluster::tests::no_faults_break_an_invariant
1 consensus mesh::tests::crashing_founders_still_found_one_cluster
1 consensus worlds::nodes_that_know_one_address_find_all_others
1 consensus worlds::all_members_learn_who_died_and_who_left
1 consensus worlds::false_deaths_are_refuted_on_a_bad_network
1 consensus worlds::the_two_sides_of_a_partition_find_each_other_again
1 consensus worlds::replayed_datagrams_change_nothing
1 consensus worlds::suspended_nodes_return_and_suspect_nobody
1 consensus worlds::after_random_crashes_all_nodes_agree_again
2 scheduler steps::random_steps_and_turns_keep_the_invariants_and_come_to_an_end
6 node tests::a_node_keeps_its_promises_whatever_dies
6 node cluster::a_cluster_keeps_its_promises_whatever_dies
6 node cluster::a_cluster_keeps_its_promises_whatever_dies_with_offsets_and_bound_children
2 node absences::a_rolling_reboot_wakes_nobody_and_loses_no_daily_run
2 node histories::each_waiting_callback_arrives_once_or_is_reported
2 node limit::each_callback_arrives_once_unless_its_host_dies_during_the_call
2 node troubles::no_work_is_lost_repeated_or_outdated
2 node conditions::no_due_time_is_missed_while_a_node_that_may_run_it_is_able
2 node forms::a_job_for_all_nodes_does_what_a_file_on_each_node_does
2 node remedies::each_recommended_command_works_as_printed
2 node files::reloads_during_partitions_and_failovers_end_with_the_jobs_of_the_files
2 node pauses::a_pause_starts_the_same_due_times_as_an_outage_unless_it_skips_them
2 node problems::the_list_has_exactly_the_refusals_that_the_policies_imply
2 node recoveries::no_due_time_starts_twice_across_a_recovery
3 node chains::each_host_follows_its_own_results
3 node rolls::a_roll_takes_few_hosts_at_a_time_and_stops_at_a_failure
4 node views::each_view_tells_what_the_processes_have_done'

# hunt CRATE END SECONDS: a test that was renamed tries no seed, and so fails here.
hunt() (
    program=$(built "bellwether_$1" executable)
    log=$logs/$2.hunt
    cd "src/$1"
    name=$("$program" --list | sed -n "s/^\(.*$2\): test$/\1/p")
    result=ok
    HUNT_SECONDS=$3 "$program" --exact "$name" --nocapture </dev/null >"$log" 2>&1 || result=FAILED
    tried=$(grep -c '^hunting: ' "$log") || result=FAILED
    printf '%7d seeds  %-6s  %s\n' "$tried" "$result" "$2" | tee -a "$logs/results"
    if [ $result = FAILED ]; then
        # A test that ends at its first find names it in the last of these lines.
        { grep -v '^hunting: ' "$log"; grep '^hunting: ' "$log" | tail -n 1; } >>"$logs/finds" || :
    fi
)

hunt_each() {
    shares=$(echo "$1" | awk '{ sum += $1 } END { print sum }')
    echo "$1" | while read -r share crate end; do
        [ -z "$share" ] || hunt "$crate" "$end" $(((seconds * share + shares - 1) / shares))
    done
}

# shellcheck disable=SC2216 # as in run.sh
{ hunt_each "$FIRST" >&3 | hunt_each "$SECOND"; } 3>&1

if grep -q ' FAILED ' "$logs/results"; then
    cat "$logs/finds"
    exit 1
fi
