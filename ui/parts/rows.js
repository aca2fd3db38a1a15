// Tables with fixed columns and one line in each row. A row opens to show what does not fit.

import { getOptional } from "../base/api.js";
import { h, srOnly, table } from "../base/dom.js";
import { background, draw, refresh } from "../shell/page.js";

const LOOKUP_MAX_AGE_MS = 45_000;
/** A name with up to so many characters fits its column. */
const SHORT_NAME_MAX = 21;

/**
 * @param {import("../base/dom.js").Child[]} headings
 * @param {Array<{key: string, name: string, cells: any[], details: () => any}>} rows
 * @param {Set<string>} opened the keys of the open rows
 * @returns {Element}
 */
export function expandableTable(headings, rows, opened) {
  const element = table([...headings, srOnly("More")],
    rows.map((row) => [row.key, ...row.cells, opener(row, opened)]));
  element.className = "even";
  const lines = [...element.tBodies[0].rows];
  for (const [at, { key, details }] of rows.entries()) {
    if (!opened.has(key)) continue;
    lines[at].after(h("tr.details", { key: `${key} details` },
      h("td", { colspan: headings.length + 1 }, details())));
  }
  return element;
}

const opener = ({ key, name }, opened) => h("button.plain.opener", {
  "aria-label": `Details of ${name}`,
  "aria-expanded": String(opened.has(key)),
  onclick() {
    if (!opened.delete(key)) opened.add(key);
    draw();
    refresh();
  },
});

/**
 * Content that may be cut off, with all of it as a tooltip.
 * @param {...import("../base/dom.js").Child} children
 * @returns {Element}
 */
export function clipped(...children) {
  const element = h("span", children);
  element.title = element.textContent;
  return element;
}

/**
 * Splits a long name near its middle, after a separator if there is one. The halves take
 * two lines if need be. What still does not fit is cut between them, so both ends stay visible.
 * @param {Element} element that has only the name; a list of names stays as it is
 * @returns {Element}
 */
export function splitName(element) {
  const name = element.textContent;
  if (name.length <= SHORT_NAME_MAX || name.includes(", ")) return element;
  const start = name.slice(0, name.length / 2 + 2).replace(/(?<=[-_./])[^-_./]{1,7}$/, "");
  element.replaceChildren(h("span", start), h("span", h("bdi", name.slice(start.length))));
  element.classList.add("halved");
  element.title = name;
  return element;
}

/**
 * Reads what rows show besides their list, without delaying that. Empty paths are ignored.
 * @returns {{poll: (paths: string[]) => void, of: (path: string) => any}}
 */
export function lookups() {
  let known = new Map();
  return {
    poll(paths) {
      known = new Map(paths.filter(Boolean)
        .map((path) => [path, known.get(path) ?? background(() => getOptional(path))]));
      for (const part of known.values()) part.poll(LOOKUP_MAX_AGE_MS);
    },
    of: (path) => known.get(path)?.value,
  };
}
