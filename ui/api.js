// The API client. All paths are relative, so that a proxy can add any prefix.

const TIMEOUT_MS = 30_000;
const KNOWN_MAX = 40;
// The Date header has whole seconds, so smaller differences between the clocks mean nothing.
const CLOCK_TOLERANCE_MS = 1_500;

// The last response to each request, with its entity tag.
const known = new Map();
// How far the clock of the server is ahead of that of the browser, in milliseconds.
let ahead = 0;

/** The time by the clock of the server, in milliseconds. The browser's may be wrong. */
export const now = () => Date.now() + ahead;

// The token is kept for this tab only, and is never a part of a URL that is sent.
export const token = () => sessionStorage.token;
export const setToken = (value) => {
  sessionStorage.token = value;
  known.clear();
};

const failure = (status, message) => Object.assign(new Error(message), { status });

/** Sends a request. An error has the `status`; 0 means no response. */
export async function request(method, path, { body, headers, timeout = TIMEOUT_MS } = {}) {
  let response;
  try {
    response = await fetch("../v1" + path, {
      method,
      body: JSON.stringify(body),
      headers: { ...(token() && { Authorization: `Bearer ${token()}` }), ...headers },
      cache: "no-store",
      signal: AbortSignal.timeout(timeout),
    });
  } catch {
    throw failure(0, "The agent does not respond.");
  }
  const difference = Date.parse(response.headers.get("Date")) - Date.now();
  if (Math.abs(difference - ahead) > CLOCK_TOLERANCE_MS) ahead = difference;
  if (!response.ok && response.status !== 304) {
    const { error } = await response.json().catch(() => ({}));
    const message = error ?? `The request failed with status ${response.status}.`;
    throw failure(response.status, message[0].toUpperCase() + message.slice(1));
  }
  return response;
}

/**
 * Reads JSON, and adds its entity `tag`, and to a list the `total` number of its items. While
 * nothing changes, this is the same value again, and only a few bytes are sent.
 */
export async function get(path) {
  const last = known.get(path);
  const response = await request("GET", path, { headers: last && { "If-None-Match": last.tag } });
  if (response.status === 304) return last.value;
  const tag = response.headers.get("ETag");
  const total = Number(response.headers.get("X-Total-Count"));
  const value = Object.assign(await response.json(), { tag, total });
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
