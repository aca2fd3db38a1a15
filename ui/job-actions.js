// The buttons that act on a job or on a run. Each is absent if the caller lacks the right.

import { getOptional, path } from "./api.js";
import { action, dialogAction, send } from "./actions.js";
import { h, input } from "./dom.js";
import { notice } from "./page.js";
import { may } from "./roles.js";
import { moment, quote, runPath, span } from "./text.js";

const UNDO_MS = 10_000;
/** Among so many of the newest runs of a job, the page looks for the one that it has started. */
const STARTED_AMONG = 50;

/**
 * Starts a run, and opens its view.
 * @param {object} job
 * @param {object} [attributes]
 * @returns {Element | false}
 */
export const runButton = (job, attributes) => may("run", job) && action("Run", {
  path: path("jobs", job.name, "run"),
  command: `bellwether run ${job.name} -f`,
  done: `A run of ${job.name} was requested.`,
  then: (response) => openStartedRun(job.name, response),
}, { attributes });

/**
 * Kills a run that is open.
 * @param {object} run
 * @param {object} [job]
 * @returns {Element | false}
 */
export const killButton = (run, job = { name: run.job_name }) =>
  moment(run.finished_at) === null && !run.kill_at && may("run", job) && action("Kill", {
    path: path("jobs", run.job_name, "executions", run.id, "kill"),
    command: `bellwether kill ${run.id}`,
    done: `The run of ${run.job_name} is being killed.`,
  }, { question: `Kill the run on ${run.node_name}?` });

/**
 * Disables a job, or enables it.
 * @param {object} job
 * @returns {Element | false}
 */
export function disableButton(job) {
  const { name } = job;
  if (!may("write", job)) return false;
  if (job.disabled) {
    return action("Enable", {
      path: path("jobs", name, "enable"),
      command: `bellwether job enable ${name}`,
      done: `${name} is enabled.`,
    });
  }
  return dialogAction("Disable", {
    title: `Disable ${name}`,
    text: "The job no longer runs on its schedule. Open runs continue.",
    fields: () => [input("reason", "Reason")],
  }, (values) => ({
    path: path("jobs", name, "disable"),
    body: { reason: values.reason },
    command: `bellwether job disable ${name}${options(values)}`,
    done: `${name} is disabled.`,
  }));
}

/**
 * Deletes a job. The request is sent only after the time for an undo.
 * @param {object} job
 * @returns {Element | false}
 */
export function deleteButton(job) {
  const { name } = job;
  const command = `bellwether job delete ${name}`;
  const remove = () => {
    const timer = setTimeout(() => {
      close();
      send({ method: "DELETE", path: path("jobs", name), command, done: `${name} is deleted.` });
    }, UNDO_MS);
    const undo = () => {
      clearTimeout(timer);
      close();
    };
    const button = h("button", { onclick: undo }, "Undo");
    const close = notice(`${name} will be deleted in ${span(UNDO_MS)}.`, command, button);
    location.hash = "#/jobs";
  };
  return may("write", job)
    && h("button.danger", { key: command, "data-command": command, onclick: remove }, "Delete");
}

/**
 * The options of a command for these values. Empty ones are left out.
 * @param {object} values
 * @returns {string}
 */
export const options = (values) => Object.entries(values)
  .map(([name, value]) => (value ? ` --${name} ${quote(value)}` : "")).join("");

async function openStartedRun(name, response) {
  const from = location.hash;
  const group = Number(response.headers.get("X-Execution-Group"));
  const runs = await getOptional(
    `${path("jobs", name, "executions")}?_end=${STARTED_AMONG}&fields=id,job_name,group`);
  const run = runs?.findLast((run) => run.group === group);
  if (location.hash === from) location.hash = run ? runPath(run) : path("jobs", name);
}
