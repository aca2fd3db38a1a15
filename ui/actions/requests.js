// The requests for changes, and for their dry runs.

import { brokenOff, get, getOptional, path, query, request } from "../base/api.js";
import { isProblem } from "../base/states.js";

/**
 * @typedef {object} Change
 * @property {string} path of the API
 * @property {string} [method] POST by default
 * @property {object} [parameters] of the query
 * @property {object} [body]
 * @property {string} [subject] tells it from the other changes of its action
 * @property {string} [job] its job, unless that is the subject; changes of a job keep their order
 * @property {string[]} [after] the jobs whose changes make this one possible
 * @property {Error} [failure] why it is not even tried
 * @property {string} [needless] why there is nothing to try
 * @property {{version?: number, seen?: string}} [saw] its conditions, if the user has seen the job
 *   before the dry run
 * @property {string | ((body: any) => any)} done the message after a success
 * @property {string} [unchanged] the message if the agent has left all as it was
 * @property {(body: any) => boolean} [hasFailed] whether its response reports a failure
 * @property {boolean} [isEssential] whether no other change is made if it is refused
 * @property {boolean} [needsSameJob] whether it fails if the job has changed since the dry run
 * @property {boolean} [showsDifferences] whether its dialog lists the keys that it changes
 * @property {boolean} [startsRun]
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
 * @property {boolean} [isUnchanged] whether all stays as it is
 * @property {boolean} [isDeferred] whether it can only be tried after other changes
 * @property {Response} [response]
 * @property {object} [body]
 */

/** @typedef {{name: string, hasProblem: boolean}} Awaited */

/** More requests would wait in the browser, where their time runs out. */
const AT_ONCE = 4;
/** So many jobs above a child are read. */
const ANCESTORS_MAX = 20;

/**
 * Whether a request has failed because the agent or its cluster can't serve it at the moment.
 * @param {Result} result
 * @returns {boolean}
 */
export const isPassing = ({ failure }) => [0, 502, 503, 504].includes(failure?.status);

/**
 * Asks what each change would do.
 * @param {Change[]} changes
 * @returns {Promise<Result[]>}
 */
export function preview(changes) {
  // After a failure that is not about its change, the others would only wait for the same.
  let failure = null;
  return inParallel(changes, async (change) => {
    const result = failure ? { change, failure } : await tryChange(change);
    if (isPassing(result) || result.failure?.status === 401) ({ failure } = result);
    const isDeferred = change.after && result.failure?.code === "has_dependents";
    return isDeferred ? { change, isDeferred, body: {} } : result;
  });
}

/**
 * Asks what one change would do.
 * @param {Change} change
 * @returns {Promise<Result>}
 */
export async function tryChange(change) {
  if (change.failure) return { change, failure: change.failure };
  if (change.needless) return { change, isUnchanged: true, body: { warnings: [change.needless] } };
  const result = await exchange(change, { "dry-run": "effect" });
  if (result.failure?.remedy !== "force") return result;
  const forced = await exchange(change, { "dry-run": "effect", force: true });
  return forced.failure ? forced : { ...forced, obstacle: result.failure.message };
}

/**
 * Sends the request of a change.
 * @param {Change} change
 * @param {object} more parameters
 * @param {object} [headers]
 * @returns {Promise<Result>}
 */
export async function exchange(change, more, headers) {
  const { method = "POST", parameters } = change;
  try {
    const address = change.path + query({ ...parameters, ...more });
    const response = await request(method, address, { body: change.body, headers });
    const body = await response.json().catch(brokenOff);
    const mayRunTwice = more["dry-run"] && change.skipsParent && !body.disabled
      && body.parent_on !== "failure";
    const awaited = mayRunTwice ? await readAwaited(body) : null;
    return { change, response, body, awaited, isUnchanged: response.headers.has("X-Unchanged") };
  } catch (failure) {
    return { change, failure };
  }
}

/**
 * Does something for each item, a few at a time, beginning with the first.
 * @param {any[]} items
 * @param {(item: any) => Promise<any>} work
 * @returns {Promise<any[]>}
 */
export async function inParallel(items, work) {
  const values = [];
  const unbegun = items.entries();
  const workOff = async () => {
    for (const [at, item] of unbegun) values[at] = await work(item);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, workOff));
  return values;
}

/**
 * Reads some keys of each job. One that is gone is left out.
 * @param {string[]} names
 * @param {string} keys separated by commas
 * @returns {Promise<object[]>}
 */
export async function readJobs(names, keys) {
  const read = (name) => get(`${path("jobs", name)}?fields=name,${keys}`)
    .catch((failure) => (failure.status === 404 ? null : Promise.reject(failure)));
  return (await inParallel(names, read)).filter(Boolean);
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
