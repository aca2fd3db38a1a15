// The buttons that act on a job or on a run. Each is absent if the caller lacks the right.

import { getOptional, path } from "./api.js";
import { action, dialogAction, send, sendToEach, showDialog } from "./actions.js";
import { h, input, select } from "./dom.js";
import { notice } from "./page.js";
import { may, mayDefine } from "./roles.js";
import { count, moment, quote, runPath, span } from "./text.js";

const UNDO_MS = 10_000;
/** Among so many of the newest runs of a job, the page looks for the one that it has started. */
const STARTED_AMONG = 50;
const DURATIONS = [
  ["1h", "1 hour"], ["4h", "4 hours"], ["12h", "12 hours"], ["24h", "1 day"], ["168h", "1 week"],
];

/**
 * Starts a run, and opens its view. It first asks for the parameters of the job.
 * @param {object} job
 * @param {object} [attributes]
 * @returns {Element | false}
 */
export function runButton(job, attributes) {
  if (!may("run", job)) return false;
  const params = Object.entries(job.params ?? {});
  if (params.length === 0) return action("Run", starting(job), { attributes });
  const field = ([name, { default: value, pattern }]) => input(name, name, value,
    { placeholder: pattern, required: value === undefined, spellcheck: "false" });
  return dialogAction("Run", {
    title: `Run ${job.name}`,
    text: "The run and the audit log record these values.",
    fields: () => params.map(field),
  }, (values) => starting(job, values), attributes);
}

function starting({ name }, params) {
  const given = Object.entries(params ?? {}).map((pair) => ` -p ${quote(pair.join("="))}`);
  return {
    path: path("jobs", name, "run"),
    body: params && { params },
    command: `bellwether run ${name}${given.join("")} -f`,
    done: `A run of ${name} was requested.`,
    then: (response) => openStartedRun(name, response),
  };
}

/**
 * Repeats a run that has ended, and opens the view of the new one. For a lost run it asks first.
 * @param {object} job
 * @param {{id: string, state: string}} run
 * @param {object} [attributes]
 * @returns {Element | false}
 */
export function rerunButton(job, { id, state }, attributes) {
  const isLost = state === "lost";
  return may("run", job) && action("Rerun", {
    path: path("jobs", job.name, "executions", id, "rerun") + (isLost ? "?force" : ""),
    command: `bellwether rerun ${id}${isLost ? " --force" : ""}`,
    done: `A rerun of ${job.name} was requested.`,
    then: (response) => openStartedRun(job.name, response),
  }, { attributes, question: isLost && "It may still be running. Rerun anyway?" });
}

/**
 * Kills a run that is open.
 * @param {object} run
 * @param {object} [job]
 * @returns {Element | false}
 */
export const killButton = (run, job = { name: run.job_name }) =>
  moment(run.finished_at) === null && run.state !== "terminating" && may("run", job)
  && action("Kill", {
    path: path("jobs", run.job_name, "executions", run.id, "kill"),
    command: `bellwether kill ${run.id}`,
    done: `The kill of a run of ${run.job_name} was requested.`,
  }, { question: `Kill the run on ${run.node_name}?` });

/**
 * Gives up an open run whose node does not respond, which frees its lock.
 * @param {object} run
 * @param {object} [job]
 * @returns {Element | false}
 */
export const forgetButton = (run, job = { name: run.job_name }) =>
  Boolean(run.unknown_since) && may("write", job) && action("Forget", {
    path: path("jobs", run.job_name, "executions", run.id, "forget"),
    command: `bellwether kill ${run.id} --forget`,
    done: `The run of ${run.job_name} is recorded as lost.`,
  }, { question: `It may still be running on ${run.node_name}. Forget it?` });

/**
 * Silences the notifications of a job, or ends the silence.
 * @param {object} job
 * @param {boolean} isSilenced
 * @returns {Element | false}
 */
export function silenceButton(job, isSilenced) {
  const { name } = job;
  if (!may("write", job)) return false;
  if (isSilenced) {
    return action("Unsilence", {
      path: path("jobs", name, "unsilence"),
      command: `bellwether unsilence ${name}`,
      done: `${name} sends notifications again.`,
    });
  }
  return dialogAction("Silence", {
    title: `Silence ${name}`,
    text: "The job keeps running, but sends no notifications.",
    fields: () => [select("for", "Duration", DURATIONS), input("note", "Reason")],
  }, (body) => ({
    path: path("jobs", name, "silence"),
    body,
    command: `bellwether silence ${name}${options({ for: body.for, reason: body.note })}`,
    done: `${name} is silenced.`,
  }));
}

/**
 * Disables a job, or enables it.
 * @param {object} job
 * @returns {Element | false}
 */
export function disableButton(job) {
  if (job.source_disabled) return false;
  const { name } = job;
  if (!may("write", job)) return false;
  if (job.disabled) {
    return action("Enable", {
      path: path("jobs", name, "enable"),
      command: `bellwether job enable ${name}`,
      done: `${name} is enabled.`,
    });
  }
  return dialogAction("Disable", disableDialog(name), (values) => disabling(name, values));
}

/**
 * Asks for the terms, and disables jobs. One that is already disabled for longer stays so.
 * @param {string[]} names
 */
export function disableAll(names) {
  const content = disableDialog(names.length > 1 ? count(names.length, "job") : names[0]);
  showDialog("Disable", content, (values) => sendToEach(names,
    (name) => disabling(name, values, "?extend"), disabling(names.join(" "), values).command));
}

const disableDialog = (what) => ({
  title: `Disable ${what}`,
  text: "A disabled job does not run on its schedule. Open runs continue.",
  fields: () => [durationMenu("Until it is enabled"), input("reason", "Reason")],
});

const disabling = (name, values, search = "") => ({
  path: path("jobs", name, "disable") + search,
  body: { reason: values.reason || undefined, for: values.for || undefined },
  command: `bellwether job disable ${name}${options(values)}`,
  done: `${name} is disabled.`,
  unchanged: `${name} was disabled already, and is left as it was.`,
});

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
  return mayDefine(job)
    && h("button.danger", { key: command, "data-command": command, onclick: remove }, "Delete");
}

/**
 * The field `for` of a suspension that may have no end.
 * @param {string} endless the text of that choice
 * @returns {Element}
 */
export const durationMenu = (endless) => select("for", "Duration", [["", endless], ...DURATIONS]);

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
  const wanted = `state=all&_end=${STARTED_AMONG}&fields=id,job_name,group`;
  const runs = await getOptional(`${path("jobs", name, "executions")}?${wanted}`);
  const run = runs?.findLast((run) => run.group === group);
  if (location.hash === from) location.hash = run ? runPath(run) : path("jobs", name);
}
