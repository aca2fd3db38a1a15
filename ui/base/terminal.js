// Turns what a program has written for a terminal into text with styles.

/**
 * @typedef {number | number[]} Colour one of the 256 of a terminal, or red, green and blue
 * @typedef {{
 *   colour?: Colour, background?: Colour, bold?: boolean, dim?: boolean, italic?: boolean,
 *   underline?: boolean, inverse?: boolean, struck?: boolean,
 * }} Style
 * @typedef {{text: string, style: ?Style}} Part
 */

// Sets the style, erases a line, or chooses ASCII as tput(1) does. Others are shown as they are.
const ESCAPE = /\x1b(?:\[([\d;:]*)m|\[[\d;]*K|\(B)/g;
const SETS = { 1: "bold", 2: "dim", 3: "italic", 4: "underline", 7: "inverse", 9: "struck" };
const CLEARS = {
  22: ["bold", "dim"], 23: ["italic"], 24: ["underline"], 27: ["inverse"], 29: ["struck"],
  39: ["colour"], 49: ["background"],
};

/** @type {(text: string) => string} */
export const withoutStyles = (text) => text.replace(ESCAPE, "");

/** @type {(parts: Part[]) => string} */
export const textOf = (parts) => parts.map(({ text }) => text).join("");

/**
 * The lines of a text without their styles.
 * @param {string} text
 * @returns {string[]}
 */
export const plainLines = (text) => styledLines(text).map(textOf);

/**
 * The lines of a text. Of a line that was written again and again, such as a progress bar, the
 * last state counts, or the last one that matches `pattern`.
 * @param {string} text
 * @param {?RegExp} [pattern]
 * @returns {Part[][]}
 */
export function styledLines(text, pattern) {
  let style = null;
  const partsOf = (state) => state.split(ESCAPE).flatMap((part, at) => {
    if (at % 2 === 0) return part ? [{ text: part, style }] : [];
    if (part !== undefined) style = styleAfter(part, style);
    return [];
  });
  const lines = text.split("\n");
  if (lines.at(-1) === "") lines.pop();
  return lines.map((line) => {
    const states = line.split("\r").map(partsOf).filter((parts) => parts.length > 0);
    return states.findLast((parts) => pattern?.test(textOf(parts))) ?? states.at(-1) ?? [];
  });
}

function styleAfter(sequence, before) {
  let style = { ...before };
  const codes = sequence.split(";").values();
  for (const written of codes) {
    const [code, ...details] = written.split(":").map(Number);
    if (code === 0) style = {};
    else if (code in SETS) style[SETS[code]] = details[0] !== 0;
    else if (code in CLEARS) for (const key of CLEARS[code]) delete style[key];
    else if (code === 38) style.colour = colourOf(details, codes);
    else if (code === 48) style.background = colourOf(details, codes);
    // The colour of an underline is not shown, but its numbers are no codes either.
    else if (code === 58) colourOf(details, codes);
    else if (/^[39][0-7]$/.test(code)) style.colour = code - (code < 90 ? 30 : 82);
    else if (/^(4|10)[0-7]$/.test(code)) style.background = code - (code < 100 ? 40 : 92);
  }
  return Object.keys(style).length > 0 ? style : null;
}

// The numbers of a colour follow after colons, or else are the next codes.
function colourOf(details, codes) {
  const take = (count) => (details.length > 0
    ? details.slice(-count)
    : Array.from({ length: count }, () => Number(codes.next().value)));
  const count = { 2: 3, 5: 1 }[details[0] ?? take(1)[0]];
  const numbers = take(count);
  if (numbers.length !== count || !numbers.every((number) => number <= 255)) return undefined;
  return count === 1 ? numbers[0] : numbers;
}
