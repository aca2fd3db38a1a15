// The filter that Now, Jobs, Runs and the upcoming runs share, such as "backup team=shop" or
// "kind:callback status:410".

import { parameters } from "./address.js";
import { query } from "./api.js";
import { quote } from "./text.js";

const FILTERED_VIEW = /^(#\/?(jobs|runs|upcoming)?(\?|$)|$)/;
const SELECTOR = /(tags\.)?("[^"]+"|[^\s=]+)=("[^"]+"|\S+)/g;
const CALLBACK_FILTER = /(?<!\S)(kind|receiver|stage|status):(\S+)/g;
/** The parameter of the API for each of those words. The API's `status` means something else. */
const PARAMETERS = { kind: "kind", receiver: "receiver", stage: "stage", status: "http_status" };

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
 * The part of the filter that goes along to another view. A search for a name or for callbacks
 * does not: it would hide most problems from whoever has only looked for these.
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
  const withoutCallbacks = text.replace(CALLBACK_FILTER, (_, word, value) => {
    const name = PARAMETERS[word];
    labels[name] = labels[name] ? `${labels[name]},${value}` : value;
    return "";
  });
  const rest = withoutCallbacks.replace(SELECTOR, (_, isTag, key, value) => {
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
export const selectorWords = (text = filterText()) => [
  ...[...text.replace(CALLBACK_FILTER, "").matchAll(SELECTOR)]
    .map(([, prefix = "", key, value]) => `${prefix}${unquoted(key)}=${unquoted(value)}`),
  ...Object.entries(selectors(text)).filter(([name]) => Object.values(PARAMETERS).includes(name))
    .flatMap(([name, value]) => [`--${name.replace("_", "-")}`, value]),
];

/**
 * The command line that applies `command` to the jobs of a filter, or to those of them in `state`.
 * @param {string} command
 * @param {string} [text]
 * @param {string} [state]
 * @returns {string}
 */
export function selectionCommand(command, text = filterText(), state = "") {
  const { q } = selectors(text);
  const words = selectorWords(text).map(quote);
  if (words.length && !q && !state) return ["bellwether", command, ...words].join(" ");
  // Only the list selects by a part of the name, or by a state.
  const list = ["bellwether jobs", q && quote(q), ...words, state && `--state ${state}`];
  return `${list.filter(Boolean).join(" ")} -o name | xargs -r bellwether ${command}`;
}

/**
 * Whether a filter selects by kind, receiver, stage or status.
 * @param {string} [text]
 * @returns {boolean}
 */
export const hasCallbackFilter = (text = filterText()) => text.search(CALLBACK_FILTER) >= 0;

/**
 * The filter for some of the callbacks that the present view has.
 * @param {{receiver?: string, stage?: string, http_status?: string | number}} set
 * @returns {string}
 */
export const callbackFilter = ({ receiver, stage, http_status: status }) => [
  FILTERED_VIEW.test(location.hash) && filterText().replace(CALLBACK_FILTER, "").trim(),
  receiver ? `receiver:${receiver}` : "kind:callback",
  stage && `stage:${stage}`,
  status && `status:${status}`,
].filter(Boolean).join(" ");

/**
 * The address of a view with the same filter.
 * @param {string} view such as "runs"; empty for Now
 * @param {object} [more] parameters
 * @returns {string}
 */
export const withFilter = (view, more) => `#/${view}${query({ q: filterText(), ...more })}`;

const quoted = (text) => (/[\s=]/.test(text) ? `"${text}"` : text);
const unquoted = (value) => value.replace(/^"(.+)"$/, "$1");
