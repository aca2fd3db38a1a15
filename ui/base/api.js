// The API client. All paths are relative, so that a proxy can add any prefix.

/** With the same key, the agent repeats its response to a request that it has carried out. */
export const newIdempotencyKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

export const NO_RESPONSE = "The agent does not respond.";

const TIMEOUT_MS = 30_000;
const CACHED_MAX = 60;
// The Date header has whole seconds, so smaller differences between the clocks mean nothing.
const CLOCK_TOLERANCE_MS = 1_500;
// A proxy may serve several clusters below one origin.
const REMEMBERED_TOKEN = `token ${location.pathname.replace(/index.html$/, "")}`;
const SIGNED_OUT_AT = `sign-out of ${REMEMBERED_TOKEN}`;
const GATEWAY_STATUSES = [502, 503, 504];

// The last response to each request, with its entity tag.
const cache = new Map();
let serverAheadMs = 0;
let via = null;

/** @returns {boolean} whether `bellwether ui` serves the page */
export const isLocal = () => via === "1.1 bellwether-ui";

/**
 * The time by the clock of the server, in milliseconds. The browser's may be wrong.
 * @returns {number}
 */
export const now = () => Date.now() + serverAheadMs;

/**
 * The token is never a part of a URL that is sent.
 * @returns {string | undefined}
 */
export const token = () => sessionStorage.token ?? localStorage[REMEMBERED_TOKEN];

/**
 * @param {string} value
 * @param {boolean} [isRemembered] whether all tabs use it, also after the browser was closed
 */
export function setToken(value, isRemembered) {
  sessionStorage.removeItem("token");
  if (isRemembered) localStorage[REMEMBERED_TOKEN] = value;
  else sessionStorage.token = value;
  forgetResponses();
}

/** Empties the cache of `get`. */
export const forgetResponses = () => cache.clear();

/** Removes the token. Each tab, also this one, learns of that from `followSignOut`. */
export function forgetToken() {
  localStorage.removeItem(REMEMBERED_TOKEN);
  localStorage[SIGNED_OUT_AT] = Date.now();
}

/**
 * Removes all that this tab has stored if any tab has signed out since the last call.
 * @returns {boolean} whether one has
 */
export function followSignOut() {
  const last = localStorage[SIGNED_OUT_AT] ?? "";
  const isNew = (sessionStorage.signedOutAt ?? last) !== last;
  if (isNew) sessionStorage.clear();
  sessionStorage.signedOutAt = last;
  return isNew;
}

/**
 * Sends a request. An error has the keys of the API's error and the `status`, which is 0 without a
 * response of the agent.
 * @param {string} method
 * @param {string} path below /v1
 * @param {{body?: object, headers?: object, timeout?: number, signal?: AbortSignal}} [options]
 * @returns {Promise<Response>}
 */
export async function request(method, path, options) {
  const response = await exchange(method, `../v1${path}`, options);
  if (response.ok || response.status === 304) return response;
  const { error, ...details } = await response.json().catch(() => ({}));
  // The agent explains its refusals, and redirects no request of this page.
  if (!error && (response.type === "opaqueredirect" || [401, 403].includes(response.status))) {
    throw failure(403, "The proxy refuses the request. Your sign-on has probably ended.",
      { isSignedOff: true });
  }
  if ((!error && GATEWAY_STATUSES.includes(response.status)) || details.code === "no_answer") {
    throw failure(0, `${NO_RESPONSE} The proxy reports: ${error ?? `status ${response.status}`}.`);
  }
  const message = error ? forPeople(error, details)
    : `The request failed with status ${response.status}.`;
  throw failure(response.status, capitalized(message), details);
}

/**
 * A clause of the API with a capital. A first word such as db1 or backup-db is a name, and stays.
 * @param {string} clause
 * @returns {string}
 */
export const capitalized = (clause) =>
  clause.replace(/^[a-z](?=[a-z']*([ :,;]|\.?$))/, (first) => first.toUpperCase());

/**
 * Reads JSON, and adds its entity `tag`, and to a list the `total` number of its items. While
 * nothing changes, this is the same value again, and only a few bytes are sent.
 * @param {string} path
 * @returns {Promise<any>}
 */
export async function get(path) {
  const last = cache.get(path);
  const response = await request("GET", path, { headers: last && { "If-None-Match": last.tag } });
  if (response.status === 304) return last;
  const tag = response.headers.get("ETag");
  const total = Number(response.headers.get("X-Total-Count"));
  const value = Object.assign(await response.json().catch(brokenOff), { tag, total });
  if (cache.size > CACHED_MAX) cache.clear();
  if (tag) cache.set(path, value);
  return value;
}

/**
 * Like `get`, for what a view can do without. Null if the agent refuses the request.
 * @param {string} path
 * @returns {Promise<any>}
 */
export const getOptional = (path) => get(path).catch((error) => {
  if (error.status) return null;
  throw error;
});

/**
 * Whether the node that serves the page is ready. Null if a proxy answers in its place.
 * @returns {Promise<{ready: boolean, reasons: string[], problems: object[]} | null>}
 */
export async function getReadiness() {
  const readiness = await (await exchange("GET", "../ready")).json().catch(() => null);
  return readiness?.reasons ? readiness : null;
}

/**
 * Throws the error for a response whose body ends too early.
 * @returns {never}
 */
export function brokenOff() {
  throw failure(0, "The response of the agent broke off.");
}

/**
 * A path of the API or of a page: path("jobs", name) is "/jobs/backup".
 * @param {...string} parts
 * @returns {string}
 */
export const path = (...parts) => parts.map((part) => `/${encodeURIComponent(part)}`).join("");

/**
 * The query of a URL with these parameters. Empty ones are left out, and a list repeats its key.
 * @param {object} parameters
 * @returns {string}
 */
export function query(parameters) {
  const given = Object.entries(parameters)
    .flatMap(([key, values]) => [values].flat().filter(Boolean).map((value) => [key, value]));
  return given.length ? `?${new URLSearchParams(given)}` : "";
}

async function exchange(method, url, { body, headers, signal, timeout = TIMEOUT_MS } = {}) {
  let response;
  try {
    response = await fetch(url, {
      method,
      body: JSON.stringify(body),
      headers: { ...(token() && { Authorization: `Bearer ${token()}` }), ...headers },
      cache: "no-store",
      redirect: "manual",
      signal: AbortSignal.any([AbortSignal.timeout(timeout), signal].filter(Boolean)),
    });
  } catch {
    throw failure(0, NO_RESPONSE);
  }
  via = response.headers.get("Via");
  // A new tab needs the secret too, and nobody can type it. It ends with the command anyway.
  if (response.ok && isLocal() && sessionStorage.token) setToken(token(), true);
  const aheadMs = Date.parse(response.headers.get("Date")) - Date.now();
  if (Math.abs(aheadMs - serverAheadMs) > CLOCK_TOLERANCE_MS) serverAheadMs = aheadMs;
  return response;
}

// The whole message is for programmers, and may name parameters and header fields.
function forPeople(error, { code, detail = error, parameter, remedy }) {
  if (code === "version_mismatch") return "the job was changed in the meantime";
  if (code === "outcome_unknown") return "the cluster has not confirmed the change in time";
  if (parameter === "at" && detail !== error) return `the time ${detail}`;
  return remedy ? detail : error;
}

const failure = (status, message, details) =>
  Object.assign(new Error(message), details, { status });

// The tab may have been at another site meanwhile.
followSignOut();
