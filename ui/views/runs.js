// The runs of all jobs, newest first. The URL has the filters, so it can be kept or sent.

import { get, getOptional, query } from "../base/api.js";
import { card, choices, form, h, input, joined } from "../base/dom.js";
import { callbackFilter, filterText, hasCallbackFilter, selectors } from "../base/filter.js";
import { FAILED_STATES, OPEN_STATES, UNDONE_STATES, banner, isOpen } from "../base/states.js";
import {
  count, jobLink, moment, options, ownZone, quote, runPath, sentence, short,
} from "../base/text.js";
import { filteredCommand } from "../parts/filter-box.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";
import { background, draw } from "../shell/page.js";

const PAGE_SIZE = 50;
const CALLS_SHOWN = 5;
const SUGGESTED_MAX = 10;
const INCIDENT_KINDS = ["failed", "lost", "missed"];
const INCIDENT_STATES = "open,recovered,acknowledged,ended";
const DROPPED_SHOWN = 5;
/** The agent reads all jobs for the list of incidents. */
const INCIDENTS_MAX_AGE_MS = 30_000;
const STATES = [
  ["All", "all"],
  ["Failed", UNDONE_STATES],
  ["Not started", "missed,skipped"],
  ["Succeeded", "succeeded"],
  ["Open", OPEN_STATES],
];
const STATE_OPTIONS = { all: "", [FAILED_STATES]: " --failed", [OPEN_STATES]: " --state open" };

/**
 * @param {object} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function runsView(parameters) {
  const { state = "all", before, job, node, since, until } = trimmed(parameters);
  const q = filterText();
  const filters = { state, q, job, node, since, until };
  const address = (changed) => `#/runs${query({ ...filters, ...changed })}`;
  // The group of the newest run on the page. Newer ones wait until the user asks for them.
  let newest = null;
  const showNewer = () => {
    newest = null;
    draw();
  };
  const selection = options({ node, since, until }) + (STATE_OPTIONS[state] ?? options({ state }));
  const timezone = (since || until) && ownZone;
  const kinds = INCIDENT_KINDS.filter((kind) => state.split(",").includes(kind));
  const shared = { job, since, timezone, ...selectors(q) };
  const incidents = background(() =>
    getOptional(`/incidents${query({ state: INCIDENT_STATES, ...shared })}`));
  const command = filteredCommand(`bellwether runs${job ? ` ${quote(job)}` : ""}`) + selection;
  const read = (more) =>
    get(`/executions${query({ ...filters, ...shared, ...more })}&${RUN_FIELDS}`);
  // The calls to one broken receiver would bury the runs of all other jobs.
  const hasCallsApart = state !== "all" && !job && !hasCallbackFilter(q);
  return {
    title: "Runs",
    command: inOwnZone(command, since, until),
    isLive: ({ runs, calls = [] }) => [...runs, ...calls].some(isOpen),
    load: () => Promise.all([
      read({ before, _end: PAGE_SIZE, ...(hasCallsApart && { kind: "job" }) }),
      hasCallsApart && !before ? read({ kind: "callback", _end: CALLS_SHOWN + 1 }) : [],
    ]).then(([runs, calls]) => {
      if (kinds.length > 0) incidents.poll(INCIDENTS_MAX_AGE_MS);
      return !runs.length && !calls.length && q ? explainEmptiness(q) : { runs, calls };
    }, (failure) => explainMistake(failure, job)),
    tools: () => choices("States", STATES.map(([label, value]) =>
      [label, address({ state: value }), value === state])),
    render({ runs, calls = [], mistake, similar }) {
      if (!runs.some((run) => run.group <= newest)) newest = null;
      newest ??= runs.length ? Math.max(...runs.map((run) => run.group)) : null;
      const shown = runs.filter((run) => run.group <= newest);
      const waiting = runs.length - shown.length;
      return [
        form((values) => { location.hash = address(values); },
          input("q", "Filter", q, { placeholder: "team=shop", autocapitalize: "none" }),
          input("job", "Job", job), input("node", "Node", node), periodFields(since, until),
          h("button", "Filter"),
          h("span", { "aria-live": "polite" }, waiting > 0 && h("button.main",
            { type: "button", onclick: showNewer }, `Show ${count(waiting, "new run")}`))),
        mistake && banner("warning", sentence(mistake), similar.length > 0 && [" Jobs with that",
          " in their name: ", joined(similar.map(({ name }) =>
            h("a", { href: address({ job: name }) }, name)), ", "),
          similar.total > similar.length && ` and ${similar.total - similar.length} more`]),
        !mistake && incidents.value && droppedRuns(incidents.value, kinds, node),
        !mistake && (runs.length > 0 || !calls.length)
          && h("div.card", runs.length ? runTable(shown) : h("p.empty", "No matching runs.")),
        h("nav.tools", { "aria-label": "Pages" },
          before && h("a.button", { key: "newest", href: address({}) }, "Newest"),
          runs.length === PAGE_SIZE
            && h("a.button", { key: "older", href: address({ before: runs.at(-1).id }) }, "Older")),
        calls.length > 0 && callCard(calls, address({ q: callbackFilter({}) })),
      ];
    },
  };
}

/**
 * The parameters of an address without the spaces that a pasted name often has.
 * @param {Object<string, string>} parameters
 * @returns {Object<string, string>}
 */
export const trimmed = (parameters) =>
  Object.fromEntries(Object.entries(parameters).map(([name, value]) => [name, value.trim()]));

/**
 * A command that reads the times of a filter in the zone of the browser, as the page does.
 * @param {string} command
 * @param {string} [since]
 * @param {string} [until]
 * @returns {string}
 */
export const inOwnZone = (command, since, until) =>
  (since || until ? `TZ=${ownZone} ${command}` : command);

/**
 * The fields of a filter by time.
 * @param {string} [since]
 * @param {string} [until]
 * @returns {Element[]}
 */
export const periodFields = (since, until) => [
  input("since", "Since", since, { placeholder: "yesterday 22:00" }),
  input("until", "Until", until, { placeholder: "2h" }),
];

const callCard = (calls, href) => card("Callbacks",
  calls.length > CALLS_SHOWN && h("a", { href }, "All calls"),
  runTable(calls.slice(0, CALLS_SHOWN)));

function droppedRuns(incidents, kinds, node) {
  // Of several runs on any node, an incident knows only the node of the last one.
  const mayBeOnNode = (one) => !node || one.node_name === node || (!one.per_node && one.count > 1);
  const dropped = incidents
    .filter((one) => one.history_incomplete && kinds.includes(one.kind) && mayBeOnNode(one))
    .sort((one, other) => moment(other.scheduled_for) - moment(one.scheduled_for));
  const more = dropped.length - DROPPED_SHOWN;
  const unread = incidents.total - incidents.length;
  return (dropped.length > 0 || unread > 0) && banner("warning",
    h("b", `Some runs ${dropped.length ? "are no longer" : "may no longer be"} kept.`),
    " The history of a job is limited, mainly by its key ", h("code", "keep"), ".",
    dropped.slice(0, DROPPED_SHOWN).map(droppedIncident),
    more > 0 && h("p.cause", `And ${count(more, "earlier incident")}.`),
    unread > 0
      && h("p.cause", `Not checked: ${count(unread, "incident")}. Filter by job or time.`));
}

function droppedIncident(incident) {
  const { job_name: name, execution_id: id, scheduled_for: last } = incident;
  const when = incident.count > 1
    ? `${count(incident.count, "due time")} from ${short(incident.first_scheduled_for)} to` : "due";
  return h("p.cause", jobLink(name), ` ${incident.kind}, ${when} ${short(last)}: `,
    incident.reason, ". ", id && h("a", { href: runPath({ job_name: name, id }) },
      incident.count > 1 ? "Show the last run" : "Show the run"));
}

// A mistyped filter must not look like a night without failures.
async function explainEmptiness(filter) {
  const jobs = await get(`/jobs${query({ ...selectors(filter), fields: "name", _end: 1 })}`);
  return { runs: [], mistake: !jobs.length && `no job has ${filter}`, similar: [] };
}

// A mistake in a filter is shown below its field, where it can be corrected.
async function explainMistake(failure, job) {
  if (![400, 404].includes(failure.status)) throw failure;
  const similar = failure.status === 404 && job
    ? await get(`/jobs${query({ q: job, fields: "name", _end: SUGGESTED_MAX })}`) : [];
  return { runs: [], mistake: failure.message, similar };
}
