// The jobs that need attention, each with its cause and with what can be done about it.

import { get, getOptional, path, query } from "./api.js";
import { card, h, joined } from "./dom.js";
import { killButton, rerunButton, runButton, silenceButton } from "./job-actions.js";
import { background, draw } from "./page.js";
import { SCOPE_KEYS } from "./roles.js";
import { canRerun, isOpen } from "./run-table.js";
import { banner, colourOf, mark } from "./states.js";
import { plainLines } from "./terminal.js";
import { count, jobLink, runPath, sentence, short } from "./text.js";

/**
 * @typedef {object} Problem
 * @property {string} name of the job
 * @property {string} state gives the shape and the colour
 * @property {string} word such as "failing"
 * @property {string} when
 * @property {string} [cause] if the summary has it
 * @property {string} [runId] the run that shows the problem
 * @property {string} [dueAt] the due time at which no run started
 * @property {string} [missedId] the entry for that due time, if it can be repeated
 * @property {string} [silencedUntil]
 */

/** How many problems are shown before the list is unfolded. */
const FOLDED_MAX = 5;
/** The summary lists at most so many problems of each kind. */
const SUMMARY_MAX = 20;
const DETAILS_MAX_AGE_MS = 45_000;
/** How much of the end of an output is read for its last line. */
export const OUTPUT_END_BYTES = 400;

/**
 * The list of problems. `render` returns false if there are none.
 * @returns {{poll: (summary: object) => void, render: (summary: object) => Element | false}}
 */
export function problemList() {
  let isUnfolded = false;
  // The job and the run of each problem on the page, by the name of the job.
  let details = new Map();
  const failing = background(() => get("/jobs?status=failing&_end=1&fields=name"));
  const shownOf = (problems) => (isUnfolded ? problems : problems.slice(0, FOLDED_MAX));

  const poll = (summary) => {
    details = new Map(shownOf(problemsOf(summary)).map(({ name, runId }) => {
      const part = details.get(name) ?? background((id) => readDetails(name, id));
      part.poll(DETAILS_MAX_AGE_MS, runId);
      return [name, part];
    }));
    if (summary.attention.length === SUMMARY_MAX) failing.poll(DETAILS_MAX_AGE_MS);
  };

  const render = (summary) => {
    const problems = problemsOf(summary);
    const isCut = [summary.attention, summary.blocked, summary.unstarted]
      .some((list) => list.length === SUMMARY_MAX);
    const known = Math.max(problems.length, summary.blocked_jobs,
      (isCut && failing.value?.total) || 0);
    const toggle = () => {
      isUnfolded = !isUnfolded;
      poll(summary);
      draw();
    };
    return problems.length > 0 && card("Needs attention",
      h("span.off", `${isCut ? "at least " : ""}${count(known, "job")}`),
      h("ul.problems.steady", shownOf(problems).map((problem) =>
        problemItem(problem, details.get(problem.name)?.value))),
      (isCut || problems.length > FOLDED_MAX) && h("div.card-foot",
        problems.length > FOLDED_MAX && h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${problems.length - FOLDED_MAX} more`),
        h("a", { href: "#/jobs?status=failing" }, "All failing jobs"),
        h("a", { href: "#/runs?state=missed,skipped" }, "All runs that did not start")));
  };
  return { poll, render };
}

/**
 * Lists the notifications that could not be delivered.
 * @param {{undelivered?: object[]}} summaryOrJob
 * @returns {Element[] | undefined}
 */
export const undelivered = ({ undelivered: notifications }) =>
  notifications?.map(({ to, since, job_name: name }) => banner("warning",
    `Notification to ${to} about ${name || "a node"} failed; undelivered since ${short(since)}.`));

/**
 * The problem of one job, if the summary lists one that is not a failure.
 * @param {string} name
 * @param {?object} summary
 * @returns {Element | undefined}
 */
export function warningFor(name, summary) {
  const problem = summary && problemsOf(summary).find((one) => one.name === name);
  if (!problem || problem.state === "failed") return undefined;
  return banner("warning", h("b", sentence(problem.word).slice(0, -1)), `: ${problem.when}. `,
    problem.cause);
}

// One problem for each job: the one that `bellwether status` shows. Silenced jobs come last.
function problemsOf({ attention, blocked, unstarted }) {
  const failing = attention.filter((item) => item.failing_since);
  const others = attention.filter((item) => !item.failing_since);
  const byName = new Map();
  const candidates = [
    ...blocked.map(ofBlockedJob),
    ...failing.map(ofAlert),
    ...unstarted.map((run) => ofUnstartedRun(run, unstarted)),
    ...others.map(ofAlert),
  ];
  for (const problem of candidates) {
    const alert = attention.find((item) => item.job_name === problem.name);
    if (byName.has(problem.name)) continue;
    byName.set(problem.name, { ...problem, silencedUntil: alert?.silenced_until });
  }
  const rank = (problem) => Number(Boolean(problem.silencedUntil));
  return [...byName.values()].sort((one, other) => rank(one) - rank(other));
}

const ofBlockedJob = ({ job_name: name, since, reason, advice }) => ({
  name,
  state: "warning",
  word: "blocked",
  when: `since ${short(since)}`,
  cause: `${sentence(reason)} ${advice}`,
});

function ofAlert(alert) {
  const { job_name: name, execution_id: runId, failures_in_a_row: failures } = alert;
  if (alert.failing_since) {
    const times = failures > 1 ? `, ${failures} times in a row` : "";
    const when = `since ${short(alert.failing_since)}${times}`;
    return { name, runId, state: "failed", word: "failing", when };
  }
  if (alert.long_since) {
    const when = `should have ended by ${short(alert.long_since)}`;
    return { name, runId, state: "running", word: "slow", when };
  }
  const when = `should have succeeded by ${short(alert.late_since)}`;
  return { name, state: "warning", word: "late", when };
}

function ofUnstartedRun(run, all) {
  const times = all.filter((other) => other.job_name === run.job_name && other.state === run.state)
    .reduce((sum, other) => sum + parseInt(other.skipped_count ?? 1, 10), 0);
  return {
    name: run.job_name,
    state: run.state,
    word: run.state,
    when: `${times > 1 ? `${times} times, last ` : ""}at ${short(run.scheduled_for)}`,
    cause: sentence(run.reason),
    runId: run.node_name ? run.id : undefined,
    dueAt: run.scheduled_for,
    missedId: canRerun(run) ? run.id : undefined,
  };
}

async function readDetails(name, runId) {
  const [job, run] = await Promise.all([
    getOptional(`${path("jobs", name)}?fields=${SCOPE_KEYS},note,silence`),
    runId && getOptional(
      `${path("jobs", name, "executions", runId)}?output_size_limit=${OUTPUT_END_BYTES}`),
  ]);
  return { job, run };
}

function problemItem(problem, details) {
  const { name, state, word, when, runId } = problem;
  const job = details?.job ?? { name };
  const silencedUntil = problem.silencedUntil ?? job.silence?.until;
  // The details may still be those of the failure before.
  const run = details?.run?.id === runId ? details?.run : null;
  const cause = problem.cause ?? (run && sentence(run.reason));
  const lastLine = run && lastLineOf(run);
  return h(`li.${silencedUntil ? "off" : colourOf(state)}`, { key: name },
    h("div.problem-text",
      h("h3", joined([jobLink(name), mark(state, word), h("span.off", when),
        silencedUntil && mark("silenced", `silenced until ${short(silencedUntil)}`)], " ")),
      (cause || lastLine) && h("p.cause", cause, " ", lastLine && h("samp", lastLine)),
      job.note && h("p.note", h("b", "Note: "), job.note)),
    h("div.tools", { role: "group", "aria-label": `Actions for ${name}` },
      remedies(problem, job, run), silenceButton(job, Boolean(silencedUntil))));
}

function remedies({ name, word, runId, dueAt, missedId }, job, run) {
  if (word === "blocked") return h("a.button", { href: "#/nodes" }, "Cluster");
  if (!runId) {
    const href = `#${path("jobs", name)}${query({ why: dueAt }) || "?why"}`;
    return [h("a.button", { href }, "Explain"),
      missedId ? rerunButton(job, { id: missedId }) : runButton(job)];
  }
  const isRunning = run ? isOpen(run) : word === "slow";
  return [
    h("a.button", { href: runPath({ job_name: name, id: runId }) }, "Output"),
    isRunning ? run && killButton(run, job) : rerunButton(job, run ?? { id: runId }),
  ];
}

/**
 * The last line that a run has printed. Empty if its reason says the same.
 * @param {{output: string, reason: string}} run
 * @returns {string}
 */
export function lastLineOf({ output, reason }) {
  const line = plainLines(output).map((line) => line.trim()).findLast(Boolean) ?? "";
  return reason.includes(line) ? "" : line;
}
