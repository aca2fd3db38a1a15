// The actions on jobs and on runs. A button is absent if the caller lacks the right.

import { getOptional, now, path } from "../base/api.js";
import { checkbox, h, input, select } from "../base/dom.js";
import { may, mayDefine } from "../base/roles.js";
import { isOpen, mark } from "../base/states.js";
import { count, listed, moment, options, ownZone, quote, runPath, short } from "../base/text.js";
import { button } from "./dialog.js";
import { readJobs } from "./requests.js";
import { byReason, keepingReasons, silenceOf, suspensionOf } from "./suspensions.js";

/** @typedef {import("./dialog.js").Action} Action */

/** Most jobs in one action. Each takes requests for its dry runs, and one for its change. */
export const SELECTED_MAX = 500;
/** Among so many of the newest runs of a job, the page looks for the one that it has started. */
const STARTED_AMONG = 50;
/** How many of the selected jobs a dialog names. */
const NAMED_MAX = 20;
/** How many incidents of a job it describes. */
const INCIDENTS_MAX = 3;
const TIME_EXAMPLES = "2h, 18:00 or tomorrow 08:00";
const DURATIONS = [
  ["1h", "1 hour"], ["4h", "4 hours"], ["12h", "12 hours"], ["24h", "1 day"], ["168h", "1 week"],
];

/**
 * The actions that take one job or several, by the last part of their route.
 * @type {Object<string, {
 *   verb: string, right: string, command: string, done: string, unchanged?: string, text?: string,
 *   fields?: () => Element[], body?: (values: object) => object,
 *   options?: (values: object) => object, foresee?: (job: object) => string[],
 *   ends?: import("./suspensions.js").TermsOf, extend?: import("./suspensions.js").TermsOf,
 * }>}
 */
export const JOB_ACTIONS = {
  run: { verb: "Run", right: "run", command: "run", done: "was asked to run" },
  silence: {
    verb: "Silence", right: "write", command: "silence", done: "is silenced",
    unchanged: "was silenced already, and is left as it was",
    text: `A silenced job keeps running, but sends no notifications. Times are in ${ownZone}.`,
    fields: () => [
      input("end", `For or until, such as ${TIME_EXAMPLES}`, "1h", { required: true }),
      input("from", "From", "", { placeholder: "now" }),
      input("reason", "Reason"),
    ],
    options: (values) => ({ ...periodOf(values), reason: values.reason }),
    body: (values) => ({ ...periodOf(values), note: values.reason || undefined }),
    foresee: silencesOf,
    extend: (job) => job.silence && { reason: job.silence.note },
  },
  unsilence: {
    verb: "Unsilence", right: "write", command: "unsilence", done: "sends notifications again",
    unchanged: "was not silenced", ends: silenceOf,
  },
  disable: {
    verb: "Disable", right: "write", command: "job disable", done: "is disabled",
    unchanged: "was disabled already, and is left as it was",
    text: "A disabled job does not run on its schedule. Open runs continue.",
    fields: () => [durationMenu("Until it is enabled"), input("reason", "Reason")],
    body: (values) => ({ for: values.for || undefined, reason: values.reason || undefined }),
    extend: suspensionOf,
  },
  enable: {
    verb: "Enable", right: "write", command: "job enable", done: "is enabled", ends: suspensionOf,
  },
};

/**
 * One of `JOB_ACTIONS` for these jobs. It shortens no suspension or silence.
 * @param {string} kind
 * @param {string[]} names
 * @param {(name: string, response: Response) => void} [then] is called for each success
 * @returns {Action}
 */
export function actionOn(kind, names, then) {
  const {
    verb, command, done, unchanged = done, text, fields, body, ends, extend, foresee,
    options: optionsOf = (values) => values,
  } = JOB_ACTIONS[kind];
  const areMany = names.length > 1;
  const action = {
    verb,
    title: `${verb} ${areMany ? count(names.length, "job") : names[0]}`,
    text: [areMany && `${listed(names, NAMED_MAX)}.`, text].filter(Boolean).join(" "),
    fields,
    command(values) {
      const given = optionsOf(values);
      const zone = given.from || given.until ? `TZ=${ownZone} ` : "";
      return `${zone}bellwether ${command} ${names.join(" ")}${options(given)}`;
    },
    changes: (values) => names.map((name) => ({
      subject: name,
      path: path("jobs", name, kind),
      parameters: fields && { extend: true, timezone: ownZone },
      body: body?.(values),
      foresee,
      needsSameJob: kind === "run",
      startsRun: kind === "run",
      skipsParent: kind === "run",
      done: `${name} ${done}.`,
      unchanged: `${name} ${unchanged}.`,
      then: (response) => then?.(name, response),
    })),
  };
  const actionFor = (some) => actionOn(kind, some, then);
  if (extend) return { ...action, refine: () => keepingReasons(actionFor, names, extend) };
  return areMany && ends ? { ...action, refine: () => byReason(actionFor, names, ends) } : action;
}

// The agent counts a duration from the start, and a time from now.
function periodOf({ from = "", end = "" }) {
  const key = /^([\d.]+[dhms])+$/.test(end.trim()) ? "for" : "until";
  return { from: from.trim() || undefined, [key]: end.trim() || undefined };
}

function silencesOf({ silence, planned_silences: planned = [] }) {
  const periods = planned.map(({ since, until }) => `from ${short(since)} until ${short(until)}`);
  if (silence) periods.unshift(`until ${short(silence.until)}`);
  return periods.length ? [`It will be silenced ${periods.join(", and ")}.`] : [];
}

/**
 * Ends the open incidents of these jobs, and offers to silence them too.
 * @param {string[]} names
 * @param {{node?: string, isDisabled?: boolean, then?: (name: string) => void}} [settings] `node`
 *   ends only its incidents
 * @returns {Action}
 */
export function acknowledgeAction(names, { node, isDisabled, then } = {}) {
  const silence = actionOn("silence", names);
  const where = node ? " on all its nodes" : "";
  const silenceField = () =>
    input("end", `Also silence it${where} for or until`, "", { placeholder: TIME_EXAMPLES });
  return {
    verb: "Acknowledge",
    title: `Acknowledge ${names.length > 1 ? count(names.length, "job") : names[0]}${onNode(node)}`,
    text: [
      "Do this if nothing is left to do. The work is not caught up, and starts no dependent job.",
      !isDisabled && [" ", h("b", "The next failure alerts again,"), " unless you silence it."],
      !isDisabled && node && " While other nodes fail, that can take an hour.",
    ],
    fields: () => [
      input("reason", "Reason", "", { required: true }), !isDisabled && silenceField(),
    ],
    command(values) {
      const rest = options({ node, reason: values.reason || "TEXT" });
      const command = `bellwether ack ${names.join(" ")}${rest}`;
      return values.end?.trim() ? `${command} && ${silence.command(values)}` : command;
    },
    changes(values) {
      const silences = values.end?.trim() ? silence.changes(values) : [];
      return [
        ...names.map((name) =>
          ({ ...acknowledgement(name, node, values.reason), then: () => then?.(name) })),
        ...silences.map((change) => ({ ...change, isEssential: true })),
      ];
    },
  };
}

const acknowledgement = (name, node, reason) => ({
  subject: name,
  path: path("jobs", name, "ack"),
  // The first dry run needs a reason before one is typed.
  body: { reason: reason || "TEXT", node },
  foresee: ({ incidents, incident_count: all, cancelled_catchups: catchups, open_runs: runs }) => [
    all > 0 && `This ends ${count(all, "incident")}.`,
    ...incidents.slice(0, INCIDENTS_MAX).map(describeIncident),
    catchups.length > 0 && `It cancels the catch-up of ${count(catchups.length, "due time")}.`,
    runs.length > 0 && `${count(runs.length, "open run")} will continue.`,
  ].filter(Boolean),
  done: `${name} is acknowledged${onNode(node)}.`,
  unchanged: `${name} has nothing to acknowledge${onNode(node)}.`,
});

const describeIncident = ({ kind, count: number, per_node: isOfNode, node_name: node, reason }) =>
  `${count(number, `${kind} run`)}${onNode(isOfNode && node)}; the last time, ${reason}.`;

const onNode = (node) => (node ? ` on ${node}` : "");

/**
 * Starts a run, and opens its view. It asks first, also for the parameters of the job.
 * @param {object} job
 * @param {object} [attributes]
 * @returns {Element | false}
 */
export function runButton(job, attributes) {
  if (!may("run", job)) return false;
  const plain = actionOn("run", [job.name], openStartedRun);
  const declared = Object.entries(job.params ?? {});
  if (declared.length === 0) {
    return button({ ...plain, text: "This starts a run now." }, attributes);
  }
  const field = ([name, { default: value, pattern }]) => input(name, name, value,
    { placeholder: pattern, required: value === undefined, spellcheck: "false" });
  const option = (pair) => ` -p ${quote(pair.join("="))}`;
  return button({
    ...plain,
    text: "The run and the audit log record these values.",
    fields: () => declared.map(field),
    command: (params) => plain.command({}) + Object.entries(params).map(option).join(""),
    changes: (params) => [{ ...plain.changes({})[0], body: { params } }],
  }, attributes);
}

/**
 * Repeats a run that has ended, and opens the view of the new one.
 * @param {object} job
 * @param {{id: string}} run
 * @param {object} [attributes]
 * @param {string} [label]
 * @returns {Element | false}
 */
export function rerunButton(job, run, attributes, label) {
  const isOnPurpose = run.state === "succeeded" || Boolean(run.resolution);
  return may("run", job) && button(rerunOfRun(job, run.id, isOnPurpose), attributes, label);
}

/**
 * The action of that button.
 * @param {object} job
 * @param {string} id
 * @param {boolean} [isOnPurpose] whether work that is done is to be repeated
 * @returns {import("./dialog.js").Action}
 */
export const rerunOfRun = (job, id, isOnPurpose = false) => ({
  verb: "Rerun",
  title: `Rerun ${job.name}`,
  text: `This repeats the due time of run ${id}, with the definition that the job has now.`,
  isLight: true,
  command: () => `bellwether rerun ${id}`,
  changes: () => [{
    path: path("jobs", job.name, "executions", id, "rerun"),
    parameters: { if_undone: !isOnPurpose },
    startsRun: true,
    done: `A rerun of ${job.name} was requested.`,
    unchanged: `${job.name} needs no rerun.`,
    then: (response) => openStartedRun(job.name, response),
  }],
});

/**
 * Starts a retry that waits for its backoff now.
 * @param {object} run
 * @param {object} [job]
 * @returns {Element | false}
 */
export function retryButton(run, job = { name: run.job_name }) {
  const waits = run.state === "claimed" && run.attempt > 1 && moment(run.started_at) > now();
  return waits && may("run", job) && button({
    ...rerunOfRun(job, run.id),
    verb: "Retry now",
    text: `A rerun takes the place of the retry ${run.id}, with the job's present definition.`,
  });
}

/**
 * Kills a run that is open.
 * @param {object} run
 * @param {object} [job]
 * @returns {Element | false}
 */
export const killButton = (run, job = { name: run.job_name }) =>
  isOpen(run) && run.state !== "terminating" && may("run", job) && button({
    verb: "Kill",
    title: `Kill run ${run.id} of ${run.job_name}`,
    isDrastic: true,
    command: () => `bellwether kill ${run.id}`,
    changes: () => [{
      path: path("jobs", run.job_name, "executions", run.id, "kill"),
      done: `The kill of a run of ${run.job_name} was requested.`,
    }],
  });

/**
 * Gives up an open run whose node does not respond, which frees its lock.
 * @param {{id: string, job_name: string, unknown_since?: string}} run
 * @param {object} [job]
 * @param {string} [label]
 * @returns {Element | false}
 */
export const forgetButton = (run, job = { name: run.job_name }, label) =>
  Boolean(run.unknown_since) && may("write", job) && button({
    verb: "Forget",
    title: `Forget run ${run.id} of ${run.job_name}`,
    text: "Do this only if its node is off, or its process has ended.",
    isDrastic: true,
    command: () => `bellwether kill ${run.id} --forget`,
    changes: () => [{
      path: path("jobs", run.job_name, "executions", run.id, "forget"),
      done: `The run of ${run.job_name} is given up.`,
    }],
  }, {}, label);

/**
 * Silences the notifications of a job, or ends its silences.
 * @param {object} job
 * @param {boolean} isSilenced
 * @returns {Element | false}
 */
export const silenceButton = (job, isSilenced) => may("write", job) && button({
  ...actionOn(isSilenced ? "unsilence" : "silence", [job.name]),
  isLight: isSilenced && !job.planned_silences,
});

/**
 * Sends a test to everybody who is notified about a job.
 * @param {object} job
 * @returns {Element | false}
 */
export const testButton = (job) => may("run", job) && button({
  verb: "Send test",
  title: `Test the notifications of ${job.name}`,
  command: () => `bellwether job notify-test ${job.name}`,
  changes: () => [{
    path: path("jobs", job.name, "notify-test"),
    foresee: (results) => results.map(({ to }) => `A test goes to ${to}.`),
    hasFailed: (results) => results.some(({ delivered }) => !delivered),
    done: (results) => results.map(({ to, delivered, reason }) => h("div",
      mark(delivered ? "succeeded" : "failed", delivered ? "Delivered" : "Not delivered"),
      ` to ${to}`, reason && `: ${reason}`)),
  }],
});

/**
 * Disables a job, or enables it.
 * @param {object} job
 * @returns {Element | false}
 */
export function disableButton(job) {
  if (job.source_disabled || !may("write", job)) return false;
  if (!job.disabled) return button(actionOn("disable", [job.name]));
  const enable = actionOn("enable", [job.name]);
  const changes = () =>
    [{ ...enable.changes({})[0], needsSameJob: true, saw: { version: job.version } }];
  return button({ ...enable, changes, isLight: true });
}

/**
 * Deletes a job.
 * @param {object} job
 * @param {boolean} hasOpenRuns
 * @returns {Element | false}
 */
export const deleteButton = (job, hasOpenRuns) => mayDefine(job)
  && button(deletion([job], hasOpenRuns), { class: "danger" });

/**
 * Deletes these jobs, each after its dependent jobs.
 * @param {string[]} names
 * @param {(name: string) => void} [then] is called for each success
 * @param {number} [hidden] how many of them the list does not show
 * @returns {Action}
 */
export const deleteAction = (names, then, hidden = 0) => ({
  ...deletion(names.map((name) => ({ name })), true),
  async refine() {
    const jobs = await readJobs(names, "version,dependent_jobs,open_runs");
    const hasOpenRuns = jobs.some((job) => job.open_runs > 0);
    const action = deletion(childrenFirst(names, jobs), hasOpenRuns, then);
    return hidden ? { ...action, title: `${action.title}, ${hidden} not shown here` } : action;
  },
});

// The dry run of a parent is refused while it has children, so it needs the version from here.
function childrenFirst(names, jobs) {
  const byName = new Map(jobs.map((job) => [job.name, job]));
  const unvisited = new Set(names);
  const visit = (name) => {
    if (!unvisited.delete(name)) return [];
    const { version, dependent_jobs: children } = byName.get(name) ?? {};
    const isFreed = children?.length > 0 && children.every((child) => byName.has(child));
    return isFreed ? [...children.flatMap(visit), { name, after: children, saw: { version } }]
      : [{ name }];
  };
  return names.flatMap(visit);
}

function deletion(jobs, hasOpenRuns, then) {
  const names = jobs.map(({ name }) => name);
  const areMany = names.length > 1;
  const its = areMany ? "their" : "its";
  return {
    verb: "Delete",
    title: `Delete ${areMany ? count(names.length, "job") : names[0]}`,
    text: areMany ? `${listed(names, NAMED_MAX)}. The last 1,000 deleted jobs can be restored.`
      : "Its definition can be restored from the list of deleted jobs.",
    fields: hasOpenRuns ? () => [checkbox("kill", `Also kill ${its} open runs`)] : undefined,
    isDrastic: true,
    command: ({ kill }) => `bellwether job delete ${names.join(" ")}${kill ? " --kill" : ""}`,
    changes: ({ kill }) => jobs.map(({ name, after, saw }) => ({
      subject: name,
      after,
      saw,
      method: "DELETE",
      path: path("jobs", name),
      parameters: { kill },
      needsSameJob: true,
      done: `${name} is deleted.`,
      then: () => then?.(name),
    })),
  };
}

/**
 * Stores an earlier version of a job again.
 * @param {object} job that has no `version` if it is deleted
 * @param {number} version
 * @param {string} [label]
 * @returns {Element | false}
 */
export const rollbackButton = (job, version, label) => mayDefine(job) && button({
  verb: job.version ? "Roll back" : "Restore",
  title: `${job.version ? "Roll back" : "Restore"} ${job.name} to version ${version}`,
  command: () => `bellwether job rollback ${job.name} ${version}`,
  changes: () => [{
    path: path("jobs", job.name, "rollback"),
    body: { version },
    needsSameJob: true,
    showsDifferences: true,
    done: `${job.name} has the definition of version ${version} again.`,
  }],
}, {}, label);

/**
 * The field `for` of a suspension that may have no end.
 * @param {string} endless the text of that choice
 * @param {string} [chosen]
 * @returns {Element}
 */
export const durationMenu = (endless, chosen) =>
  select("for", "Duration", [["", endless], ...DURATIONS], chosen);

async function openStartedRun(name, response) {
  const from = location.hash;
  const group = Number(response.headers.get("X-Execution-Group"));
  const wanted = `state=all&_end=${STARTED_AMONG}&fields=id,job_name,group`;
  const runs = await getOptional(`${path("jobs", name, "executions")}?${wanted}`);
  const run = runs?.findLast((run) => run.group === group);
  if (location.hash === from) location.hash = run ? runPath(run) : path("jobs", name);
}
