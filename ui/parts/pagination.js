// Long lists in pages.

import { h } from "../base/dom.js";
import { count } from "../base/text.js";

/**
 * The position in a long list, and links to the pages beside it.
 * @param {number} total
 * @param {number} first the number of the first item on the page, from 0
 * @param {number} size of a page
 * @param {string} noun
 * @param {(parameters: {start: number}) => string} address
 * @returns {Element | false}
 */
export function pages(total, first, size, noun, address) {
  const link = (start, text) => h("a.button", { key: text, href: address({ start }) }, text);
  const [from, to] = [first + 1, Math.min(total, first + size)].map((n) => n.toLocaleString("en"));
  const bar = (...children) => h("nav.tools", { "aria-label": "Pages" }, children);
  if (first >= total) {
    const last = Math.max(0, Math.ceil(total / size) - 1) * size;
    return first > 0
      && bar(h("span.off", "The list ends before this page."), link(last, "Last page"));
  }
  return bar(h("span.off", total > size && `${from}–${to} of `, count(total, noun)),
    first > 0 && link(Math.max(0, first - size), "Previous"),
    first + size < total && link(first + size, "Next"));
}
