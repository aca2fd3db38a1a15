// Makes the elements for lines of output, and limits their number.

import { h } from "../base/dom.js";
import { styledLines, textOf } from "../base/terminal.js";
import { styled } from "./colours.js";

/** More lines than these get no numbers. */
const NUMBERED_MAX = 800;
/** So many parts keep their style, counted from the end. */
const STYLED_MAX = 4_000;
/** A line that was looked up is cut to this length around its first match. */
const LINE_MAX_CHARS = 1_000;
const HIGHLIGHTS_MAX = 5;

/**
 * The elements for the end of an output.
 * @param {string} text
 * @param {boolean} isFromStart
 * @returns {Element[]}
 */
export function tailNodes(text, isFromStart) {
  const lines = limitStyles(styledLines(text));
  if (isFromStart && lines.length <= NUMBERED_MAX) {
    return lines.map((parts, at) => lineNode(at + 1, nodesOf(parts)));
  }
  const all = lines.flatMap((parts) => [...parts, { text: "\n" }]);
  return lines.length ? [h("span.lines", nodesOf(all))] : [];
}

/**
 * An element for each line, with the matches marked.
 * @param {import("./reader.js").Line[]} lines
 * @param {?RegExp} pattern
 * @returns {Element[]}
 */
export function numberedNodes(lines, pattern) {
  // A line that is left out may have ended a style.
  const texts = lines.map(({ text, isAfterGap }) => `${isAfterGap ? "\x1b[m" : ""}${text}\n`);
  const shown = styledLines(texts.join(""), pattern).map((parts) => shortened(parts, pattern));
  return limitStyles(shown).map((parts, at) => {
    const node = lineNode(lines[at].number, pattern ? marked(parts, pattern) : nodesOf(parts));
    if (lines[at].isAfterGap) node.classList.add("after-gap");
    return node;
  });
}

const lineNode = (number, nodes) => h("span.line", { "data-number": number }, nodes, "\n");

function limitStyles(lines) {
  const parts = lines.flat().filter(({ style }) => style);
  for (const part of parts.slice(0, -STYLED_MAX)) part.style = null;
  return lines;
}

// Neighbouring texts become one node, of which a browser can lay out any amount.
function nodesOf(parts) {
  const nodes = [""];
  for (const part of parts) {
    if (part.style) nodes.push(styled(part), "");
    else nodes[nodes.length - 1] += part.text;
  }
  return nodes;
}

function shortened(parts, pattern) {
  const text = textOf(parts);
  if (text.length <= LINE_MAX_CHARS) return parts;
  const from = pattern ? Math.max(0, text.search(pattern) - LINE_MAX_CHARS / 2) : 0;
  const to = from + LINE_MAX_CHARS;
  const ellipsis = (isCut) => ({ text: isCut ? "…" : "" });
  return [ellipsis(from > 0), ...slice(parts, from, to), ellipsis(to < text.length)];
}

function marked(parts, pattern) {
  const matches = [...textOf(parts).matchAll(new RegExp(pattern, "gi"))];
  const nodes = [];
  let from = 0;
  for (const { 0: match, index } of matches.slice(0, HIGHLIGHTS_MAX)) {
    nodes.push(nodesOf(slice(parts, from, index)), h("mark", match));
    from = index + match.length;
  }
  return [nodes, nodesOf(slice(parts, from, Infinity))];
}

function slice(parts, from, to) {
  let start = 0;
  return parts.flatMap(({ text, style }) => {
    const kept = text.slice(Math.max(0, from - start), Math.max(0, to - start));
    start += text.length;
    return kept ? [{ text: kept, style }] : [];
  });
}
