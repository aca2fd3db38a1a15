// Turns what a program has written for a terminal into text with colours.

// Sets the colours, or erases a line. Other escape sequences are shown as they are.
const ESCAPE = /\x1b\[(?:([\d;]*)m|[\d;]*K)/;
// The classes for the colours 30 to 37 of a terminal.
const COLOURS = ["off", "broken", "fine", "absent", "live", "live", "live", "off"];

/**
 * The lines of a text without their colours.
 * @param {string} text
 * @returns {string[]}
 */
export const plainLines = (text) => linesOf(text).map((line) =>
  (line.includes("\x1b") ? line.split(ESCAPE).filter((_, at) => at % 2 === 0).join("") : line));

/**
 * The lines of a text, each as parts with the class of their colour, which may be empty.
 * @param {string} text
 * @returns {Array<Array<{text: string, colour: string}>>}
 */
export function colouredLines(text) {
  let colour = "";
  return linesOf(text).map((line) => line.split(ESCAPE).flatMap((part, at) => {
    if (at % 2 === 0) return part ? [{ text: part, colour }] : [];
    if (part !== undefined) colour = colourAfter(part, colour);
    return [];
  }));
}

// Of a line that was written again and again, such as a progress bar, the last state counts.
function linesOf(text) {
  const lines = text.split("\n");
  if (lines.at(-1) === "") lines.pop();
  return lines.map((line) =>
    (line.includes("\r") ? line.split("\r").findLast(Boolean) ?? "" : line));
}

function colourAfter(codes, before) {
  let colour = before;
  for (const code of codes.split(";").map(Number)) {
    // One of 256 colours, or of all: their numbers are no codes.
    if (code === 38 || code === 48) break;
    if (code === 0 || code === 39) colour = "";
    if (/^[39][0-7]$/.test(code)) colour = COLOURS[code % 10];
  }
  return colour;
}
