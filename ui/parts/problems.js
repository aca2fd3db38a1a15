// The problems of a job in words.

import { forgetButton } from "../actions/jobs.js";
import { path } from "../base/api.js";
import { h, joined } from "../base/dom.js";
import { banner, isOpen, mark } from "../base/states.js";
import { plainLines } from "../base/terminal.js";
import { count, sentence, short, withCommands, withLocalTime, withValues } from "../base/text.js";

/** How many lines from the end of an output explain a failure, and how much is read for them. */
const LAST_LINES = 5;
const LAST_LINES_BYTES = 2_000;
/** How many banners of a kind are shown before they are unfolded. */
const BANNERS_MAX = 2;
// The words before the time in `since`, where they are not "since".
const BEFORE_SINCE = {
  late: "should have succeeded by", long: "should have ended by", lost: "at", missed: "at",
};

/**
 * The first banners, and a line that opens to show the others.
 * @param {Element[]} banners
 * @param {string} noun for one of them
 * @returns {import("../base/dom.js").Child[]}
 */
export const folded = (banners, noun) => [
  ...banners.slice(0, BANNERS_MAX),
  banners.length > BANNERS_MAX && h("details", { key: noun },
    h("summary", count(banners.length - BANNERS_MAX, `more ${noun}`)), banners.slice(BANNERS_MAX)),
];

/**
 * Lists what is certain to make a job fail, not run, run twice or notify nobody.
 * @param {{standing_problems?: object[]}} job
 * @returns {Element[]}
 */
export function standingProblems(job) {
  const problems = job.standing_problems ?? [];
  const item = ({ message, since }) =>
    banner("warning", h("b", `Standing problem since ${short(since)}:`), " ",
      withCommands(`${message}.`));
  return folded(problems.map(item), "standing problem");
}

/**
 * Lists the notifications that could not be delivered.
 * @param {{undelivered?: object[]}} job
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
  " ", h("code", "bellwether status"), " lists problems. ",
  h("a", { href: "#/jobs?state=attention" }, "Show them in Jobs"));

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
  const which = counted ? before === "at" && "last " : "including one ";
  return [
    since && `${before} ${short(since)}`,
    until && `until ${short(until)}`,
    number > 1 && `${number.toLocaleString("en")}${state.more ? "+" : ""} ${counted || "runs"}`,
    state.nodes_in_all ? `on ${state.nodes_in_all} nodes, last on ${node}`
      : node && !reason.split(/,? /).includes(node)
        && `${(number > 1 && which) || ""}on ${node}${share}`,
    state.params && `${number > 1 ? "last " : ""}${withValues(state.params)}`,
  ].filter(Boolean).join(", ");
}

/**
 * The path of the run that shows a state, for `causeOf`.
 * @param {string} name of the job
 * @param {string} [id]
 * @returns {string | undefined}
 */
export const runAddress = (name, id) => id
  && `${path("jobs", name, "executions", id)}?output_size_limit=${LAST_LINES_BYTES}`;

/**
 * The cause of a state of a job, with the last lines of the output of its run.
 * @param {object} state
 * @param {?object} [run] is ignored if it is not the one that shows the state
 * @returns {import("../base/dom.js").Child}
 */
export function causeOf({ reason, advice, execution_id: id, stopped_by: above }, run) {
  // This reason begins with a name, which must get no capital.
  if (above) return `${reason}.`;
  const isOwn = run && run.id === id;
  // The reason of a run that has ended may quote its output.
  const cause = isOwn && !isOpen(run) ? run.reason : withLocalTime(reason);
  return joined(
    [sentence(cause), advice && withCommands(advice), isOwn && lastLines(run, cause)], " ");
}

/**
 * The end of the output of a run. The last line alone is often only that of a cleanup.
 * @param {{output?: string}} run read from `runAddress`
 * @param {string} cause which may have the only line already
 * @returns {Element | false}
 */
export function lastLines({ output = "" }, cause) {
  const lines = plainLines(output).filter((line) => line.trim()).slice(-LAST_LINES);
  const isKnown = lines.length < 2 && cause.includes(lines[0]?.trim() ?? "");
  return !isKnown && h("samp.lines", lines.join("\n"));
}

/**
 * The commands that the agent recommends for a job, except the one that *Rerun* stands for.
 * @param {object[]} [remedies]
 * @returns {Element[]}
 */
export const remedyLines = (remedies = []) => remedies.filter(({ kind }) => kind !== "rerun")
  .map(({ purpose, command }) => h("p", `${purpose}: `, h("code", command)));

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

/**
 * All about one state of a job, for the details of a row.
 * @param {object} state
 * @param {?object} [run]
 * @param {string | false} [example] the name of the job, if it stands for several
 * @returns {Element}
 */
export const stateLine = (state, run, example) => h("p.cause",
  mark(state.state), " ", h("span.off", circumstancesOf(state), example && ` (${example})`),
  state.reason && [h("br"), causeOf(state, run)]);
