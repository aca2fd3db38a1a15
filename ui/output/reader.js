// Reads the output of a run in pieces, or searches all of it. A run may print any amount.

import { brokenOff, request } from "../base/api.js";
import { withoutStyles } from "../base/terminal.js";

/**
 * @typedef {object} Excerpt a part of the output
 * @property {Uint8Array} bytes
 * @property {number} start the offset of its first byte in the whole output
 * @property {number} end the offset after its last byte
 *
 * @typedef {object} Line
 * @property {string} text with its escape sequences
 * @property {number} number as `grep -n` counts in the download
 * @property {boolean} [isMatch]
 * @property {boolean} [isAfterGap] whether lines before it are left out
 */

const PIECE_BYTES = 65_536;
/** An excerpt that has grown to this size begins anew with the last piece. */
const FOLLOWED_MAX_BYTES = 8 * PIECE_BYTES;
const WHOLE_TIMEOUT_MS = 3_600_000;
const NEWLINE = 0x0a;
/** A search ends after so many matching lines. */
const MATCHES_MAX = 200;
/** How many lines a search shows before and after each match. */
const CONTEXT_LINES = 2;
/** Of a longer line, only the first match or else the start is kept, and the end. */
const LINE_MAX_CHARS = 16_384;
const KEPT_CHARS = 2_048;
const DROPPED_PART = /^\[\d+ bytes of the output are not kept\]$/;

/**
 * The excerpt with what the run has printed since, or else the end of the output.
 * @param {string} path of the output
 * @param {?Excerpt} excerpt
 * @returns {Promise<Excerpt>}
 */
export async function readNewer(path, excerpt) {
  if (excerpt?.end && excerpt.bytes.length < FOLLOWED_MAX_BYTES) {
    // An empty range would be an error, so the last byte is requested again.
    const next = await readRange(path, `${excerpt.end - 1}-${excerpt.end + PIECE_BYTES}`)
      .catch((failure) => (failure.status === 416 ? null : Promise.reject(failure)));
    if (next?.isLast && next.start === excerpt.end - 1) {
      if (next.end === excerpt.end) return excerpt;
      return { ...excerpt, bytes: concat(excerpt.bytes, next.bytes.subarray(1)), end: next.end };
    }
  }
  const last = await readRange(path, `-${PIECE_BYTES}`);
  if (last.isLast) return fromWholeLine(last);
  // The range has a part that is not kept. So little is kept, and all of it marks that part.
  return { bytes: await bytesOf(await request("GET", path)), start: 0, end: last.total };
}

/**
 * The excerpt with the piece before it. Null if that piece is not kept.
 * @param {string} path of the output
 * @param {Excerpt} excerpt
 * @returns {Promise<?Excerpt>}
 */
export async function readOlder(path, excerpt) {
  const range = `${Math.max(0, excerpt.start - PIECE_BYTES)}-${excerpt.start - 1}`;
  const piece = await readRange(path, range)
    .catch((failure) => (failure.status === 416 ? null : Promise.reject(failure)));
  if (piece?.end !== excerpt.start) return null;
  const { bytes, start } = fromWholeLine(piece);
  return { bytes: concat(bytes, excerpt.bytes), start, end: excerpt.end };
}

/**
 * Requests all that is kept of the output.
 * @param {string} path of the output
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response>}
 */
export const requestWhole = (path, signal) =>
  request("GET", path, { signal, timeout: WHOLE_TIMEOUT_MS });

/**
 * The matching lines of all that is kept of the output, with the lines around them.
 * @param {string} path of the output
 * @param {RegExp} pattern
 * @param {AbortSignal} signal
 * @returns {Promise<{lines: Line[], matches: number, isCut: boolean, isPartial: boolean}>}
 */
export async function search(path, pattern, signal) {
  const result = { lines: [], matches: 0, isCut: false, isPartial: false };
  let [lastShown, lastMatch, before] = [0, -Infinity, []];
  for await (const lines of linesOf(path, pattern, signal)) {
    for (const line of lines) {
      result.isPartial ||= DROPPED_PART.test(line.text);
      if (pattern.test(withoutStyles(line.text))) {
        if (result.matches === MATCHES_MAX) return { ...result, isCut: true };
        result.matches += 1;
        line.isMatch = true;
        lastMatch = line.number;
      }
      before.push(line);
      if (line.number - lastMatch <= CONTEXT_LINES) {
        before[0].isAfterGap = lastShown > 0 && before[0].number > lastShown + 1;
        result.lines.push(...before);
        [lastShown, before] = [line.number, []];
      } else if (before.length > CONTEXT_LINES) before.shift();
    }
  }
  return result;
}

/**
 * The lines from `first` to `last`. The agent knows only offsets, so this reads from the start.
 * @param {string} path of the output
 * @param {{first: number, last: number, pattern: ?RegExp}} wanted
 * @param {AbortSignal} signal
 * @returns {Promise<{lines: Line[], isCut: boolean, isPartial: boolean}>}
 */
export async function readLines(path, { first, last, pattern }, signal) {
  const result = { lines: [], isCut: false, isPartial: false };
  for await (const lines of linesOf(path, pattern, signal)) {
    for (const line of lines) {
      if (line.number > last) return { ...result, isCut: true };
      result.isPartial ||= DROPPED_PART.test(line.text);
      if (line.number >= first) result.lines.push(line);
    }
  }
  return result;
}

// Yields the lines of the output in batches, as they arrive.
async function* linesOf(path, pattern, signal) {
  const response = await requestWhole(path, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let number = 0;
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(brokenOff);
      if (done) break;
      const texts = (rest + value).split("\n").map((text) => bounded(text, pattern));
      rest = texts.pop();
      yield texts.map((text) => ({ text, number: ++number }));
    }
    if (rest) yield [{ text: rest, number: number + 1 }];
  } finally {
    reader.cancel().catch(() => {});
  }
}

// The end stays, because a match may begin there and continue in the next batch.
function bounded(line, pattern) {
  if (line.length <= LINE_MAX_CHARS) return line;
  const text = withoutStyles(line);
  const from = pattern ? Math.max(0, text.search(pattern) - KEPT_CHARS) : 0;
  const to = from + 2 * KEPT_CHARS;
  if (to + KEPT_CHARS >= text.length) return text.slice(from);
  return `${text.slice(from, to)}…${text.slice(-KEPT_CHARS)}`;
}

async function readRange(path, range) {
  const response = await request("GET", path, { headers: { Range: `bytes=${range}` } });
  const bytes = await bytesOf(response);
  // While the run has printed nothing, the agent ignores the range.
  const contentRange = response.headers.get("Content-Range");
  const [, first = 0, whole] = contentRange?.match(/(\d+)-\d+\/(.+)/) ?? [];
  const [start, total] = [Number(first), Number(whole)];
  const end = start + bytes.length;
  const isLast = Number.isNaN(total) ? bytes.length <= PIECE_BYTES : end >= total;
  return { bytes, start, end, total, isLast };
}

const bytesOf = async (response) => new Uint8Array(await response.arrayBuffer().catch(brokenOff));

function fromWholeLine({ bytes, start, end }) {
  const cut = start > 0 ? bytes.subarray(0, -1).indexOf(NEWLINE) + 1 : 0;
  return { bytes: bytes.subarray(cut), start: start + cut, end };
}

function concat(first, second) {
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}
