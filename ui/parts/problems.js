// The jobs that need attention, each with its cause and with what can be done about it.

import { button } from "../actions/dialog.js";
import {
  actionOn, forgetButton, killButton, rerunButton, runButton, silenceButton,
} from "../actions/jobs.js";
import { readAwaited } from "../actions/requests.js";
import { rerunAction, rerunUndoneButton } from "../actions/reruns.js";
import { parameter, remember } from "../base/address.js";
import { getOptional, path, query } from "../base/api.js";
import { card, h, joined } from "../base/dom.js";
import { groupLink, namesIn, partLine } from "../base/groups.js";
import { SCOPE_KEYS, may } from "../base/roles.js";
import { banner, colourOf, isOpen, mark } from "../base/states.js";
import {
  count, jobLink, runPath, sentence, short, withLinks, withLocalTime, withValues,
} from "../base/text.js";
import { background, draw } from "../shell/page.js";
import { OUTPUT_END_BYTES, lastLine } from "./run-table.js";

/** How many problems are shown before the list is unfolded. */
const FOLDED_MAX = 5;
/** The same for each kind of banner above it, and for the causes of a group. */
const BANNERS_MAX = 2;
const CAUSES_MAX = 3;
/** The summary estimates a higher number of jobs with problems. */
const COUNTED_MAX = 100;
const DETAILS_MAX_AGE_MS = 45_000;
const DETAIL_KEYS = `${SCOPE_KEYS},note,params,silence,planned_silences,parent_job`;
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
  const details = detailsOfJobs(readDetails);
  const shownOf = (groups) => (isUnfolded ? groups : groups.slice(0, FOLDED_MAX));
  const poll = (summary) => details.poll(
    shownOf(groupsOf(summary) ?? []).flatMap((group) => troubled(group).slice(0, CAUSES_MAX)));

  const render = (summary) => {
    const groups = groupsOf(summary);
    if (!groups) return statesUnknown();
    const total = summary.problem_jobs;
    const listed = groups.flatMap(troubled).flatMap(({ nodes }) => nodes ?? [null]).length;
    const isCut = total > listed;
    const toggle = () => {
      isUnfolded = !isUnfolded;
      remember({ problems: isUnfolded && "all" });
      poll(summary);
      draw();
    };
    const item = (group) => (group.jobs > 1 ? groupItem(group, details.of)
      : problemItem(group.parts[0], details.of(group.parts[0])));
    return groups.length > 0 && card("Needs attention",
      h("span.off", `${isCut && total > COUNTED_MAX ? "about " : ""}${count(total, "job")}`),
      h("ul.problems.steady", shownOf(groups).map(item)),
      (isCut || groups.length > FOLDED_MAX) && h("div.card-foot",
        groups.length > FOLDED_MAX && h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${groups.length - FOLDED_MAX} more`),
        h("a", { href: "#/jobs?state=attention" }, "All jobs that need attention"),
        h("a", { href: "#/runs?state=missed,skipped" }, "All runs that did not start")));
  };
  return { poll, render };
}

// A leader of 0.3.0 has no groups.
const groupsOf = ({ problem_groups: groups, problems }) =>
  groups ?? problems?.map((job) => ({ jobs: 1, parts: [job] }));

/**
 * The parts of a group that need attention.
 * @param {{parts: object[]}} group
 * @returns {object[]}
 */
export const troubled = ({ parts }) => parts.filter(({ states }) => states.length > 0);

/**
 * Keeps what `read` finds out about each job with a problem, until that or its silence changes.
 * @param {(name: string, runId?: string) => Promise<any>} read
 * @returns {{poll: (jobs: object[]) => void, of: (job: {job_name: string}) => any}}
 */
export function detailsOfJobs(read) {
  let known = new Map();
  return {
    poll(jobs) {
      known = new Map(jobs.map(({ job_name: name, states: [worst], silenced_until: until }) => {
        const part = known.get(name) ?? background((key) => read(name, JSON.parse(key).id));
        part.poll(DETAILS_MAX_AGE_MS, JSON.stringify({ id: worst.execution_id, until }));
        return [name, part];
      }));
    },
    of: ({ job_name: name }) => known.get(name)?.value,
  };
}

// The first banners, and a line that opens to show the others.
const folded = (banners, noun) => [
  ...banners.slice(0, BANNERS_MAX),
  banners.length > BANNERS_MAX && h("details", { key: noun },
    h("summary", count(banners.length - BANNERS_MAX, `more ${noun}`)), banners.slice(BANNERS_MAX)),
];

/**
 * Lists what is certain to make a job fail, not run, run twice or notify nobody.
 * @param {?{standing_problems?: object[]}} summaryOrJob
 * @returns {Element[]}
 */
export function standingProblems(summaryOrJob) {
  const problems = summaryOrJob?.standing_problems ?? [];
  const item = ({ message, since }) =>
    banner("warning", h("b", `Standing problem since ${short(since)}:`), ` ${message}.`);
  return folded(problems.map(item), "standing problem");
}

/**
 * Lists the notifications that could not be delivered.
 * @param {{undelivered?: object[]}} summaryOrJob
 * @returns {Element[]}
 */
export const undelivered = ({ undelivered: notifications = [] }) => folded(
  notifications.map(({ to, since, job_name: name, reason }) => banner("warning",
    `Notification to ${to} about ${name || "a node"} failed; undelivered since ${short(since)}.`,
    reason && h("p.cause", sentence(reason)))), "undelivered notification");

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
  const times = state.params ? "times" : "times in a row";
  const counted = word === "failing" ? times : before === "at" && "due times in all";
  const share = nodes > 1 ? ` (${state.failed_nodes} of ${nodes})` : "";
  return [
    since && `${before} ${short(since)}`,
    until && `until ${short(until)}`,
    number > 1 && `${number.toLocaleString("en")}${state.more ? "+" : ""} ${counted || "runs"}`,
    state.nodes_in_all ? `on ${state.nodes_in_all} nodes, last on ${node}`
      : node && !reason.split(/,? /).includes(node)
        && `${before === "at" && number > 1 ? "last " : ""}on ${node}${share}`,
    state.params && `${number > 1 ? "last " : ""}${withValues(state.params)}`,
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
 * @returns {import("../base/dom.js").Child}
 */
export function causeOf({ reason, advice, execution_id: id }, run) {
  const isOwn = run && run.id === id;
  // The reason of a run that has ended may quote its output.
  const cause = isOwn && !isOpen(run) ? run.reason : withLocalTime(reason);
  return joined([sentence(cause), advice, isOwn && lastLine(run, cause)], " ");
}

/**
 * The buttons for a state whose cause is a node. Null for other states.
 * @param {object} state
 * @param {object} job
 * @returns {?import("../base/dom.js").Child[]}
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
    getOptional(`${path("jobs", name)}?fields=${DETAIL_KEYS}`),
    readRun(name, runId),
  ]);
  return { job, run, awaited: job && await readAwaited(job) };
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
      others.map((other) =>
        h("p", headline(other), other.reason !== worst.reason && [": ", causeOf(other)])),
      silencedUntil && silenceOf(job), noteOf(job)),
    h("div.tools", { role: "group", "aria-label": `Actions for ${name}` },
      remedies(worst, job, run, details), silenceButton(job, Boolean(silencedUntil))));
}

const silenceOf = ({ silence }) => silence && h("p.note",
  h("b", `Silenced by ${silence.author}`), silence.note && [": ", withLinks(silence.note)]);

const noteOf = ({ note }) => note && h("p.note", h("b", "Note: "), withLinks(note));

/**
 * The line for a part of a group that needs attention.
 * @param {object} group
 * @param {object} part
 * @param {?object} [run] the one that shows the problem of its first job
 * @returns {Element}
 */
export function problemLine(group, part, run) {
  const [worst] = part.states;
  const isOfOne = part.nodes.length === 1;
  // The advice and the output are those of the first host.
  const cause = causeOf(isOfOne ? worst : { ...worst, advice: "" }, run);
  const hasLine = !isOfOne && run && run.id === worst.execution_id && lastLine(run, run.reason);
  const output = worst.execution_id && worst.state !== "missed"
    && h("a", { href: runPath({ job_name: part.job_name, id: worst.execution_id }) }, "Output");
  return partLine(group, part, [cause, hasLine && h("small", ` on ${part.nodes[0]}`)],
    joined([circumstancesOf({ ...worst, node_name: "" }), !isOfOne && worst.advice, output], ". "));
}

function groupItem(group, detailsOf) {
  const parts = troubled(group);
  const job = detailsOf(parts[0])?.job ?? { name: parts[0].job_name };
  const loud = parts.filter((part) => !part.silenced_until);
  const owing = parts.filter(({ states }) =>
    states.some(({ state }) => ["failing", "missed"].includes(state)));
  const silence = loud.length ? actionOn("silence", namesIn(group, loud))
    : actionOn("unsilence", namesIn(group, parts));
  return h(`li.${loud.length ? colourOf(loud[0].state) : "off"}`,
    { key: `${group.name}/${group.file}` },
    h("div.problem-text",
      h("h3", groupLink(group.name), " ", h("span", group.text)),
      parts.slice(0, CAUSES_MAX).map((part) => problemLine(group, part, detailsOf(part)?.run)),
      parts.length > CAUSES_MAX && h("p", h("a", { href: `#/jobs${query({ group: group.name })}` },
        count(parts.length - CAUSES_MAX, "more cause"))),
      !loud.length && silenceOf(job), noteOf(job)),
    h("div.tools", { role: "group", "aria-label": `Actions for ${group.name}` },
      h("a.button", { href: `#/runs${query({ job: group.name })}` }, "Runs"),
      owing.length > 0 && may("run", job) && button(rerunAction(namesIn(group, owing))),
      may("write", job) && button(silence)));
}

function remedies(worst, job, run, details) {
  const { state, execution_id: id, scheduled_for: dueAt } = worst;
  const ofNode = nodeRemedies(worst, job);
  if (ofNode) return ofNode;
  if (!id || ["missed", "late"].includes(state)) {
    const href = `#${path("jobs", job.name)}${query({ why: dueAt }) || "?why"}`;
    return [h("a.button", { href }, "Explain"),
      state === "missed" ? rerunUndoneButton(job, worst) : details && runOrCause(job, details)];
  }
  return [
    h("a.button", { href: runPath({ job_name: job.name, id }) }, "Output"),
    state === "long" ? run && killButton(run, job)
      : state === "failing" ? rerunUndoneButton(job, worst) : rerunButton(job, { id }),
  ];
}

// A child would run without the work of its parent, and again after that.
const runOrCause = (job, { awaited }) => (awaited
  ? h("a.button", { href: `#${path("jobs", awaited.name)}`, title: awaited.name }, "Show the cause")
  : runButton(job));
