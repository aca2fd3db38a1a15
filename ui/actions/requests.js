// Tries changes in a dry run, and sends them.

import { getOptional, path, query, request } from "../base/api.js";
import { isProblem } from "../base/states.js";

/**
 * @typedef {object} Change
 * @property {string} path of the API
 * @property {string} [method] POST by default
 * @property {object} [parameters] of the query
 * @property {object} [body]
 * @property {string} [subject] tells it from the other changes of its action
 * @property {Error} [failure] why it is not even tried
 * @property {string | ((body: any) => any)} done the message after a success
 * @property {string} [unchanged] the message if the agent has left all as it was
 * @property {(body: any) => boolean} [hasFailed] whether its response reports a failure
 * @property {boolean} [isEssential] whether no other change is made if it is refused
 * @property {boolean} [needsSameJob] whether it fails if the job has changed since the dry run
 * @property {boolean} [startsRun] whether a repeated request would do its work twice
 * @property {boolean} [skipsParent] whether it starts a run that does not wait for a parent
 * @property {(body: object) => string[]} [foresee] says what else its dry run has found
 * @property {(response: Response) => void} [then] is called after a success
 */

/**
 * What the agent has said to a change, or to its dry run.
 * @typedef {object} Result
 * @property {Change} change
 * @property {Error} [failure]
 * @property {string} [obstacle] what only force overcomes
 * @property {?Awaited} [awaited] the job after which the run would start anyway
 * @property {Response} [response]
 * @property {object} [body]
 */

/** @typedef {{name: string, hasProblem: boolean}} Awaited */

/** More requests would wait in the browser, where their time runs out. */
const AT_ONCE = 4;
/** So many jobs above a child are read. */
const ANCESTORS_MAX = 20;

/**
 * Asks what each change would do.
 * @param {Change[]} changes
 * @returns {Promise<Result[]>}
 */
export const preview = (changes) => inTurns(changes, async (change) => {
  if (change.failure) return { change, failure: change.failure };
  const result = await exchange(change, { "dry-run": "effect" });
  if (result.failure?.remedy !== "force") return result;
  const forced = await exchange(change, { "dry-run": "effect", force: true });
  return forced.failure ? forced : { ...forced, obstacle: result.failure.message };
});

/**
 * Makes the changes whose dry runs have succeeded.
 * @param {Result[]} previews
 * @param {string} key is the same if the user tries again, so that no run starts twice
 * @returns {Promise<Result[]>}
 */
export const commit = (previews, key) => inTurns(previews, async (tried, at) => {
  const { change, failure, obstacle, body } = tried;
  if (failure) return tried;
  const headers = {};
  if (change.startsRun) headers["Idempotency-Key"] = `${key}-${at}`;
  if (change.needsSameJob && body.version) headers["If-Match"] = String(body.version);
  else if (change.needsSameJob) headers["If-None-Match"] = "*";
  const result = await exchange(change, { force: Boolean(obstacle) }, headers);
  if ([0, 502, 504].includes(result.failure?.status)) {
    result.failure.message = result.failure.message.replace(/\.?$/, ". It may have been done.");
  }
  return result;
});

/**
 * Reads something for each item, a few at a time.
 * @param {any[]} items
 * @param {(item: any) => Promise<any>} read
 * @returns {Promise<any[]>}
 */
export async function readEach(items, read) {
  const values = [];
  for (let first = 0; first < items.length; first += AT_ONCE) {
    values.push(...await Promise.all(items.slice(first, first + AT_ONCE).map(read)));
  }
  return values;
}

/**
 * The job above a child whose success is outstanding: the first of the chain that needs attention,
 * or else one with an open run.
 * @param {{parent_job?: string}} child
 * @returns {Promise<?Awaited>}
 */
async function readAwaited(child) {
  let awaited = null;
  let name = child.parent_job;
  for (let level = 0; name && level < ANCESTORS_MAX; level += 1) {
    const job = await getOptional(`${path("jobs", name)}?fields=parent_job,disabled,states`);
    if (!job) break;
    if (job.states.some(isProblem)) awaited = { name, hasProblem: true };
    else if (job.states.some(({ state }) => ["running", "queued"].includes(state))) {
      awaited ??= { name, hasProblem: false };
    }
    name = !job.disabled && job.parent_job;
  }
  return awaited;
}

async function exchange(change, more, headers) {
  const { method = "POST", parameters } = change;
  try {
    const address = change.path + query({ ...parameters, ...more });
    const response = await request(method, address, { body: change.body, headers });
    const body = await response.json().catch(() => ({}));
    const mayRunTwice = more["dry-run"] && change.skipsParent && !body.disabled
      && body.parent_on !== "failure";
    return { change, response, body, awaited: mayRunTwice ? await readAwaited(body) : null };
  } catch (failure) {
    return { change, failure };
  }
}

// After a failure that is not about its change, the others would only wait for the same.
async function inTurns(items, send) {
  const results = [];
  for (let first = 0; first < items.length; first += AT_ONCE) {
    const turn = items.slice(first, first + AT_ONCE);
    results.push(...await Promise.all(turn.map((item, at) => send(item, first + at))));
    const { status, code } = results.at(-1).failure ?? {};
    if ([0, 401, 504].includes(status) || code === "no_leader") break;
  }
  const failure = new Error("Not sent, because of the error before");
  const unsent = items.slice(results.length);
  return [...results, ...unsent.map((item) => ({ change: item.change ?? item, failure }))];
}
