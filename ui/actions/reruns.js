// Reruns of the work that jobs have left undone. The agent decides what that is.

import { get, path } from "../base/api.js";
import { checkbox } from "../base/dom.js";
import { may } from "../base/roles.js";
import { count, listed, short, withValues } from "../base/text.js";
import { button } from "./dialog.js";
import { rerunOfRun } from "./jobs.js";
import { inParallel } from "./requests.js";

/** How many of the jobs or due times a dialog names. */
const NAMED_MAX = 20;

/**
 * Does for each of these jobs what `bellwether rerun JOB` does.
 * @param {string[]} names
 * @param {(name: string) => void} [then] is called for each success
 * @returns {import("./dialog.js").Action}
 */
export const rerunAction = (names, then) => ({
  verb: "Rerun",
  title: `Rerun ${names.length > 1 ? count(names.length, "job") : names[0]}`,
  text: `${listed(names, NAMED_MAX)}. A job repeats the last failure of each open incident, and`
    + " the due times that it has missed. A retry that waits starts now.",
  command: () => `bellwether rerun ${names.join(" ")}`,
  async changes() {
    const changes = (await inParallel(names, (name) => changesOf(name))).flat();
    return changes.map((change) => ({ ...change, then: () => then?.(change.job) }));
  },
});

/**
 * The same for one job.
 * @param {object} job
 * @param {{label?: string, isLight?: boolean, attributes?: object}} [settings] `isLight` spares a
 *   single failure the dialog
 * @returns {Element | false}
 */
export function rerunUndoneButton(job, { label, isLight, attributes } = {}) {
  const action = rerunAction([job.name]);
  const refine = async () => {
    const undone = await readUndone(job.name);
    const { due_times: dueTimes, earlier } = undone;
    const omissions = omissionsOf(undone);
    if (!dueTimes.length) return null;
    const all = dueTimes.length + earlier.length;
    const withEarlier = [...earlier, ...dueTimes.filter((due) => due.earlier_failures)];
    const since = withEarlier.map((due) => due.scheduled_for).sort()[0];
    if (all === 1 && dueTimes[0].state !== "missed" && !omissions.length && !since) {
      return { ...rerunOfRun(job, dueTimes[0].execution_id), isLight };
    }
    const offer = () => [checkbox("all",
      `Rerun ${count(all, "due time")}, with the earlier failures since ${short(since)}`)];
    return {
      ...action,
      fields: since && offer,
      changes: (values) => changesOf(job.name, Boolean(values.all)),
      command: (values) => action.command() + (values.all ? ` --since ${since}` : ""),
      title: since ? action.title : `Rerun ${count(all, "due time")} of ${job.name}`,
      text: [`This repeats ${listed(dueTimes.map(nameOf), NAMED_MAX)}`, ...omissions,
        "Reruns start one after another, with the definition that the job has now."].join(". "),
    };
  };
  return may("run", job) && button({ ...action, refine }, attributes, label);
}

async function readUndone(name) {
  const { undone } = await get(`${path("jobs", name, "rerun")}?consistent`);
  return undone ?? { due_times: [], earlier: [], doubtful: [] };
}

const nameOf = ({ scheduled_for: at, params }) => `${short(at)} ${withValues(params)}`.trim();

const omissionsOf = (undone) => [
  ...undone.doubtful.map(({ execution_id: id, state }) =>
    `The run ${id} was ${state}, so it is repeated only from its own page`),
  undone.open && `A run is open for ${count(undone.open, "due time")}`,
  undone.without_node && `No node is left for ${count(undone.without_node, "due time")}`,
  undone.incomplete && "Older misses are no longer kept",
  undone.more && "Further due times can be rerun when these have ended",
].filter(Boolean);

// The dialog names a job that has no change, with the reason.
async function changesOf(name, withEarlier) {
  try {
    const undone = await readUndone(name);
    const dueTimes = [...(withEarlier ? undone.earlier : []), ...undone.due_times];
    dueTimes.sort((one, next) => Date.parse(one.scheduled_for) - Date.parse(next.scheduled_for));
    if (dueTimes.length) return dueTimes.map((due) => rerun(name, due, withEarlier));
    const [omission] = omissionsOf({ ...undone, open: 0 });
    if (omission) throw new Error(omission);
    const { open_runs: open } = await get(`${path("jobs", name)}?fields=open_runs`);
    const needless = open ? "already under way" : "there is nothing that can be rerun now";
    return [{ job: name, subject: name, needless, done: `${name} needs no rerun.` }];
  } catch (failure) {
    // The agent knows whether a success has deleted the job.
    return [failure.status === 404 ? rerun(name, {}) : { subject: name, failure }];
  }
}

function rerun(job, due, withEarlier) {
  const { execution_id: id, scheduled_for: at } = due;
  const subject = at ? `${job} for ${nameOf(due)}` : job;
  const isPartial = Boolean(due.earlier_failures) && !withEarlier;
  return {
    job,
    subject,
    path: id ? path("jobs", job, "executions", id, "rerun") : path("jobs", job, "rerun"),
    parameters: id ? { if_undone: true, last_failures: isPartial } : { if_undone: true, at },
    startsRun: true,
    done: `A rerun of ${subject} was requested.`,
    unchanged: `${subject} needs no rerun.`,
  };
}
