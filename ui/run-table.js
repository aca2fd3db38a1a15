// A table of runs, and the words for one run.

import { now, path, query } from "./api.js";
import { h, table, unseen } from "./dom.js";
import { killButton } from "./job-actions.js";
import { mark } from "./states.js";
import { away, jobLink, moment, runPath, short, span, time } from "./text.js";

/** The part of a query that asks for what the table shows. */
export const RUN_FIELDS = "output_size_limit=0&fields=id,job_name,node_name,group,state,trigger,"
  + "scheduled_for,started_at,finished_at,duration_ms,kill_at,reason,skipped_count";

/**
 * A table of runs. With `job`, all are of that job, and the table has no column for it.
 * @param {object[]} runs
 * @param {object} [job]
 * @returns {Element}
 */
export const runTable = (runs, job) => table(
  ["State", job ? null : "Job", "Started", "Duration", "Node", "Trigger", "Reason",
    unseen("Actions")],
  runs.map((run) => [
    run.id,
    mark(run.state),
    job ? null : jobLink(run.job_name),
    [h("a", { href: runPath(run) }, time(run.started_at)),
      parseInt(run.skipped_count, 10) > 1 && h("small", `${run.skipped_count} due times`)],
    duration(run),
    run.node_name && h("span.whole", run.node_name),
    h("span.whole", run.trigger),
    reasonOf(run) && h("span.off", reasonOf(run)),
    run.node_name ? killButton(run, job) : explainLink(run),
  ]));

/**
 * @param {{finished_at: string}} run
 * @returns {boolean}
 */
export const isOpen = (run) => moment(run.finished_at) === null;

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
  const isRunning = ["running", "terminating"].includes(run.state);
  const ms = isRunning ? Math.max(0, now() - moment(run.started_at)) : run.duration_ms;
  const isKnown = Number.isFinite(ms) && Boolean(run.node_name) && run.state !== "lost";
  return isKnown && h("span.whole", span(ms),
    run.usual_ms > 0 && [" ", h("small", `usually ${span(run.usual_ms)}`)]);
}

/**
 * Why a run is in its state.
 * @param {object} run
 * @returns {string}
 */
export function reasonOf(run) {
  if (run.kill_at) return `SIGTERM sent; SIGKILL ${away(run.kill_at)}`;
  if (!isOpen(run)) return run.reason;
  // The reason of a retry that waits ends with a time in UTC.
  return run.reason.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z$/, (at) => short(at));
}

/**
 * A link to the explanation of the due time of a run.
 * @param {object} run
 * @returns {Element}
 */
export const explainLink = (run) => h("a.button",
  { href: `#${path("jobs", run.job_name)}${query({ why: run.scheduled_for })}` }, "Explain");
