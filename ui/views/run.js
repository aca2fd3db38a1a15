// One run: how it ended, what it executed, its other attempts and nodes, and its output. Alerts
// link to it, so it also has the present state of the job if the run has not succeeded.

import { forgetButton, killButton, rerunButton, retryButton } from "../actions/jobs.js";
import { get, getOptional, path } from "../base/api.js";
import { card, facts, h, lasting } from "../base/dom.js";
import { banner, isOpen, isProblem, mark } from "../base/states.js";
import { exactTime, runPath, sentence, size, span, withLinks, words } from "../base/text.js";
import { outputPanel } from "../output/viewer.js";
import { commandOf, paramChips } from "../parts/job-facts.js";
import { offersRerun, readStatus, statusBanners } from "../parts/job-status.js";
import { lastLines, runAddress } from "../parts/problems.js";
import {
  canRerun, duration, explainLink, hasStarted, reasonOf, stateOf,
} from "../parts/run-table.js";
import { versionList } from "../parts/versions.js";

/** Among so many runs of the job, the view looks for those beside its own; then among more. */
const HISTORY_SIZES = [30, 1_000];
const HISTORY_FIELDS = "id,job_name,group,state,node_name,attempt,duration_ms,usual_ms,"
  + "unknown_since,still_running,activity,resolution,acknowledged_by,acknowledged_reason";
const RESOLUTIONS = {
  mended: "A retry or a rerun has succeeded since.",
  repeated: "A later attempt has taken its place, so far without success.",
  recovered: "A later due time has succeeded.",
};

/**
 * @param {string} name of the job
 * @param {string} id of the run
 * @returns {import("../shell/page.js").View}
 */
export function runView(name, id) {
  const own = path("jobs", name, "executions", id);
  const output = outputPanel(own);
  const columns = lasting(h("div.columns.aside", { key: "output" }));
  const versions = versionList(name);
  let origin = null;
  return {
    title: `Run ${id}`,
    parents: [["Jobs", "#/jobs"], [name, `#${path("jobs", name)}`]],
    command: `bellwether output ${id}`,
    isLive: ({ run }) => run && isOpen(run),
    async load() {
      const data = await readRun(name, id);
      const { run, job } = data;
      const hasStatus = job && (!run || isUndone(run));
      const isKnown = !run || (origin && origin.version === run.job_version);
      const [found, status] = await Promise.all([
        isKnown ? origin : readOrigin(run, job), hasStatus && readStatus(name),
        run && output.follow(run),
      ]);
      origin = found;
      if (hasStatus) versions.poll(job);
      return { ...data, job: job && { ...job, ...status }, definition: origin?.definition };
    },
    tools: ({ run, history, job }) => run && [
      job && canRerun(run) && ownRerunButton(job, run),
      job && retryButton(run, job),
      killButton(run, job ?? undefined),
      forgetButton(run, job ?? undefined),
      job && !run.node_name && explainLink(run),
      neighbours(run, history),
    ],
    lead: ({ run, job, absence }) => (run ? outcomeBanner(run, job, versions) : [
      banner("warning", sentence(absence)), job.states && jobNow(job, bannersOf(job), versions),
    ]),
    render({ run, history, job, definition }) {
      if (!run) return [];
      const siblings = history.filter(({ group }) => group === run.group);
      return [
        h("div.card", { key: "facts" }, facts(runFacts(run), "figures"),
          run.node_name && facts([
            ["Command", executed(run, job, definition)], ["Parameters", paramChips(run.params)],
          ])),
        run.node_name
          && columns(siblings.length > 1 && siblingList(run, siblings), output.render()),
        job?.states && jobNow(job, bannersOf(job, run).slice(1), versions),
      ];
    },
  };
}

// The link in an alert outlives its run, and must still lead to the job.
async function readRun(name, id) {
  const [{ run, failure }, history, job] = await Promise.all([
    get(runAddress(name, id)).then((run) => ({ run }), (failure) => ({ failure })),
    readHistoryAround(name, id),
    getOptional(`${path("jobs", name)}?masked`),
  ]);
  if (failure?.status === 404 && job) return { job, absence: failure.message };
  // The page of a job that is gone says what has become of it.
  if (failure?.status === 404) location.replace(`#${path("jobs", name)}`);
  if (failure) throw failure;
  const { resolution, acknowledged_by: author, acknowledged_reason: note } =
    history.find((other) => other.id === id) ?? {};
  const listed = { usual_ms: history[0]?.usual_ms, resolution, author, note };
  return { run: { ...listed, ...run }, history, job };
}

// The banner of the job has the button for the run that its problem names.
function ownRerunButton(job, run) {
  if (!offersRerun(job)) {
    const isMain = isUndone(run) && !run.resolution;
    return rerunButton(job, run, { class: isMain && "main", "data-key": "r" });
  }
  const isNamed = job.states.some((state) => state.execution_id === run.id);
  return !isNamed && rerunButton(job, run, {}, "Rerun this run");
}

const isUndone = (run) =>
  run.unknown_since || (!isOpen(run) && !["succeeded", "skipped"].includes(run.state));

// Further banners would push the output off the screen, so this one has the worst state of the job.
function outcomeBanner(run, job, versions) {
  const { resolution, author, note } = run;
  const head = words(stateOf(run)) + (resolution ? `, ${resolution}` : "");
  const worst = job?.states && bannersOf(job, run)[0];
  const wasChanged = worst && versions.lastEdit(job)?.matches?.(".banner");
  return banner(resolution ?? stateOf(run), h("b", sentence(head)), " ",
    RESOLUTIONS[resolution] && [RESOLUTIONS[resolution], " "], sentence(reasonOf(run)),
    resolution === "acknowledged" && h("p.note", "Acknowledged", author && ` by ${author}`,
      note ? [": ", withLinks(note)] : "."),
    isUndone(run) && !resolution && lastLines(run, run.reason),
    worst && h("div.job-now", "The job now: ", [...worst.lastChild.childNodes]),
    wasChanged && h("p.cause", "It was changed since its last success: see below the output."));
}

const bannersOf = (job, run) => [statusBanners(job, run?.id)].flat(Infinity).filter(Boolean);

// The banner of a problem has the note.
function jobNow(job, banners, versions) {
  const note = job.note && !job.states.some(isProblem)
    && h("p.note", h("b", "Note: "), withLinks(job.note));
  const parts = [...banners, note, versions.lastEdit(job)].filter(Boolean);
  return parts.length > 0 && h("section.job-now", { key: "job" }, h("h2", "The job now"), parts);
}

async function readHistoryAround(name, id) {
  let history = [];
  for (const size of HISTORY_SIZES) {
    const selection = `state=all&_end=${size}&fields=${HISTORY_FIELDS}`;
    history = await getOptional(`${path("jobs", name, "executions")}?${selection}`) ?? [];
    const run = history.find((other) => other.id === id);
    if (history.length < size || (run && history.at(-1).group !== run.group)) break;
  }
  return history;
}

// The definition that the run had, if that is still known.
async function readOrigin({ job_name: name, job_version: version, group }, job) {
  // Versions and groups are both positions in the journal.
  if (job && job.version <= (version ?? group)) return { version, definition: job };
  const versions = version ? await getOptional(`${path("jobs", name, "versions")}?masked`) : null;
  return { version, definition: versions?.find((one) => one.version === version)?.definition };
}

function executed(run, job, definition) {
  if (!definition) return h("span.off", "The version of the job that ran is no longer kept.");
  const command = commandOf(definition);
  const isChanged = job && commandOf(job).textContent !== command.textContent;
  return [command, isChanged && h("p.absent",
    `This is version ${run.job_version}. The job has another command now, which a rerun uses.`)];
}

const runFacts = (run) => [
  ["Due", exactTime(run.scheduled_for)],
  ["Parent was due", run.parent_scheduled_for && exactTime(run.parent_scheduled_for)],
  ["Started", hasStarted(run) && exactTime(run.started_at)],
  ["Duration", duration(run)],
  ["Node", run.node_name],
  ["Trigger", run.trigger],
  ["Attempt", run.attempt > 1 && String(run.attempt)],
  ["Due times", run.skipped_count?.toString()],
  ["Exit code", run.exit_code?.toString()],
  ["Signal", run.signal?.toString()],
  ["CPU time", run.cpu_ms > 0 && span(run.cpu_ms)],
  ["Peak memory", run.max_rss_bytes > 0 && size(run.max_rss_bytes)],
];

// The runs for the due times before and after this one, on the same node if there is one.
function neighbours(run, history) {
  const link = (text, pick, groups) => {
    const runs = history.filter(({ group }) => group === pick(...groups));
    const other = runs.find(({ node_name: node }) => node === run.node_name) ?? runs[0];
    return other && h("a.button", { key: text, href: runPath(other) }, text);
  };
  const groups = history.map(({ group }) => group);
  return [
    link("Previous run", Math.max, groups.filter((group) => group < run.group)),
    link("Next run", Math.min, groups.filter((group) => group > run.group)),
  ];
}

function siblingList(run, siblings) {
  const inOrder = [...siblings].sort((one, other) =>
    one.node_name.localeCompare(other.node_name) || one.attempt - other.attempt);
  return card("Nodes and attempts", null, h("ul.siblings", inOrder.map((other) =>
    h("li", { key: other.id },
      h("a", { href: runPath(other), "aria-current": other.id === run.id && "page" },
        h("span", h("b", other.node_name), ` attempt ${other.attempt}`), " ",
        h("span", mark(stateOf(other)),
          other.duration_ms > 0 && h("small", span(other.duration_ms))),
      )))));
}
