// The runs of all jobs, newest first. The URL has the filters, so it can be kept or sent.

import { get, now, path, query } from "./api.js";
import { choices, form, h, input, table } from "./dom.js";
import { action, draw, may } from "./page.js";
import { away, count, jobLink, mark, moment, quote, runPath, short, span, time } from "./text.js";

const PAGE = 50;
/** The part of a query that keeps the runs of a list small. */
export const SLIM = "output_size_limit=0&fields=id,job_name,node_name,group,state,trigger,"
  + "scheduled_for,started_at,finished_at,kill_at,reason,skipped_count";
export const OPEN = "claimed,queued,starting,running,terminating";
const STATES = [
  ["All", "all"],
  ["Failed", "failed,timed_out,lost"],
  ["Not started", "missed,skipped"],
  ["Succeeded", "succeeded"],
  ["Open", OPEN],
];
const FIELDS = [["job", "Job"], ["node", "Node"], ["since", "Since, e.g. 2d"], ["until", "Until"]];

export function runsView({ state = "all", before, ...filters }) {
  const here = (more) => `#/runs${query({ state, ...filters, ...more })}`;
  // The newest run on the page. Newer ones wait until the user requests them.
  let newest = null;
  const showNewer = () => {
    newest = null;
    draw();
  };
  const options = Object.entries(filters).map(([key, value]) =>
    `${key === "job" ? "" : ` --${key}`} ${quote(value)}`);
  return {
    title: "Runs",
    command: `bellwether runs${options.join("")}${state === "all" ? "" : ` --state ${state}`}`,
    load: () => get(`/executions${query({ state, ...filters, before, _end: PAGE })}&${SLIM}`),
    render: (runs) => {
      newest ??= runs[0]?.group;
      const fresh = runs.filter((run) => run.group > newest);
      return [
        choices("States", STATES.map(([label, value]) =>
          [label, here({ state: value }), value === state])),
        form((values) => { location.hash = here(values); },
          FIELDS.map(([name, label]) => input(name, label, filters[name])),
          h("button", "Filter")),
        h("p", { "aria-live": "polite" }, fresh.length > 0
          && h("button", { onclick: showNewer }, count(fresh.length, "new run"))),
        runs.length
          ? runTable(runs.filter((run) => run.group <= newest))
          : h("p", "No matching runs."),
        h("nav.tools", { "aria-label": "Pages" },
          before && h("a", { href: here({}) }, "Newest"), " ",
          runs.length === PAGE && h("a", { href: here({ before: runs.at(-1).id }) }, "Older")),
      ];
    },
  };
}

/** How long a run took, or has taken until now, in milliseconds. */
const took = (run) => (moment(run.finished_at) ?? now()) - moment(run.started_at);

export const isOpen = (run) => moment(run.finished_at) === null;

/** A table of runs, without the name of the job if all are of one. */
export function runTable(runs, isOfOne) {
  const longest = Math.max(1, ...runs.map(took));
  return table(null, runs.map((run) => [run.id,
    mark(run.state),
    isOfOne ? null : jobLink(run.job_name),
    [h("a", { href: runPath(run) }, time(run.started_at)),
      run.skipped_count > 1 && ` ${run.skipped_count} times`],
    run.node_name,
    run.node_name && duration(run, isOfOne ? longest : run.usual_ms),
    h("span.off", [run.trigger !== "schedule" && run.trigger, reasonOf(run)]
      .filter(Boolean).join(": ")),
    killButton(run) || (!run.node_name && h("a",
      { href: `#${path("jobs", run.job_name)}${query({ why: run.scheduled_for })}` }, "Why?"))]));
}

/** The duration of a run, with a bar that is full at `whole` milliseconds. */
export const duration = (run, whole = run.usual_ms) => [
  whole > 0 && h("svg.bar", { "aria-hidden": "true" },
    h("rect", { width: `${(100 * took(run)) / whole}%`, height: "100%" })),
  span(took(run)),
  run.usual_ms > 0 && h("small", `usually ${span(run.usual_ms)}`)];

/** Why a run is in its state. */
export function reasonOf(run) {
  if (run.kill_at) return `SIGTERM sent; SIGKILL ${away(run.kill_at)}`;
  if (!isOpen(run)) return run.reason;
  // The reason of a retry that waits ends with a time in UTC.
  return run.reason.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z$/, (at) => short(at));
}

export const killButton = (run) => isOpen(run) && !run.kill_at && may("run") && action("Kill",
  `bellwether kill ${run.id}`, `The run of ${run.job_name} is being killed.`,
  path("jobs", run.job_name, "executions", run.id, "kill"),
  { asks: `Kill the run on ${run.node_name}?` });
