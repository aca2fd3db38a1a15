// Asks the API of the agent. All paths are relative, so that a proxy can add any prefix.

const TIMEOUT_MS = 30_000;
const KNOWN_MAX = 40;
// The Date header has whole seconds, so smaller differences between the clocks mean nothing.
const CLOCK_TOLERANCE_MS = 1_500;

// The last answer to each request, with its entity tag.
const known = new Map();
// How far the clock of the server is ahead of that of the browser, in milliseconds.
let ahead = 0;

/** The time by the clock of the server, in milliseconds. That of the reader may be wrong. */
export const now = () => Date.now() + ahead;

// The token is kept for this tab only, and is never a part of a URL that is sent.
export const token = () => sessionStorage.token;
export const setToken = (value) => {
  sessionStorage.token = value;
  known.clear();
};

const refusal = (status, sentence) => Object.assign(new Error(sentence), { status });

/** Sends a request. An error has the `status`; 0 means no answer. */
export async function ask(method, path, { body, headers, timeout = TIMEOUT_MS } = {}) {
  let answer;
  try {
    answer = await fetch("../v1" + path, {
      method,
      body: JSON.stringify(body),
      headers: { ...(token() && { Authorization: `Bearer ${token()}` }), ...headers },
      cache: "no-store",
      signal: AbortSignal.timeout(timeout),
    });
  } catch {
    throw refusal(0, "The agent does not answer.");
  }
  const difference = Date.parse(answer.headers.get("Date")) - Date.now();
  if (Math.abs(difference - ahead) > CLOCK_TOLERANCE_MS) ahead = difference;
  if (!answer.ok && answer.status !== 304) {
    const { error } = await answer.json().catch(() => ({}));
    const sentence = error ?? `The answer has the status ${answer.status}.`;
    throw refusal(answer.status, sentence[0].toUpperCase() + sentence.slice(1));
  }
  return answer;
}

/**
 * Reads JSON, and adds its entity `tag`, and to a list the `total` number of its items. While
 * nothing changes, this is the same value again, and only a few bytes are sent.
 */
export async function get(path) {
  const last = known.get(path);
  const answer = await ask("GET", path, { headers: last && { "If-None-Match": last.tag } });
  if (answer.status === 304) return last.value;
  const tag = answer.headers.get("ETag");
  const total = Number(answer.headers.get("X-Total-Count"));
  const value = Object.assign(await answer.json(), { tag, total });
  if (known.size > KNOWN_MAX) known.clear();
  if (tag) known.set(path, { tag, value });
  return value;
}

/** A path of the API or of a page: path("jobs", name) is "/jobs/backup". */
export const path = (...parts) => parts.map((part) => `/${encodeURIComponent(part)}`).join("");

/** The query of a URL with these parameters. Empty ones are left out. */
export function query(parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value);
  return given.length ? `?${new URLSearchParams(given)}` : "";
}
