// One job: its state, what it runs when and where, its history, and its versions.

import { button } from "../actions/dialog.js";
import {
  acknowledgeAction, deleteButton, disableButton, runButton, silenceButton,
} from "../actions/jobs.js";
import { rerunUndoneButton } from "../actions/reruns.js";
import { get, getOptional, getRuns, path, query } from "../base/api.js";
import { card, facts, form, h, input } from "../base/dom.js";
import { may, mayDefine } from "../base/roles.js";
import { banner, isOpen, isProblem, mark, outcomeOf, shownStates } from "../base/states.js";
import {
  away, count, ownZone, runPath, sentence, short, span, stamp, time, withLinks, withValues, zoneOf,
} from "../base/text.js";
import { commandOf, jobFacts } from "../parts/job-facts.js";
import { historyPlot, readHistory } from "../parts/plot.js";
import {
  causeOf, circumstancesOf, nodeRemedies, remedyLines, runAddress, standingProblems, statesUnknown,
  undelivered,
} from "../parts/problems.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";
import { timeline } from "../parts/timeline.js";
import { versionList } from "../parts/versions.js";
import { refresh } from "../shell/page.js";

const RUNS_SHOWN = 10;
const DUE_TIMES_SHOWN = 5;
const INCIDENTS_SHOWN = 20;
const MASK = "********";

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
  // Not in the address: a link must not uncover secrets on the screen of a colleague.
  let isMasked = true;
  const toggleMask = () => {
    isMasked = !isMasked;
    refresh();
  };
  return {
    title: name,
    parents: [["Jobs", "#/jobs"]],
    command: why === undefined ? `bellwether job show ${name}` : `bellwether why ${name} ${why}`,
    isLive: ({ runs }) => runs?.some(isOpen),
    async load() {
      let job, runs, present, standing;
      try {
        [job, runs, present, standing] = await Promise.all([
          get(`${own}?masked`),
          getRuns(`${own}/executions?state=all&_end=${RUNS_SHOWN}&${RUN_FIELDS}`),
          getOptional(`${own}?fields=states,last_outcome,next_run`),
          // Apart from the others, because a leader of 0.3.0 refuses this key.
          getOptional(`${own}?fields=standing_problems`),
        ]);
      } catch (failure) {
        if (failure.status === 404 && await versions.loadOfDeleted()) return {};
        throw failure;
      }
      const failedId = present?.states.find(({ state }) => state === "failing")?.execution_id;
      const key = JSON.stringify([job, runs.tag, present?.states.filter(isProblem), isMasked]);
      if (details.key !== key) {
        details = { key, ...await readDetails(name, failedId, why, isMasked) };
      }
      const remedies = await readRemedies(name, present?.states);
      lane.poll(1);
      versions.poll(job);
      return {
        ...details, job: { ...job, ...details.derived, ...present, ...standing }, runs, remedies,
      };
    },
    tools: ({ job, runs }) => (job ? tools(job, runs) : versions.restoreButton()),
    render: ({
      job, runs, dueTimes, history, failure, explanation, incidents, remedies,
    }) => (job ? [
      job.states ? status(job, failure, remedies) : statesUnknown(),
      job.states?.some(({ state }) => state === "failing") && versions.sinceSuccess(job),
      incidentList(job, incidents),
      standingProblems(job),
      job.silence && silenceBanner("Silenced", job.silence),
      job.planned_silences?.map((one) =>
        silenceBanner(`Silence planned from ${short(one.since)}`, one)),
      job.warnings?.map((warning) => banner("warning", sentence(warning))),
      undelivered(job),
      explanation && explain(name, explanation),
      hasProblem(job) && lastRuns(job, runs),
      h("div.columns", { key: "facts" },
        card("Overview", null, facts([["Command", commandOf(job)], ...jobFacts(job)])),
        job.states && nextRuns(job, dueTimes)),
      history.length > 0 && historyPlot(name, history),
      lane.render(),
      !hasProblem(job) && lastRuns(job, runs),
      h("div.columns.even", { key: "definition" },
        versions.render(job), definition(job, isMasked, toggleMask)),
    ] : [banner("disabled", h("b", "This job was deleted.")), versions.render({ name })]),
  };
}

const hasProblem = ({ states = [] }) => states.some(isProblem);
const isIncident = ({ state }) => ["failing", "lost", "missed"].includes(state);

// Not among the details: a pause or a drain changes them, but neither the job nor its runs.
async function readRemedies(name, states = []) {
  if (!states.some(isIncident)) return undefined;
  const preview = await getOptional(path("jobs", name, "rerun"));
  return preview?.undone?.remedies;
}

async function readDetails(name, failedId, why, masked) {
  const own = path("jobs", name);
  const [derived, dueTimes, history, failure, explanation, incidents] = await Promise.all([
    get(own + query({ fields: "schedule_text,file", masked })),
    get(`${own}/next?count=${DUE_TIMES_SHOWN}`),
    readHistory(name),
    failedId && getOptional(runAddress(name, failedId)),
    why !== undefined && get(`${own}/why${query({ at: why, timezone: ownZone })}`),
    getOptional(`/incidents${query({ job: name, _end: INCIDENTS_SHOWN + 1 })}`),
  ]);
  return { derived, dueTimes, history, failure, explanation, incidents };
}

const definition = (job, isMasked, toggle) => card("Definition",
  may("write", job) && (!isMasked || job.file.includes(MASK))
    && h("button", { onclick: toggle }, `${isMasked ? "Show" : "Hide"} secret values`),
  h("pre", job.file));

const tools = (job, runs) => [
  runButton(job, { class: "main", "data-key": "r" }),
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

function status(job, failure, remedies) {
  const { name, last_outcome: last } = job;
  // A silence has a banner of its own, with its author.
  const states = shownStates(job).filter(({ state }) => state !== "silenced");
  const next = job.next_run
    && ` The next run is ${away(job.next_run)} (${short(job.next_run, zoneOf(job))}).`;
  if (!states.length) {
    const text = last ? `Last outcome: ${outcomeOf(last)}` : !job.status && "It has not run yet";
    return banner(last?.outcome ?? "idle", h("b", sentence(text || "idle")), next);
  }
  const success = job.last_success && ` A run last succeeded ${away(job.last_success)}.`;
  return states.map((one, at) => banner(one.state,
    h("b", sentence(one.state).slice(0, -1)), circumstancesOf(one) && `: ${circumstancesOf(one)}`,
    ".", one.state === "failing" && !(one.nodes > 1) && success, at === 0 && next,
    one.reason && h("p.cause", causeOf(one, failure), " ", one.execution_id
      && h("a", { href: runPath({ job_name: name, id: one.execution_id }) }, "Show the run")),
    one === states.find(isIncident) && remedyLines(remedies),
    buttonsOf(one, job, at === 0, remedies)));
}

// An agent of version 0.5 has no `remedies`.
function buttonsOf(one, job, isWorst, remedies) {
  const { state, count: number = 1 } = one;
  const ofNode = isWorst && nodeRemedies(one, job);
  if (ofNode) return h("div.tools", ofNode);
  const label = state === "missed" ? `Rerun ${count(number, "due time")}` : "Rerun";
  const canRerun = state !== "lost" && (remedies?.some(({ kind }) => kind === "rerun") ?? true);
  return isIncident(one)
    && h("div.tools", canRerun && rerunUndoneButton(job, { label, isLight: !job.silence }),
      acknowledgeButton(job));
}

const acknowledgeButton = (job) => may("write", job) && button(acknowledgeAction([job.name]));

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
      && h("p", button(acknowledgeAction([name], node), {}, `Acknowledge on ${node}`)));
}

const silenceBanner = (head, { until, author, note }) => banner("silenced",
  h("b", `${head} until ${short(until)}`), author && ` by ${author}`,
  note ? [": ", withLinks(note)] : ".");

// The schedule also has the due times that a pause covers.
function nextRuns(job, dueTimes) {
  const later = dueTimes.filter((at) => Date.parse(at) > Date.parse(job.next_run));
  const times = [job.next_run, ...later].slice(0, DUE_TIMES_SHOWN);
  return card("Next runs", h("span.off", zoneOf(job)), job.next_run
    ? h("ol.due-times", times.map((at) => h("li", time(at, job))))
    : h("p.empty", job.parent_job ? "It runs after its parent." : "No run is scheduled."));
}

const lastRuns = (job, runs) => card("Last runs",
  h("div.tools",
    h("a", { href: `#${path("jobs", job.name)}?why`, "data-key": "w" }, "Explain a due time"),
    h("a", { href: `#/runs${query({ job: job.name })}` }, "All runs")),
  runs.length ? runTable(runs, job) : h("p.empty", "There are no runs."));

const explain = (name, { text, advice, at, timezone, offsets }) =>
  card("Why did it run, or not?", null, h("div.card-body", h("p", text), advice && h("p", advice),
    offsets && h("details", h("summary", "Offsets of the nodes"),
      facts(offsets.nodes.map((node) => [node.node_name, `+${span(node.offset_ms)}`]))),
    form(({ why }) => { location.hash = path("jobs", name) + (query({ why }) || "?why"); },
      input("why", `Due time in ${timezone}`, stamp(at, timezone)), h("button", "Explain"))));
