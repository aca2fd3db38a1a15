// How states look. Each has a shape, a word and a colour, so colour is never the only cue.

import { h } from "./dom.js";
import { moment, words } from "./text.js";

const RING = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 1 0 0-13";
const TICK = `${RING}M5 8.3l2 2l4-4.3`;
const DIAMOND = "M8 1l7 7l-7 7l-7-7z";

// `name` is the class that gives the colour, and `shape` a path in a square of 16 units.
const FAMILIES = [
  { name: "fine", shape: TICK, states: ["succeeded", "alive", "fine"] },
  { name: "off", shape: TICK, states: ["mended", "recovered", "acknowledged", "ended"] },
  {
    name: "broken",
    shape: `${RING}M5.7 5.7l4.6 4.6m0-4.6l-4.6 4.6`,
    states: ["failed", "timed_out", "lost", "failing", "no_response", "disk_full", "no_launcher"],
  },
  {
    name: "absent",
    shape: `${DIAMOND}M8 5v3.3m0 2.4v.1`,
    states: [
      "missed", "blocked", "unknown", "late", "warning", "disk_low", "undelivered", "misconfigured",
      "retrying", "stopped",
    ],
  },
  {
    name: "live",
    shape: `${RING}M6.7 5.5l3.8 2.5l-3.8 2.5z`,
    states: ["starting", "running", "terminating", "long"],
  },
  { name: "off", shape: RING, states: ["idle", "repeated", "not_needed", "no_run"] },
  { name: "off", shape: "M2 6h2.5L8 3v10l-3.5-3H2zM11 6l4 4m0-4l-4 4", states: ["silenced"] },
  { name: "off", shape: DIAMOND, states: ["skipped"] },
  { name: "off", shape: `${RING}M6 6h4v4h-4z`, states: ["killed", "cancelled"] },
  {
    name: "off",
    shape: `${RING}M6.5 5.7v4.6m3-4.6v4.6`,
    states: ["disabled", "paused", "suspended", "drained", "left", "away"],
  },
  { name: "off", shape: `${RING}M8 4.7v3.5l2.2 1.3`, states: ["claimed", "queued", "waiting"] },
];

// The letters in the key `recent` of a job.
const OUTCOMES = {
  s: "succeeded", f: "failed", t: "timed_out", l: "lost", m: "missed", k: "killed",
};

/** The states of the runs that have not ended, as the API's parameter `state`. */
export const OPEN_STATES = "claimed,queued,starting,running,terminating";
/** The same for the runs that `bellwether runs --failed` lists. */
export const FAILED_STATES = "failed,timed_out,killed,lost";
/** The same with the misses. */
export const UNDONE_STATES = `${FAILED_STATES},missed`;

const familyOf = (state) =>
  FAMILIES.find(({ states }) => states.includes(state)) ?? FAMILIES.at(-1);

const PROBLEMS = ["blocked", "unknown", "failing", "lost", "missed", "late", "long"];

/**
 * Whether a state of a job needs attention.
 * @param {{state: string}} state
 * @returns {boolean}
 */
export const isProblem = ({ state }) => PROBLEMS.includes(state);

/**
 * The states of a job as people read them: without those that only follow from another one, and
 * with "disabled" or "paused" for a suspension.
 * @param {{states: object[]}} job
 * @returns {object[]}
 */
export const shownStates = ({ states }) => states.filter(({ secondary }) => !secondary)
  .map((one) => (one.kind ? { ...one, state: one.kind, reason: one.note ?? "" } : one));

/**
 * Whether a one-off job has a stage that is not fine, and no problem that says more.
 * @param {{stage?: string, states?: object[]}} job
 * @returns {boolean}
 */
export const isUndone = ({ stage, states = [] }) =>
  ["retrying", "failed", "cancelled", "missed"].includes(stage) && !states.some(isProblem);

/**
 * The class that gives a state its colour.
 * @param {string} state
 * @returns {string}
 */
export const colourOf = (state) => familyOf(state).name;

/**
 * The shape of a state in its colour.
 * @param {string} state
 * @returns {Element}
 */
export const icon = (state) => h(`svg.icon.${colourOf(state)}`,
  { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: familyOf(state).shape }));

/**
 * A state with its shape, its colour and a text.
 * @param {string} state
 * @param {string} [text] by default the name of the state
 * @returns {Element}
 */
export const mark = (state, text = words(state)) =>
  h(`span.state.${colourOf(state)}`, icon(state), text);

/**
 * A paragraph that stands out in the colour of a state.
 * @param {string} state
 * @param {...import("./dom.js").Child} children
 * @returns {Element}
 */
export const banner = (state, ...children) =>
  h(`div.banner.${colourOf(state)}`, icon(state), h("div", children));

/**
 * The last outcomes of a job, a bar for each.
 * @param {string} recent a letter for each, oldest first
 * @returns {Element | false}
 */
export function strip(recent) {
  const states = [...recent].map((letter) => OUTCOMES[letter] ?? "unknown");
  return states.length > 0 && h("span.strip", { role: "img", title: words(states.join(", ")) },
    states.map((state) => h(`i.${colourOf(state)}`)));
}

/**
 * What has become of a due time, such as "succeeded at attempt 3".
 * @param {object} dueTime as the API lists it in /outcomes
 * @returns {string}
 */
export function outcomeOf({ outcome, attempt, reruns }) {
  const text = `${words(outcome)}${attempt > 1 ? ` at attempt ${attempt}` : ""}`;
  if (!reruns) return text;
  // A rerun that has not started leaves the former outcome.
  return `${text} ${outcome === "succeeded" ? "in" : "despite"} a rerun`;
}

/**
 * Explains the bars of a chart.
 * @param {Array<[string, string]>} entries the class of each kind of bar, and its meaning
 * @returns {Element}
 */
export const legend = (entries) => h("ul.legend", { "aria-label": "Legend" },
  entries.map(([kind, text]) => h("li", h(`i.${kind}`), text)));

/** The entries of a legend for the outcomes of runs. */
export const OUTCOME_LEGEND = [
  ["fine", "Succeeded"], ["broken", "Failed"], ["absent", "Missed"], ["off", "Skipped or killed"],
];

/**
 * Whether a run has not ended, or is lost but still has a process.
 * @param {{finished_at: string, still_running?: boolean}} run
 * @returns {boolean}
 */
export const isOpen = (run) => moment(run.finished_at) === null || Boolean(run.still_running);
