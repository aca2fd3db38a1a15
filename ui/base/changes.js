// The differences between two definitions of a job, and between two texts.

import { h } from "./dom.js";

/** What the API shows in place of a secret value. */
export const MASK = "********";
// The search for common lines takes a step for each pair of lines.
const LINE_PAIRS_MAX = 1_000_000;

/**
 * Each changed key with its old and its new value, or with the lines in which these differ. Null
 * stands for the default.
 * @param {Array<{key: string, old: any, new: any}>} changes
 * @returns {Element}
 */
export const differences = (changes) => h("div.differences", changes.map((change) => {
  const { key } = change;
  const old = linesOf(key, change.old);
  const now = linesOf(key, change.new);
  if (old.join() === now.join() && old.join().includes(MASK)) {
    return h("span", `${key}: a secret value has changed`);
  }
  if (old.length > 1 || now.length > 1) return [h("span", `${key}:`), changedLines(old, now)];
  return [
    old.map((line) => h("del", `− ${key} = ${line}`)),
    now.map((line) => h("ins", `+ ${key} = ${line}`)),
  ];
}));

/**
 * For each line of `now`, its position in `old`; undefined for a new line.
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Array<number | undefined>}
 */
export function lineOrigins(old, now) {
  const origins = now.map(() => undefined);
  let start = 0;
  let oldEnd = old.length;
  let end = now.length;
  for (; start < end && old[start] === now[start]; start += 1) origins[start] = start;
  while (start < Math.min(oldEnd, end) && old[oldEnd - 1] === now[end - 1]) {
    origins[--end] = --oldEnd;
  }
  if ((oldEnd - start) * (end - start) > LINE_PAIRS_MAX) return origins;
  // The longest list of common lines so far, for each beginning of `now`.
  let best = [];
  for (let from = start; from < oldEnd; from += 1) {
    const next = [];
    for (let to = start; to < end; to += 1) {
      const rest = best[to - 1];
      if (old[from] === now[to]) next[to] = { from, to, rest, size: (rest?.size ?? 0) + 1 };
      else next[to] = best[to]?.size > (next[to - 1]?.size ?? 0) ? best[to] : next[to - 1];
    }
    best = next;
  }
  for (let pair = best[end - 1]; pair; pair = pair.rest) origins[pair.to] = pair.from;
  return origins;
}

function changedLines(old, now) {
  const origins = lineOrigins(old, now);
  const kept = new Set(origins);
  const shown = [];
  let from = 0;
  for (let to = 0; to <= now.length; to += 1) {
    for (; from < old.length && !kept.has(from); from += 1) {
      shown.push(h("del", `− ${from + 1}: ${old[from]}`));
    }
    if (origins[to] !== undefined) from += 1;
    else if (to < now.length) shown.push(h("ins", `+ ${to + 1}: ${now[to]}`));
  }
  return shown;
}

// Each header and each recipient counts as a line.
function linesOf(key, value) {
  if (value === null) return [];
  if (key === "executor_config.headers") return value.match(/"(?:[^"\\]|\\.)*"/g) ?? [value];
  if (typeof value === "string" && value) return value.split("\n");
  return (value[0]?.constructor === Object ? value : [value]).map((item) => JSON.stringify(item));
}
