// A table of runs, and the words for one run.

import { forgetButton, killButton, retryButton } from "../actions/jobs.js";
import { now, path, query } from "../base/api.js";
import { h, srOnly, table } from "../base/dom.js";
import { FAILED_STATES, isOpen, mark } from "../base/states.js";
import { plainLines } from "../base/terminal.js";
import {
  MINUTE, away, exactTime, jobLink, moment, runPath, short, span, time, withLocalTime, words,
} from "../base/text.js";
import { clipped, splitName } from "./rows.js";

/** How much of the end of an output is read for its last line. */
const OUTPUT_END_BYTES = 400;
/** The part of a query that asks for what the table shows. */
export const RUN_FIELDS = `output_size_limit=${OUTPUT_END_BYTES}&fields=id,job_name,node_name,`
  + "group,state,trigger,scheduled_for,started_at,finished_at,duration_ms,kill_at,reason,"
  + "skipped_count,attempt,nothing_to_do,exit_code,output,unknown_since,still_running,activity,"
  + "resolution";
const STATES_WITHOUT_START = ["claimed", "queued", "starting", "missed", "skipped"];
/** Runs with these triggers may start long after their due time. A backfill is a rerun. */
const LATE_TRIGGERS = ["rerun", "catchup", "retry"];

/**
 * A table of runs. With `job`, all are of that job, and the table has no column for it.
 * @param {object[]} runs
 * @param {object} [job]
 * @returns {Element}
 */
export const runTable = (runs, job) => table(
  ["State", job ? null : "Job", "Started", "Duration", "Node", "Trigger", "Reason",
    srOnly("Actions")],
  runs.map((run) => [
    run.id,
    mark(run.resolution ?? stateOf(run),
      [words(stateOf(run)), run.resolution && `, ${run.resolution}`]),
    job ? null : splitName(jobLink(run.job_name)),
    [h("a", { href: runPath(run) }, hasStarted(run)
      ? time(run.started_at)
      : h("span.whole", run.unknown_since ? "may be running " : "not started ",
        h("small", `due ${short(run.scheduled_for)}`))),
      hasStarted(run) && LATE_TRIGGERS.includes(run.trigger)
        && h("small.below.whole", "due ", dueTime(run)),
      parseInt(run.skipped_count, 10) > 1 && h("small.below", `${run.skipped_count} due times`)],
    duration(run),
    run.node_name && splitName(h("span.whole", run.node_name)),
    h("span.whole", run.trigger, run.attempt > 1 && [" ", h("small", `attempt ${run.attempt}`)]),
    reasonOf(run) && h("div.reason", clipped(briefCause(reasonOf(run), run))),
    run.node_name ? isOpen(run) && openRunTools(run, job) : explainLink(run),
  ]));

const openRunTools = (run, job) =>
  h("div.tools", retryButton(run, job), killButton(run, job), forgetButton(run, job));

const dueTime = ({ scheduled_for: at }) => (moment(at) % MINUTE ? exactTime(at) : short(at));

/**
 * A cause for a line that may be cut off. What a run has printed says more than its exit status.
 * @param {string} reason
 * @param {?object} [run]
 * @returns {import("../base/dom.js").Child}
 */
export function briefCause(reason = "", run) {
  if (!FAILED_STATES.split(",").includes(run?.state) || isOpen(run)) return withLocalTime(reason);
  const line = lastLines(run, run.reason);
  if (!line) return run.reason;
  if (run.state !== "failed" || !run.exit_code) return [run.reason, ": ", line];
  // The exit status of an HTTP job adds nothing to the status of the response.
  if (/^HTTP status [45]\d\d$/.test(line.textContent)) return line;
  return [line, " ", h("small", `status ${run.exit_code}`)];
}

/**
 * The last three lines of the output of a run, without those that its `cause` has already.
 * @param {{output?: string}} run
 * @param {string} cause
 * @returns {Element | false}
 */
function lastLines({ output = "" }, cause) {
  const lines = plainLines(output).map((line) => line.trim()).filter(Boolean).slice(-3);
  // A single word may be in the cause by chance.
  const unsaid = lines.filter((line) => !line.includes(" ") || !cause.includes(line));
  // The status of a response follows its body.
  const shown = /^HTTP status \d{3}$/.test(unsaid.at(-1)) ? unsaid.slice(-1) : unsaid;
  return shown.length > 0 && h("samp", shown.join(" | "));
}

/**
 * The word for the state of a run.
 * @param {{state: string, activity?: string}} run
 * @returns {string}
 */
export const stateOf = (run) => run.activity ?? run.state;

/**
 * Whether the `started_at` of a run is that of a process.
 * @param {object} run
 * @returns {boolean}
 */
export function hasStarted(run) {
  // A run can be killed while it waits. Only then does it have a reason.
  if (stateOf(run) === "terminating") return !run.reason;
  if (run.nothing_to_do) return true;
  return Boolean(run.node_name) && !STATES_WITHOUT_START.includes(run.state);
}

/**
 * Whether a run has ended, and stands for a single due time.
 * @param {object} run
 * @returns {boolean}
 */
export const canRerun = (run) => !isOpen(run) && parseInt(run.skipped_count ?? 1, 10) === 1;

/**
 * How long a run took or has taken until now, beside its usual duration. Nothing if it has not
 * started, or if its end is unknown.
 * @param {object} run
 * @returns {Element | false}
 */
export function duration(run) {
  const ms = isOpen(run) ? Math.max(0, now() - moment(run.started_at)) : run.duration_ms;
  const isKnown = hasStarted(run) && !["lost", "unknown"].includes(stateOf(run));
  return isKnown && h("span.whole", span(ms),
    Number.isFinite(run.usual_ms) && [" ", h("small", `usually ${span(run.usual_ms)}`)]);
}

/**
 * Why a run is in its state.
 * @param {object} run
 * @returns {string}
 */
export function reasonOf(run) {
  if (run.kill_at) return `SIGTERM sent; SIGKILL ${away(run.kill_at)}`;
  if (run.unknown_since) return `${run.reason} (last seen at ${short(run.unknown_since)})`;
  return isOpen(run) ? withLocalTime(run.reason) : run.reason;
}

/**
 * A link to the explanation of the due time of a run.
 * @param {object} run
 * @returns {Element}
 */
export const explainLink = (run) => h("a.button",
  { href: `#${path("jobs", run.job_name)}${query({ why: run.scheduled_for })}` }, "Explain");
