// One job: its state, what it runs when and where, its history, and its versions.

import { get, getOptional, path, query } from "./api.js";
import { card, facts, form, h, input, joined } from "./dom.js";
import { deleteButton, disableButton, runButton, silenceButton } from "./job-actions.js";
import { commandOf, jobFacts } from "./job-facts.js";
import { background } from "./page.js";
import { historyPlot, readHistory } from "./plot.js";
import { OUTPUT_END_BYTES, lastLineOf, undelivered, warningFor } from "./problems.js";
import { may } from "./roles.js";
import { RUN_FIELDS, isOpen, runTable } from "./run-table.js";
import { FAILED_STATES, banner, stateOfJob } from "./states.js";
import { away, runPath, sentence, short, stamp, time, zoneOf } from "./text.js";
import { timeline } from "./timeline.js";
import { versionList } from "./versions.js";

const RUNS_SHOWN = 10;
const DUE_TIMES_SHOWN = 5;
const SUMMARY_MAX_AGE_MS = 15_000;

/**
 * Shows a job. With `why`, it also explains that time, or the newest one without a success.
 * @param {string} name
 * @param {string} [why]
 * @returns {import("./page.js").View}
 */
export function jobView(name, why) {
  const lane = timeline(name);
  const versions = versionList(name);
  const summary = background(() => get("/summary"));
  // What changes only together with the job or its runs.
  let details = {};
  return {
    title: name,
    parents: [["Jobs", "#/jobs"]],
    command: why === undefined ? `bellwether job show ${name}` : `bellwether why ${name} ${why}`,
    isLive: ({ runs }) => runs?.some(isOpen),
    async load() {
      let job, runs;
      try {
        [job, runs] = await Promise.all([
          get(path("jobs", name)),
          get(`${path("jobs", name, "executions")}?state=all&_end=${RUNS_SHOWN}&${RUN_FIELDS}`),
        ]);
      } catch (failure) {
        if (failure.status === 404 && await versions.loadOfDeleted()) return {};
        throw failure;
      }
      const state = JSON.stringify([job, runs.tag]);
      if (details.state !== state) details = { state, ...await readDetails(job, why) };
      summary.poll(SUMMARY_MAX_AGE_MS, state);
      lane.poll(1);
      versions.poll(job);
      return { ...details, job: { ...job, ...details.derived }, runs };
    },
    tools: ({ job }) => job && tools(job),
    render: ({ job, runs, dueTimes, history, failure, explanation }) => (job ? [
      status(job, failure, warningFor(name, summary.value)),
      silenceOf(job),
      job.warnings?.map((warning) => banner("warning", sentence(warning))),
      undelivered(job),
      explanation && explain(name, explanation),
      h("div.columns", { key: "facts" },
        card("Overview", null, facts([["Command", commandOf(job)], ...jobFacts(job)])),
        nextRuns(job, dueTimes)),
      history.length > 0 && historyPlot(name, history),
      lane.render(),
      lastRuns(job, runs),
      h("div.columns.even", { key: "definition" },
        versions.render(job), card("Definition", null, h("pre", job.file))),
    ] : [banner("disabled", h("b", "This job was deleted.")), versions.render({ name })]),
  };
}

async function readDetails({ name, failures_in_a_row: failures }, why) {
  const own = path("jobs", name);
  const [derived, dueTimes, history, failed, explanation] = await Promise.all([
    get(`${own}?fields=schedule_text,open_runs,file`),
    get(`${own}/next?count=${DUE_TIMES_SHOWN}`),
    readHistory(name),
    failures > 0 && getOptional(`${own}/executions?state=${FAILED_STATES},killed&_end=1`
      + `&output_size_limit=${OUTPUT_END_BYTES}`),
    why !== undefined && get(`${own}/why${query({ at: why })}`),
  ]);
  return { derived, dueTimes, history, failure: failed?.[0], explanation };
}

const tools = (job) => [
  runButton(job, { class: "main", "data-key": "r" }),
  may("write", job) && [
    h("a.button", { key: "edit", href: `#${path("jobs", job.name, "edit")}`, "data-key": "e" },
      "Edit"),
    h("a.button", { key: "copy", href: `#/new${query({ from: job.name })}` }, "Duplicate"),
  ],
  silenceButton(job, Boolean(job.silence)),
  disableButton(job),
  deleteButton(job),
];

function status(job, failure, warning) {
  const [state, word] = stateOfJob(job);
  const next = job.next && ` The next run is ${away(job.next)}.`;
  if (job.disabled) {
    const until = job.disabled_until && ` until ${short(job.disabled_until)}`;
    const reason = job.disabled_reason;
    return banner(state, h("b", "Disabled", until), reason ? `: ${reason}` : ".");
  }
  const failures = job.failures_in_a_row;
  if (!failures) {
    const text = { running: "Running", waiting: "It has not run yet" }[state];
    return warning ?? banner(state, h("b", text ?? `Last run: ${word}`, "."), next);
  }
  const href = `#/runs${query({ job: job.name, state: FAILED_STATES })}`;
  // The agent counts only the failures that are still in the history.
  const atLeast = failures >= job.keep ? "at least " : "";
  const times = failures > 1 ? `${failures} times in a row` : "once";
  const success = job.last_success && ` The last success was ${away(job.last_success)}.`;
  return [warning, banner("failed",
    h("b", "Failed ", h("a", { href }, atLeast, times), "."),
    success, next, failure && causeOf(failure))];
}

const causeOf = (run) => h("p.cause", joined([
  sentence(run.reason),
  lastLineOf(run) && h("samp", lastLineOf(run)),
  h("a", { href: runPath(run) }, "Output"),
], " "));

const silenceOf = ({ silence }) => silence && banner("silenced",
  h("b", `Silenced until ${short(silence.until)}`), silence.author && ` by ${silence.author}`,
  silence.note ? `: ${silence.note}` : ".");

const nextRuns = (job, dueTimes) => card("Next runs", h("span.off", zoneOf(job)),
  dueTimes.length && !job.disabled
    ? h("ol.due-times", dueTimes.map((at) => h("li", time(at, job))))
    : h("p.empty", job.parent_job ? "It runs after its parent." : "No run is scheduled."));

const lastRuns = (job, runs) => card("Last runs",
  h("div.tools",
    h("a", { href: `#${path("jobs", job.name)}?why`, "data-key": "w" }, "Explain a due time"),
    h("a", { href: `#/runs${query({ job: job.name })}` }, "All runs")),
  runs.length ? runTable(runs, job) : h("p.empty", "There are no runs."));

const explain = (name, { text, advice, at, timezone }) => card("Why did it run, or not?", null,
  h("div.card-body", h("p", text), advice && h("p", advice),
    form(({ why }) => { location.hash = path("jobs", name) + (query({ why }) || "?why"); },
      input("why", `Due time in ${timezone}`, stamp(at, timezone)), h("button", "Explain"))));
