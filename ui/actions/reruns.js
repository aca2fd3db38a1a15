// Reruns of what jobs still owe: a failure that stands, or due times that were missed.

import { get, path, query } from "../base/api.js";
import { may } from "../base/roles.js";
import { count, listed, short } from "../base/text.js";
import { button } from "./dialog.js";

/** How many of the jobs a dialog names. */
const NAMED_MAX = 20;
/** More requests would wait in the browser, where their time runs out. */
const AT_ONCE = 4;

/**
 * Does for each of these jobs what `bellwether rerun JOB` does.
 * @param {string[]} names
 * @param {(name: string) => void} [then] is called for each success
 * @returns {import("./dialog.js").Action}
 */
export const rerunAction = (names, then) => ({
  verb: "Rerun",
  title: `Rerun ${names.length > 1 ? count(names.length, "job") : names[0]}`,
  text: `${listed(names, NAMED_MAX)}. A job repeats the due time with which it has last failed, or`
    + " else those that it has missed.",
  command: () => `bellwether rerun ${names.join(" ")}`,
  async changes() {
    const changes = [];
    for (let first = 0; first < names.length; first += AT_ONCE) {
      const turn = names.slice(first, first + AT_ONCE).map((name) => refusedIf(name, owedBy(name)));
      changes.push(...(await Promise.all(turn)).flat());
    }
    return changes.map((change) => ({ ...change, then: () => then?.(change.job) }));
  },
});

/**
 * Reruns the due times that a job has missed.
 * @param {object} job
 * @param {object} state its state `missed`
 * @returns {Element | false}
 */
export const rerunMissesButton = (job, state) => may("run", job) && button({
  verb: "Rerun",
  title: `Rerun the missed due times of ${job.name}`,
  text: "They run one after another, with the definition that the job has now.",
  command: () => `bellwether rerun ${job.name} --since ${sinceOf(state)}`,
  changes: () => refusedIf(job.name, missesOf(job.name, state)),
}, {}, `Rerun ${count(state.count ?? 1, "due time")}`);

// A leader of 0.3.0 names only the last one.
const sinceOf = (state) => state.first_scheduled_for ?? state.scheduled_for;

async function owedBy(name) {
  const { states } = await get(`${path("jobs", name)}?fields=states`);
  const [failing, missed] =
    ["failing", "missed"].map((word) => states.find(({ state }) => state === word));
  if (!failing?.execution_id) return missed ? missesOf(name, missed) : [];
  return [rerun(name, name, path("jobs", name, "executions", failing.execution_id, "rerun"))];
}

async function missesOf(name, state) {
  const route = path("jobs", name, "rerun");
  const { due_times: dueTimes } = await get(route + query({ since: sinceOf(state) }));
  return dueTimes.filter((due) => due.state === "missed").map(({ scheduled_for: at }) =>
    ({ ...rerun(name, `${name} for ${short(at)}`, route), parameters: { at } }));
}

const rerun = (job, subject, route) =>
  ({ job, subject, path: route, startsRun: true, done: `A rerun of ${subject} was requested.` });

// The dialog names a job that has no change, with the reason.
async function refusedIf(name, found) {
  const refusal = (failure) => [{ subject: name, failure }];
  const changes = await found.catch(refusal);
  return changes.length ? changes : refusal(new Error("There is nothing that can be rerun now"));
}
