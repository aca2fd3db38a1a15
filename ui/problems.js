// The jobs that need attention, each with its cause and with what can be done about it.

import { parameter, remember } from "./address.js";
import { getOptional, path, query } from "./api.js";
import { card, h, joined } from "./dom.js";
import { forgetButton, killButton, rerunButton, runButton, silenceButton } from "./job-actions.js";
import { background, draw } from "./page.js";
import { SCOPE_KEYS } from "./roles.js";
import { canRerun } from "./run-table.js";
import { banner, colourOf, isOpen, mark } from "./states.js";
import { plainLines } from "./terminal.js";
import { count, jobLink, runPath, sentence, short, withLinks, withLocalTime } from "./text.js";

/** How many problems are shown before the list is unfolded. */
const FOLDED_MAX = 5;
/** The summary estimates a higher number of jobs with problems. */
const COUNTED_MAX = 100;
const DETAILS_MAX_AGE_MS = 45_000;
/** How much of the end of an output is read for its last line. */
const OUTPUT_END_BYTES = 400;
// The words before the time in `since`, where they are not "since".
const BEFORE_SINCE = {
  late: "should have succeeded by", long: "should have ended by", lost: "at", missed: "at",
};

/**
 * The list of problems. `render` returns false if there are none.
 * @returns {{poll: (summary: object) => void, render: (summary: object) => Element | false}}
 */
export function problemList() {
  let isUnfolded = parameter("problems") === "all";
  // The job and the run of each problem on the page, by the name of the job.
  let details = new Map();
  const shownOf = (problems) => (isUnfolded ? problems : problems.slice(0, FOLDED_MAX));

  const poll = ({ problems = [] }) => {
    details = new Map(shownOf(problems).map(({ job_name: name, states: [worst] }) => {
      const part = details.get(name) ?? background((id) => readDetails(name, id));
      part.poll(DETAILS_MAX_AGE_MS, worst.execution_id);
      return [name, part];
    }));
  };

  const render = (summary) => {
    const { problems, problem_jobs: total } = summary;
    if (!problems) return statesUnknown();
    const isCut = total > problems.length;
    const toggle = () => {
      isUnfolded = !isUnfolded;
      remember({ problems: isUnfolded && "all" });
      poll(summary);
      draw();
    };
    return problems.length > 0 && card("Needs attention",
      h("span.off", `${total > COUNTED_MAX ? "about " : ""}${count(total, "job")}`),
      h("ul.problems.steady", shownOf(problems).map((problem) =>
        problemItem(problem, details.get(problem.job_name)?.value))),
      (isCut || problems.length > FOLDED_MAX) && h("div.card-foot",
        problems.length > FOLDED_MAX && h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${problems.length - FOLDED_MAX} more`),
        h("a", { href: "#/jobs?state=failing" }, "All failing jobs"),
        h("a", { href: "#/runs?state=missed,skipped" }, "All runs that did not start")));
  };
  return { poll, render };
}

/**
 * Lists what is certain to make a job fail, not run, run twice or notify nobody.
 * @param {?{standing_problems?: object[]}} summaryOrJob
 * @returns {Element[]}
 */
export function standingProblems(summaryOrJob) {
  const problems = summaryOrJob?.standing_problems ?? [];
  const item = ({ message, since }) =>
    banner("warning", h("b", `Standing problem since ${short(since)}:`), ` ${message}.`);
  const rest = problems.slice(FOLDED_MAX);
  return [
    ...problems.slice(0, FOLDED_MAX).map(item),
    rest.length > 0 && h("details",
      h("summary", count(rest.length, "more standing problem")), rest.map(item)),
  ];
}

/**
 * Lists the notifications that could not be delivered.
 * @param {{undelivered?: object[]}} summaryOrJob
 * @returns {Element[] | undefined}
 */
export const undelivered = ({ undelivered: notifications }) =>
  notifications?.map(({ to, since, job_name: name, reason }) => banner("warning",
    `Notification to ${to} about ${name || "a node"} failed; undelivered since ${short(since)}.`,
    reason && h("p.cause", sentence(reason))));

/**
 * What a view shows in place of the states of jobs if the leader does not tell them.
 * @returns {Element}
 */
export const statesUnknown = () => banner("warning", h("b", "The states of jobs are not known."),
  " The leader may have an older version. ", h("code", "bellwether status"), " lists problems.");

/**
 * When, how often and where a state of a job applies, such as "since 03:00, on web2 (1 of 3)".
 * @param {object} state one of the `states` of a job
 * @returns {string}
 */
export function circumstancesOf(state) {
  const { state: word, until, count: number, node_name: node, nodes, reason } = state;
  const since = word === "missed" ? state.scheduled_for : state.since;
  const before = BEFORE_SINCE[word] ?? "since";
  const counted = word === "failing" ? "times in a row" : before === "at" && "due times in all";
  return [
    since && `${before} ${short(since)}`,
    until && `until ${short(until)}`,
    number > 1 && `${number.toLocaleString("en")}${state.more ? "+" : ""} ${counted || "runs"}`,
    node && !reason.split(/,? /).includes(node)
      && `on ${node}${nodes > 1 ? ` (${state.failed_nodes} of ${nodes})` : ""}`,
  ].filter(Boolean).join(", ");
}

/**
 * Reads the run that shows a state, for `causeOf`.
 * @param {string} name of the job
 * @param {string} [id]
 * @returns {Promise<?object> | undefined}
 */
export const readRun = (name, id) => id
  && getOptional(`${path("jobs", name, "executions", id)}?output_size_limit=${OUTPUT_END_BYTES}`);

/**
 * The cause of a state of a job, with the last line of the output of its run.
 * @param {object} state
 * @param {?object} [run] is ignored if it is not the one that shows the state
 * @returns {import("./dom.js").Child}
 */
export function causeOf({ reason, advice, execution_id: id }, run) {
  const isOwn = run && run.id === id;
  // The reason of a run that has ended may quote its output.
  const cause = isOwn && !isOpen(run) ? run.reason : withLocalTime(reason);
  const line = isOwn && plainLines(run.output).map((line) => line.trim()).findLast(Boolean);
  return joined([sentence(cause), advice, line && !cause.includes(line) && h("samp", line)], " ");
}

/**
 * The buttons for a state whose cause is a node. Null for other states.
 * @param {object} state
 * @param {object} job
 * @returns {?import("./dom.js").Child[]}
 */
export function nodeRemedies({ state, since, execution_id: id, blocked_by: blocker }, job) {
  if (!["blocked", "unknown"].includes(state)) return null;
  const run = state === "unknown" ? { id, job_name: job.name, unknown_since: since } : blocker;
  const isOwn = run?.job_name === job.name;
  return [
    run && forgetButton(run, isOwn ? job : undefined, `Forget the ${isOwn ? "" : "blocking "}run`),
    h("a.button", { href: "#/nodes" }, "Cluster"),
  ];
}

async function readDetails(name, runId) {
  const [job, run] = await Promise.all([
    getOptional(`${path("jobs", name)}?fields=${SCOPE_KEYS},note,params,planned_silences`),
    readRun(name, runId),
  ]);
  return { job, run };
}

function problemItem({ job_name: name, states, silenced_until: silencedUntil }, details) {
  const [worst, ...others] = states;
  const job = details?.job ?? { name };
  // The details may still be those of the failure before.
  const run = details?.run?.id === worst.execution_id ? details?.run : null;
  const headline = (one) => [mark(one.state), " ", h("span.off", circumstancesOf(one))];
  return h(`li.${silencedUntil ? "off" : colourOf(worst.state)}`, { key: name },
    h("div.problem-text",
      h("h3", joined([jobLink(name), headline(worst),
        silencedUntil && mark("silenced", `silenced until ${short(silencedUntil)}`)], " ")),
      h("p.cause", causeOf(worst, run)),
      others.map((other) => h("p", headline(other), ": ", causeOf(other))),
      job.note && h("p.note", h("b", "Note: "), withLinks(job.note))),
    h("div.tools", { role: "group", "aria-label": `Actions for ${name}` },
      remedies(worst, job, run), silenceButton(job, Boolean(silencedUntil))));
}

function remedies(worst, job, run) {
  const { state, execution_id: id, scheduled_for: dueAt } = worst;
  const ofNode = nodeRemedies(worst, job);
  if (ofNode) return ofNode;
  if (!id || ["missed", "late"].includes(state)) {
    const href = `#${path("jobs", job.name)}${query({ why: dueAt }) || "?why"}`;
    return [h("a.button", { href }, "Explain"),
      state !== "missed" ? runButton(job)
        : run && (canRerun(run) ? rerunButton(job, run) : runButton(job))];
  }
  return [
    h("a.button", { href: runPath({ job_name: job.name, id }) }, "Output"),
    state === "long" ? run && killButton(run, job) : rerunButton(job, { id }),
  ];
}
