// What the list of nodes and the view of one node both say about it.

import { drainButton, removeButton, undrainButton } from "../actions/cluster.js";
import { h } from "../base/dom.js";
import { mark } from "../base/states.js";
import { away, words } from "../base/text.js";

/** The tags that every node has without any setting, with their values. */
const AUTOMATIC_TAGS = {
  dc: "dc1", dkron_server: "true", region: "global", role: "dkron", server: "true",
};

/**
 * @param {object} node
 * @returns {string} alive, failed, left or away
 */
export const statusOf = ({ statusText: status, expected_absence: isExpected }) =>
  (isExpected && status !== "alive" ? "away" : status);

/**
 * The state of a node, with its drain.
 * @param {object} node
 * @returns {import("../base/dom.js").Child}
 */
export function stateOfNode(node) {
  const { drained, drained_until: until } = node;
  const end = until ? `drain ends ${away(until)}` : "drain has no end";
  return [markOf(node), drained && statusOf(node) !== "left" && h("small.below", end)];
}

/**
 * @param {object} node
 * @param {?object} voters
 * @returns {string}
 */
export function voteOf({ id }, voters) {
  if (!voters) return "unknown";
  if (voters.voters.some((voter) => voter.id === id)) return "voter";
  return voters.learners.some((learner) => learner.id === id) ? "learner" : "none";
}

/**
 * @param {object} node
 * @returns {import("../base/dom.js").Child}
 */
export function tagsOf({ Tags: tags }) {
  const chip = (pair) => h("span.chip", pair.join("="));
  const isAutomatic = ([key, value]) => AUTOMATIC_TAGS[key] === value;
  const automatic = Object.entries(tags).filter(isAutomatic);
  return [
    Object.entries(tags).filter((pair) => !isAutomatic(pair)).map(chip),
    automatic.length > 0
      && h("details.tags", h("summary", `${automatic.length} automatic`), automatic.map(chip)),
  ];
}

/**
 * The actions that fit the state of a node.
 * @param {object} node
 * @param {?object} voters
 * @returns {import("../base/dom.js").Child}
 */
export const nodeButtons = (node, voters) => [
  node.statusText !== "left" && (node.drained ? undrainButton(node.Name) : drainButton(node.Name)),
  removeButton(node, voteOf(node, voters) === "voter"),
];

function markOf(node) {
  const { drained, condition } = node;
  const status = statusOf(node);
  if (status === "away") return mark(status, "away as expected");
  if (status === "failed") return mark("no_response");
  if (status !== "alive") return mark(status);
  return condition ? mark("warning", words(condition.cause)) : mark(drained ? "drained" : status);
}
