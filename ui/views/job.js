// One job: its state, what it runs when and where, its history, and its versions.

import { button } from "../actions/dialog.js";
import {
  acknowledgeAction, deleteButton, disableButton, runButton, silenceButton, testButton,
} from "../actions/jobs.js";
import { get, getOptional, path, query } from "../base/api.js";
import { MASK } from "../base/changes.js";
import { card, facts, form, h, input } from "../base/dom.js";
import { may, mayDefine } from "../base/roles.js";
import { banner, isOpen, isProblem, isUndone, mark } from "../base/states.js";
import {
  count, ownZone, runPath, sentence, short, span, stamp, stopsAt, time, withLocalTime, withValues,
  words, zoneOf,
} from "../base/text.js";
import { deletionBanner, readDeletion, withoutEntry } from "../parts/deletion.js";
import { gridCard, isUnderWay } from "../parts/grid.js";
import { commandOf, jobFacts } from "../parts/job-facts.js";
import {
  acknowledgeButton, offersRerun, readStatus, stageBanner, statusBanners,
} from "../parts/job-status.js";
import { historyPlot, readHistory } from "../parts/plot.js";
import { standingProblems, undelivered } from "../parts/problems.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";
import { timeline } from "../parts/timeline.js";
import { versionList } from "../parts/versions.js";

const RUNS_SHOWN = 10;
const DUE_TIMES_SHOWN = 5;
const INCIDENTS_SHOWN = 20;

/**
 * Shows a job. With `why`, it also explains that time, or the newest one without a success.
 * @param {string} name
 * @param {string} [why]
 * @returns {import("../shell/page.js").View}
 */
export function jobView(name, why) {
  const own = path("jobs", name);
  const lane = timeline(name);
  const versions = versionList(name);
  // What changes only together with the job or its runs.
  let details = {};
  // The search of the audit log is slow, so it is not repeated.
  let deletion;
  const searchLog = async () => (deletion ??= await readDeletion(name));
  return {
    title: name,
    parents: [["Jobs", "#/jobs"]],
    command: why === undefined ? `bellwether job show ${name}` : `bellwether why ${name} ${why}`,
    isLive: ({ job, runs }) => runs?.some(isOpen) || isUnderWay(job?.grid),
    async load() {
      let job, runs, status;
      try {
        [job, runs, status] = await Promise.all([
          get(`${own}?masked`),
          get(`${own}/executions?state=all&_end=${RUNS_SHOWN}&${RUN_FIELDS}`),
          readStatus(name, ["grid"]),
        ]);
      } catch (failure) {
        if (failure.status !== 404) throw failure;
        return loadDeleted(name, why, { versions, searchLog, unknown: failure });
      }
      const isMasked = versions.isMasked();
      const key = JSON.stringify([job, runs.tag, status.states?.filter(isProblem), isMasked]);
      // The explanation has the remedy for a call that was not sent.
      const asked = why ?? (isUndone({ ...job, ...status }) ? "" : undefined);
      if (details.key !== key) details = { key, ...await readDetails(name, asked, isMasked) };
      deletion = undefined;
      lane.poll(1);
      versions.poll(job);
      return { ...details, job: { ...job, ...details.derived, ...status }, runs };
    },
    tools: ({ job, runs, explanation, forgotten }) => (job ? tools(job, runs)
      : !forgotten && !hasSucceeded(explanation) && versions.restoreButton()),
    lead: ({ job }) => job && [statusBanners(job), hasProblem(job) && versions.lastEdit(job)],
    render: ({ job, runs, dueTimes, history, explanation, incidents, forgotten }) => (job ? [
      why === undefined && gridCard(job),
      incidentList(job, incidents),
      standingProblems(job),
      job.warnings?.map((warning) => banner("warning", sentence(warning))),
      undelivered(job),
      explanation && explain(name, explanation),
      why !== undefined && gridCard(job),
      hasProblem(job) && lastRuns(job, runs),
      h("div.columns", { key: "facts" },
        card("Overview", null, facts([
          ["Command", commandOf(job)], ...jobFacts(job), ["Notifies", recipientsOf(job)],
        ])),
        job.states && nextRuns(job, dueTimes)),
      history.length > 0 && historyPlot(name, history),
      lane.render(),
      !hasProblem(job) && lastRuns(job, runs),
      h("div.columns.even", { key: "definition" },
        versions.render(job), definition(job, versions)),
    ] : forgotten ? deletionBanner(forgotten) : deletedJob(name, explanation, versions)),
  };
}

// Throws the error `unknown` if nothing is known of the job.
async function loadDeleted(name, why, { versions, searchLog, unknown }) {
  if (await versions.loadOfDeleted()) return { explanation: await getOptional(whyPath(name, why)) };
  const deletion = await searchLog();
  if (deletion.entry) return { forgotten: deletion };
  unknown.message = `${sentence(unknown.message)} ${withoutEntry(deletion)}`;
  throw unknown;
}

const hasSucceeded = (explanation) => explanation?.stage === "succeeded";

// To restore a job that has done its work would only invite a second run.
const deletedJob = (name, explanation, versions) => [
  hasSucceeded(explanation) ? stageBanner(explanation)
    : banner("disabled", h("b", "This job was deleted.")),
  explanation?.stage && explain(name, explanation),
  versions.render({ name, isDone: hasSucceeded(explanation) }),
];

const whyPath = (name, at) => path("jobs", name, "why") + query({ at, timezone: ownZone });

const hasProblem = ({ states = [] }) => states.some(isProblem);

async function readDetails(name, why, masked) {
  const own = path("jobs", name);
  const [derived, dueTimes, history, explanation, incidents] = await Promise.all([
    get(own + query({ fields: "schedule_text,file", masked })),
    get(`${own}/next?count=${DUE_TIMES_SHOWN}`),
    readHistory(name),
    why !== undefined && get(whyPath(name, why)),
    getOptional(`/incidents${query({ job: name, _end: INCIDENTS_SHOWN + 1 })}`),
  ]);
  return { derived, dueTimes, history, explanation, incidents };
}

function recipientsOf(job) {
  if (!job.recipients) return null;
  if (!job.recipients.length) return mark("warning", "nobody");
  const line = ({ to, on, after, of_job: isOwn }) => h("div", to,
    !isOwn && h("small", "by the settings"),
    h("small.below", on.map(words).join(", "), after > 1 && `; after ${after} failures in a row`));
  return h("div.recipients", job.recipients.map(line), testButton(job));
}

const definition = (job, versions) => card("Definition",
  (!versions.isMasked() || job.file.includes(MASK)) && versions.maskButton(job),
  h("pre", job.file));

const tools = (job, runs) => [
  runButton(job, { class: !offersRerun(job) && "main", "data-key": "r" }),
  mayDefine(job) && [
    h("a.button", { key: "edit", href: `#${path("jobs", job.name, "edit")}`, "data-key": "e" },
      "Edit"),
    h("a.button", { key: "copy", href: `#/new${query({ from: job.name })}` }, "Duplicate"),
  ],
  !job.silence && silenceButton(job, false),
  (job.silence || job.planned_silences) && silenceButton(job, true),
  disableButton(job),
  deleteButton(job, runs.some(isOpen)),
];

// A state says all about a single one.
const incidentList = (job, incidents) => incidents?.length > (job.disabled ? 0 : 1)
  && card("Open incidents",
    incidents.length > INCIDENTS_SHOWN && h("span.off", `the first ${INCIDENTS_SHOWN}`),
    h("ul.incidents", incidents.slice(0, INCIDENTS_SHOWN).map((one) => incidentItem(job, one))),
    job.disabled && h("div.card-foot", acknowledgeButton(job)));

function incidentItem(job, incident) {
  const { job_name: name, execution_id: id, node_name: node } = incident;
  const circumstances = [
    `${count(incident.count, "due time")} since ${short(incident.first_scheduled_for)}`,
    incident.per_node && `on ${node}`,
    withValues(incident.params),
  ];
  return h("li",
    h("p", mark(incident.kind), " ", circumstances.filter(Boolean).join(", ")),
    h("p.cause", sentence(incident.reason), " ",
      id && h("a", { href: runPath({ job_name: name, id }) }, "Show the run")),
    incident.per_node && may("write", job)
      && h("p", button(acknowledgeAction([name], { node }), {}, `Acknowledge on ${node}`)));
}

// The schedule also has the due times that a pause covers.
function nextRuns(job, dueTimes) {
  const later = dueTimes.filter((at) => Date.parse(at) > Date.parse(job.next_run));
  const times = [job.next_run, ...later].slice(0, DUE_TIMES_SHOWN);
  const cause = job.stop;
  const stopped = cause?.state === "drained" ? "stopped by a drain" : "stopped by its node";
  const stop = (at) => cause && stopsAt(cause, at)
    && mark("warning", cause.partial ? "on fewer nodes" : stopped);
  return card("Next runs", h("span.off", zoneOf(job)), job.next_run
    ? h("ol.due-times", times.map((at) => h("li", time(at, job), stop(at))))
    : h("p.empty", job.parent_job ? "It runs after its parent." : "No run is scheduled."));
}

const lastRuns = (job, runs) => card("Last runs",
  h("div.tools",
    h("a", { href: `#${path("jobs", job.name)}?why`, "data-key": "w" }, "Explain a due time"),
    h("a", { href: `#/runs${query({ job: job.name })}` }, "All runs")),
  runs.length ? runTable(runs, job) : h("p.empty", "There are no runs."));

// The time of a one-off job is a moment, which the zone of the job does not explain.
const explain = (name, { text, advice, at, timezone, offsets, stage }) =>
  card("Why did it run, or not?", null, h("div.card-body",
    h("p", stage ? withLocalTime(text) : text), advice && h("p", advice),
    offsets && h("details", h("summary", "Offsets of the nodes"),
      facts(offsets.nodes.map((node) => [node.node_name, `+${span(node.offset_ms)}`]))),
    form(({ why }) => { location.hash = path("jobs", name) + (query({ why }) || "?why"); },
      input("why", `Due time in ${timezone}`, stamp(at, timezone)), h("button", "Explain"))));
