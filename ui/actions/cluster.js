// The actions on nodes and on all schedules. A button is absent if the caller lacks the right.

import { get, path } from "../base/api.js";
import { checkbox, h, input } from "../base/dom.js";
import { mayForAll } from "../base/roles.js";
import { banner } from "../base/states.js";
import { options, short, withLinks } from "../base/text.js";
import { button } from "./dialog.js";
import { durationMenu } from "./jobs.js";

const skipBox = () => checkbox("skip", "Skip the due times of the pause, and do not catch up");

/** @returns {Element | false} */
export const pauseButton = () => mayForAll("write") && button({
  verb: "Pause all schedules",
  title: "Pause all schedules",
  fields: () => [durationMenu("Until unpaused", "1h"), input("reason", "Reason"), skipBox()],
  isDrastic: true,
  command: ({ skip, ...values }) => `bellwether pause${options(values)}${skip ? " --skip" : ""}`,
  changes: (values) => [{
    path: "/pause",
    parameters: { extend: true, skip: Boolean(values.skip) },
    body: { note: values.reason, for: values.for || undefined },
    done: "All schedules are paused.",
  }],
});

/** @returns {Promise<Element | false>} */
export async function pauseBanner() {
  const { paused, note, since, until, author, defers } = await get("/pause");
  return paused && banner("warning",
    h("p", h("b", `All schedules are paused ${until ? `until ${short(until)}` : "without an end"}`),
      since && `, since ${short(since)}`, author && ` by ${author}`,
      note ? [": ", withLinks(note)] : ".",
      h("small.below", `Its due times are ${defers ? "deferred" : "skipped"}.`)),
    unpauseButton(defers));
}

const unpauseButton = (defers) => mayForAll("write") && button({
  verb: "Unpause",
  title: "Resume all schedules",
  text: defers
    ? "Chains and rolls continue. Unless you skip them, the due times of the pause are caught up as"
      + " after an outage, so many jobs may start at once."
    : "Due times within the pause follow each job's catchup, unless the pause skips them.",
  fields: defers && (() => [skipBox()]),
  command: ({ skip }) => `bellwether unpause${skip ? " --skip" : ""}`,
  changes: ({ skip }) => [
    { path: "/unpause", parameters: { skip: Boolean(skip) }, done: "All schedules are resumed." },
  ],
});

/**
 * Drains a node, or gives its drain another end.
 * @param {string} name of the node
 * @param {{drained_until?: string}} [drain] that it has already
 * @returns {Element | false}
 */
export const drainButton = (name, drain) => mayForAll("admin") && button({
  verb: "Drain",
  title: `Drain ${name}`,
  text: [
    drain && h("b", `Its drain now ${drain.drained_until
      ? `ends at ${short(drain.drained_until)}` : "has no end"}. The duration counts from now. `),
    "It gets no new runs. With a duration, it catches up what it has missed, without an alert.",
    " A miss that a job's catchup leaves out is reported.",
  ],
  fields: () => [durationMenu("Until undrained", "1h")],
  command: (values) => `bellwether node drain ${name}${options(values)}`,
  changes: (values) => [{
    path: path("members", name, "drain"),
    body: { for: values.for || undefined },
    done: `${name} gets no new runs.`,
  }],
}, {}, drain && "Change the end");

/**
 * @param {string} name of the node
 * @returns {Element | false}
 */
export const undrainButton = (name) => mayForAll("admin") && button({
  verb: "Undrain",
  title: `Undrain ${name}`,
  isLight: true,
  command: () => `bellwether node undrain ${name}`,
  changes: () => [{ path: path("members", name, "undrain"), done: `${name} gets new runs again.` }],
});

/**
 * Takes the vote of a node that is gone, or removes one that has none.
 * @param {object} node
 * @param {boolean} isVoter
 * @returns {Element | false}
 */
export function removeButton({ Name: name, statusText: status }, isVoter) {
  if (!mayForAll("admin") || status === "alive") return false;
  const step = isVoter ? {
    verb: "Remove vote",
    title: `Remove ${name} from the voters`,
    text: "The node itself can be removed afterwards.",
    command: () => `bellwether voters remove ${name}`,
  } : {
    verb: "Remove",
    title: `Remove ${name} permanently`,
    text: "Do this only if the node will not return.",
    command: () => `bellwether node remove ${name}`,
  };
  const change = {
    method: "DELETE",
    path: path(isVoter ? "voters" : "members", name),
    done: `${name} is ${isVoter ? "being removed from the voters" : "removed"}.`,
  };
  return button({ ...step, isDrastic: true, changes: () => [change] });
}
