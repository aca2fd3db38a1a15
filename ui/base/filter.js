// The filter that Now, Jobs, Runs and the upcoming runs share, such as "backup team=shop".

import { parameters } from "./address.js";
import { query } from "./api.js";

const FILTERED_VIEW = /^(#\/?(jobs|runs|upcoming)?(\?|$)|$)/;
const SELECTOR = /(tags\.)?("[^"]+"|[^\s=]+)=("[^"]+"|\S+)/g;

// The selectors of the last view that had a filter.
let carried = "";

/**
 * The filter of the address, as its text. Other views keep the selectors of the last one.
 * @returns {string}
 */
export function filterText() {
  if (!FILTERED_VIEW.test(location.hash)) return carried;
  const { q = "", ...others } = parameters();
  const words = [q.trim()];
  for (const [name, value] of Object.entries(others)) {
    const [, kind, key] = name.match(/^(metadata|tags)\[(.*)\]$/) ?? [];
    if (!kind || !value) continue;
    words.push(`${kind === "tags" ? "tags." : ""}${quoted(key)}=${quoted(value)}`);
  }
  const text = words.join(" ").trim();
  carried = (text.match(SELECTOR) ?? []).join(" ");
  return text;
}

/**
 * The part of the filter that goes along to another view. A search for a name does not: it would
 * hide most problems from whoever has only looked for a job.
 * @returns {string}
 */
export function carriedText() {
  filterText();
  return carried;
}

/**
 * The parameters of the API for a filter.
 * @param {string} [text]
 * @returns {Object<string, string | string[]>}
 */
export function selectors(text = filterText()) {
  const labels = {};
  const rest = text.replace(SELECTOR, (_, isTag, key, value) => {
    const name = `${isTag ? "tags" : "metadata"}[${unquoted(key)}]`;
    // With only the last value of a key, the problems of the others would seem to be none.
    labels[name] = [...labels[name] ?? [], unquoted(value)];
    return "";
  });
  return { q: rest.trim(), ...labels };
}

/**
 * The selectors of a filter as the arguments of a command, which takes no part of a name.
 * @param {string} [text]
 * @returns {string[]}
 */
export const selectorWords = (text = filterText()) => [...text.matchAll(SELECTOR)]
  .map(([, prefix = "", key, value]) => `${prefix}${unquoted(key)}=${unquoted(value)}`);

/**
 * The address of a view with the same filter.
 * @param {string} view such as "runs"; empty for Now
 * @param {object} [more] parameters
 * @returns {string}
 */
export const withFilter = (view, more) => `#/${view}${query({ q: filterText(), ...more })}`;

const quoted = (text) => (/[\s=]/.test(text) ? `"${text}"` : text);
const unquoted = (value) => value.replace(/^"(.+)"$/, "$1");
