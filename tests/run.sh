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
build_tests suite

# The trials come first. The tests that queue for a browser get a process of their own. The rest is
# all that these filters do not match.
browser=browser::
# Each of these needs a processor for 20 seconds, and starves beside the rest.
heavy="browser::much::ten_pages browser::callbacks::two_thousand"
# These wait up to a minute for a timer of the monotonic clock, which no test can step. They need
# hardly any processor time, so they wait beside the trials. So do the transcripts of the manual,
# which mostly wait for due times.
timers="files::changed_files_take_effect service::cron::a_line_gets_the_new_variables
    processes::callers::a_caller_ends_after tls::files::a_renewal_needs_no_reload manual::the_pages
    defaults::places::new_rules setup::a_founder_that_has_lost golden::absent::
    notify::alertmanager::each_instance callbacks::unsent::a_call_that_may
    commands::outlook::each_job_runs commands::plugin::an_agent_that_does_not"

# A pipeline, because a shell lets commands in the background ignore SIGINT. Two programs compute at
# once, so that no core is idle during the last test of one.
# shellcheck disable=SC2046,SC2086,SC2216 # lists of words; nothing goes through the pipes
{
    {
        run system-trials 0 system --test-threads $((cores * 2)) $trials |
            run system-timers 0 system --test-threads 5 $timers
        run system-heavy 0 system --test-threads 1 $heavy
        run system-rest 0 system --test-threads $((cores * 4)) $(skip $trials $timers $browser)
        # Linux shares the processors among sessions. Each agent has one, and so has a whole browser,
        # which would miss its deadlines beside the agents of the rest.
        # Three browsers run. A test passes its browser on only if another one waits for it.
        run system-browser 0 system --test-threads 5 $browser $(skip $trials $heavy)
    } |
        run_each 0 "$waiting" |
        run_each 19 "$computing" |
        run_each 19 "$computing"
} 3>&1

print_times
awk -f tests/results/count.awk "$logs"/*.out
# `system` runs in five parts.
have_passed $(($(echo "$programs" | wc -l) + 4))
