// The differences between two definitions of a job.

import { h } from "./dom.js";

/**
 * Each changed key with its old and its new value. Null stands for the default.
 * @param {Array<{key: string, old: any, new: any}>} changes
 * @returns {Element}
 */
export const differences = (changes) => h("div.differences", changes.map((change) => [
  change.old !== null && h("del", `− ${change.key} = ${textOf(change.old)}`),
  change.new !== null && h("ins", `+ ${change.key} = ${textOf(change.new)}`),
]));

const textOf = (value) => (typeof value === "string" && value ? value : JSON.stringify(value));
