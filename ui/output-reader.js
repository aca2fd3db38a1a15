// Reads the output of a run in pieces, or searches all of it. A run may print any amount.

import { brokenOff, request } from "./api.js";
import { plainLines } from "./terminal.js";

/**
 * @typedef {object} Excerpt a part of the output
 * @property {Uint8Array} bytes
 * @property {number} start the offset of its first byte in the whole output
 * @property {number} end the offset after its last byte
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
/** A search treats a longer line as several. */
const LINE_MAX_CHARS = 1 << 20;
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
 * The matching lines of all that is kept of the output, with the lines around them. A line after
 * a part that is not kept has no number.
 * @param {string} path of the output
 * @param {RegExp} pattern
 * @param {AbortSignal} signal
 * @returns {Promise<{
 *   lines: Array<{text: string, number: ?number, isAfterGap: boolean}>,
 *   matches: number, isCut: boolean, isPartial: boolean,
 * }>}
 */
export async function search(path, pattern, signal) {
  const result = { lines: [], matches: 0, isCut: false, isPartial: false };
  let [position, lastShown, lastMatch, before] = [0, 0, -Infinity, []];
  for await (const texts of linesOf(await requestWhole(path, signal))) {
    for (const text of texts) {
      position += 1;
      result.isPartial ||= DROPPED_PART.test(text);
      if (pattern.test(text)) {
        if (result.matches === MATCHES_MAX) return { ...result, isCut: true };
        result.matches += 1;
        lastMatch = position;
      }
      before.push({ text, position, number: result.isPartial ? null : position });
      if (position - lastMatch <= CONTEXT_LINES) {
        before[0].isAfterGap = lastShown > 0 && before[0].position > lastShown + 1;
        result.lines.push(...before);
        [lastShown, before] = [position, []];
      } else if (before.length > CONTEXT_LINES) before.shift();
    }
  }
  return result;
}

// Yields the lines of a response in batches, as they arrive.
async function* linesOf(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(brokenOff);
      if (done) break;
      rest += value;
      const cut = rest.length > LINE_MAX_CHARS ? rest.length : rest.lastIndexOf("\n") + 1;
      yield plainLines(rest.slice(0, cut));
      rest = rest.slice(cut);
    }
    yield plainLines(rest);
  } finally {
    reader.cancel().catch(() => {});
  }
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
