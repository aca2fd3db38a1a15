// Makes the changes that a user has confirmed. One that would no longer do what was shown is left
// out, and the others go on.

import { newIdempotencyKey } from "../base/api.js";
import { exchange, inParallel, isPassing, tryChange } from "./requests.js";

/** @typedef {import("./requests.js").Result} Result */
/** @typedef {Result & {outcome: "done" | "already" | "changed" | "failed" | "unsent"}} End */

/** How long one of several changes waits for the agent, which covers an election. */
const PATIENCE_MS = 20_000;
const AGAIN_MS = 500;
/** The responses to a change whose job is another one by now, or is gone. */
const CHANGED = [404, 412];
/** The failures after which nobody knows whether the change was made. */
const DOUBTFUL = [0, 502, 504];

/**
 * @param {End} end
 * @returns {boolean}
 */
export const isSuccess = ({ outcome }) => ["done", "already"].includes(outcome);

const idOf = ({ path, parameters }) => `${path} ${parameters?.at}`;

const concernsOf = ({ obstacle, awaited, body }) => [
  obstacle, awaited && "awaited", ...(body?.effect?.consequences ?? []).map(concernIn),
].filter(Boolean);

// Open runs come and go. Lost work needs consent for each job.
function concernIn({ kind, text }) {
  if (kind === "lost") return text;
  return kind !== "open_runs" && kind;
}

/** The changes of one dialog. */
export class Runner {
  constructor() {
    this.conditions = new Map();
    // The key of a change stays if the user tries again, so that nothing is done twice.
    this.keys = new Map();
    this.isStopped = false;
  }

  /**
   * Keeps what the first dry run of each change has found. Later ones follow the typing, and the
   * user may not notice that they differ.
   * @param {Result[]} previews
   */
  note(previews) {
    for (const { change, failure, body } of previews) {
      const id = idOf(change);
      if (failure || this.conditions.has(id)) continue;
      this.conditions.set(id, { version: body.version, seen: body.seen });
      this.keys.set(id, this.keys.get(id) ?? newIdempotencyKey());
    }
  }

  /** Makes the next dry runs count as the first ones. */
  forget() {
    this.conditions.clear();
  }

  /** Sends no further request. */
  stop() {
    this.isStopped = true;
  }

  /**
   * @param {Result[]} previews
   * @param {Result[]} shown the dry runs that the user has confirmed
   * @param {() => void} onEnd is called after each change
   * @returns {Promise<End[]>}
   */
  run(previews, shown, onEnd) {
    const consents = new Map(shown.map((result) => [idOf(result.change), concernsOf(result)]));
    const lastOf = new Map();
    this.patienceMs = previews.length > 1 ? PATIENCE_MS : 0;
    this.hasGivenUp = false;
    return inParallel(previews, (preview) => {
      const { change } = preview;
      const { subject, job = subject, after = [] } = change;
      const earlier = Promise.all([job, ...after].map((name) => lastOf.get(name)));
      const end = earlier.then(([own]) => {
        // A job must not be silenced if its acknowledgement was left out.
        if (own && own.change.subject === subject && !isSuccess(own)) return { ...own, change };
        return this.make(preview, consents.get(idOf(change)) ?? []);
      });
      lastOf.set(job, end);
      return end.finally(onEnd);
    });
  }

  async make(preview, consented) {
    const { change } = preview;
    const unsent = { change, outcome: "unsent" };
    if (preview.failure) return { ...preview, outcome: "failed" };
    if (this.isStopped || this.hasGivenUp) return unsent;
    // The dialog may have been open for long.
    const fresh = await this.persist(() => tryChange(change));
    if (fresh.failure || fresh.isUnchanged) return this.conclude(fresh);
    if (!preview.isDeferred && concernsOf(fresh).some((concern) => !consented.includes(concern))) {
      return { change, outcome: "changed" };
    }
    return this.isStopped ? unsent : this.commit(fresh);
  }

  async commit({ change, obstacle }) {
    const { version, seen } = { ...this.conditions.get(idOf(change)), ...change.saw };
    const headers = { "Idempotency-Key": this.keys.get(idOf(change)) };
    if (change.needsSameJob && version) headers["If-Match"] = String(version);
    else if (change.needsSameJob) headers["If-None-Match"] = "*";
    let isDoubtful = false;
    const result = await this.persist(async () => {
      const sent = await exchange(change, { force: Boolean(obstacle), if_seen: seen }, headers);
      isDoubtful ||= DOUBTFUL.includes(sent.failure?.status);
      return sent;
    });
    if (isDoubtful && isPassing(result)) {
      result.failure.message = result.failure.message.replace(/\.?$/, ". It may have been done.");
    }
    return this.conclude(result);
  }

  async persist(send) {
    const end = Date.now() + this.patienceMs;
    let result = await send();
    while (isPassing(result) && Date.now() < end && !this.isStopped) {
      await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
      result = await send();
    }
    return result;
  }

  conclude(result) {
    const { failure, isUnchanged } = result;
    if (!failure) return { ...result, outcome: isUnchanged ? "already" : "done" };
    // After a failure that is not about its change, the others would only wait for the same.
    this.hasGivenUp ||= isPassing(result) || failure.status === 401;
    return { ...result, outcome: CHANGED.includes(failure.status) ? "changed" : "failed" };
  }
}
