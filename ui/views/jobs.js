// The list of jobs, with a search box and filters. The URL has all of them.

import { rollbackButton } from "../actions/jobs.js";
import { selectBox, selectIn, selectionBar } from "../actions/selection.js";
import { parameter, remember } from "../base/address.js";
import { get, getOptional, query } from "../base/api.js";
import { choices, facts, h, srOnly, table } from "../base/dom.js";
import { carriedText, hasCallbackFilter, selectorWords, selectors } from "../base/filter.js";
import { groupLink, jobLinks, namesIn } from "../base/groups.js";
import { SCOPE_KEYS, may } from "../base/roles.js";
import { banner, icon, isProblem, isUndone, mark, outcomeOf, strip } from "../base/states.js";
import {
  afterOf, brief, cityOf, count, jobLink, options, ownZone, quote, sentence, span, stopText, time,
  zoneOf,
} from "../base/text.js";
import { scheduleOf } from "../parts/job-facts.js";
import { NOT_RUN, listedStates, stopState } from "../parts/job-status.js";
import { metadataFilters } from "../parts/metadata.js";
import { pages } from "../parts/pagination.js";
import { runAddress, stateLine } from "../parts/problems.js";
import { clipped, expandableTable, lookups, splitName } from "../parts/rows.js";
import { briefCause } from "../parts/run-table.js";
import { noJobs } from "../parts/welcome.js";
import { background, draw, refresh } from "../shell/page.js";
import { readSummary } from "../shell/title.js";

const PAGE_SIZE = 50;
const TYPING_MS = 150;
const FIELDS = `${SCOPE_KEYS},displayname,parent_job,parent_on,status,states,last_outcome,next_run,`
  + "recent,timezone,zone,schedule_text,group,standing_problems,stop,stage,stage_text";
const COUNTS_MAX_AGE_MS = 10_000;
/** The label of each filter, its parameters, and its count in the summary. */
const MAIN_FILTERS = [
  ["All", {}, "jobs"],
  ["Attention", { state: "attention" }, "problem_jobs"],
  ["Disabled", { disabled: "true" }, "disabled_jobs"],
  ["Silenced", { state: "silenced" }, "silenced_jobs"],
];
const OTHER_FILTERS = [
  ...["Blocked", "Unknown", "Failing", "Lost", "Missed", "Late", "Long", "Running", "Queued",
    "Stopped"].map((label) => [label, { state: label.toLowerCase() }]),
  ["Never ran", { status: "untriggered" }],
  ["Deleted", { state: "deleted" }],
];
const HINDRANCES = ["drained", "stopped", "misconfigured"];
const KINDS = { callback: "Callbacks", job: "No callbacks" };

// Each filter opens a new view. The counts outlive it, so that the page does not jump.
const summary = background(readSummary);

/**
 * @param {object} parameters of the address; `labels` are those such as metadata[team]
 * @returns {import("../shell/page.js").View}
 */
export function jobsView(parameters) {
  const { q = "", start = 0, sort = "", ...rest } = parameters;
  const { state, status, disabled, group, node, ...others } = rest;
  const outputs = lookups();
  const opened = new Set();
  const labels = Object.fromEntries(Object.entries(others).filter(([key]) => key !== "filters"));
  const filters = { ...labels, state, status, disabled, group, node, q, sort };
  const address = (changed) =>
    `#/jobs${query({ ...filters, filters: parameter("filters"), ...changed })}`;
  const metadata = metadataFilters(labels, address);
  let first = Math.max(0, Number(start) || 0);
  let typingTimer = 0;
  const type = ({ target }) => {
    filters.q = target.value;
    first = 0;
    draw();
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => {
      if (!target.isConnected || !location.hash.match(/^#\/jobs(\?|$)/)) return;
      remember({ q: filters.q, start: 0 });
      refresh();
    }, TYPING_MS);
  };
  const readAll = (end) => get(listPath(filters, { _end: end, fields: SCOPE_KEYS }));
  const deletedPath = (page) =>
    `/deleted-jobs${query({ ...labels, ...selectors(filters.q), ...page })}`;
  const isFiltered = () => Boolean(query({ ...filters, sort: "" })) || first > 0;
  const stateAddress = (filter) => address({ state: "", status: "", disabled: "", ...filter });
  return {
    title: group ?? (node ? `Jobs on ${node}` : "Jobs"),
    parents: (group || node) && [["Jobs", "#/jobs"]],
    get command() { return commandFor(filters); },
    isLive: () => state === "running",
    async load() {
      const page = { _start: first, _end: first + PAGE_SIZE };
      const key = listKey(filters);
      if (state === "deleted") return { key, jobs: await readJobs(deletedPath(page), filters.q) };
      const path = listPath(filters, { ...page, grouped: isGrouped(filters), fields: FIELDS });
      const jobs = await readJobs(path, filters.q);
      metadata.poll();
      summary.poll(COUNTS_MAX_AGE_MS, carriedText());
      outputs.poll(shownFailures(jobs, opened));
      const maySeekDeleted = selectors(filters.q).q || (!jobs.length && !isFiltered());
      const deleted = maySeekDeleted && await getOptional(deletedPath({ _end: 1 }));
      return { key, jobs, deleted };
    },
    tools: ({ jobs }) => [
      (jobs.length > 0 || isFiltered())
        && [searchBox(filters.q, type), mainFilters(filters, stateAddress), metadata.button()],
      group ? h("a.button", { href: `#/runs${query({ job: group })}` }, "Runs")
        : may("write") && h("a.button.main", { href: "#/new" }, "New job"),
    ],
    render({ key, jobs, deleted }) {
      selectIn(key === listKey(filters) ? key : null);
      if (jobs.mistake) return banner("warning", sentence(jobs.mistake));
      const deletedJobs = deletedLink(deleted, filters.q, stateAddress);
      if (!jobs.length && !isFiltered()) return [noJobs(), deletedJobs];
      const list = state === "deleted" ? deletedTable(jobs)
        : expandableTable(headings(sort, address), jobs.map((job) => rowOf(job, outputs)), opened);
      return [
        metadata.render([...otherFilters(filters, stateAddress), ...kindFilters(filters, address)]),
        state !== "deleted" && selectionBar(jobs, readAll),
        h("div.card.jobs", { key: "list" },
          jobs.length ? list : h("p.empty", "No matching jobs.")),
        pages(jobs.total, first, PAGE_SIZE, jobs.some((job) => job.group) ? "row" : "job", address),
        deletedJobs,
      ];
    },
  };
}

const listPath = ({ sort, ...filters }, more) =>
  `/jobs${query({ ...filters, ...selectors(filters.q), _sort: sort, ...more })}`;

const listKey = (filters) => listPath({ ...filters, sort: "" });

const deletedLink = (deleted, q, addressOf) => deleted?.total > 0 && h("p",
  h("a", { href: addressOf({ state: "deleted" }) }, count(deleted.total, "deleted job")),
  selectors(q).q && " with such a name");

const isGrouped = ({ group, state, status, disabled }) =>
  !group && (!state || state === "attention") && !status && !disabled;

const readJobs = (path, filter) => get(path).catch((failure) => {
  if (failure.status !== 400 || !hasCallbackFilter(filter)) throw failure;
  // The list of an earlier filter must not stay, where its jobs could be selected.
  return Object.assign([], { total: 0, mistake: failure.message });
});

const searchBox = (value, oninput) => h("input.search", {
  type: "search", name: "q", value, oninput, autocomplete: "off", "data-key": "/",
  "aria-label": "Search jobs", placeholder: "Search by name, team=shop or status:410",
});

const isChosen = (filter, { state, status, disabled }) =>
  filter.state === state && filter.status === status && filter.disabled === disabled;

function mainFilters(filters, addressOf) {
  const withCount = (label, number) =>
    [label, !filters.group && !filters.node && number >= 0
      && [" ", h("small", number.toLocaleString("en"))]];
  return choices("States", MAIN_FILTERS.map(([label, filter, key]) =>
    [withCount(label, summary.value?.[key]), addressOf(filter), isChosen(filter, filters)]));
}

const otherFilters = (filters, addressOf) => OTHER_FILTERS.map(([label, filter]) => h("a.chip", {
  key: label,
  href: addressOf(isChosen(filter, filters) ? {} : filter),
  "aria-current": isChosen(filter, filters) && "true",
}, label));

const kindFilters = ({ q }, address) => Object.entries(KINDS).map(([kind, label]) => {
  const isThis = selectors(q).kind === kind;
  const rest = q.replace(/(?<!\S)kind:\S+/g, "").trim();
  const href = address({ q: isThis ? rest : `${rest} kind:${kind}`.trim() });
  return h("a.chip", { key: label, href, "aria-current": isThis && "true" }, label);
});

function commandFor({ q, state, status, disabled, group = "", node, sort }) {
  if (node) return `bellwether api ${quote(`/v1/jobs${query({ node })}`)}`;
  const names = (selectors(q).q || group).split(/\s+/).filter(Boolean);
  const words = [...names, ...selectorWords()].map(quote);
  if (state === "deleted") {
    return selectorWords().length
      ? `bellwether api ${quote(`/v1/deleted-jobs${query(selectors())}`)}`
      : `bellwether jobs --deleted${q && ` ${quote(q.trim())}`}`;
  }
  if (status === "untriggered") words.push("--never-ran");
  return ["bellwether jobs", ...words].join(" ")
    + options({ state: disabled === "true" ? "disabled" : state, sort });
}

function headings(sort, address) {
  const sorter = (text, key) =>
    h("a.sorter", { href: address({ sort: key }), "aria-current": sort === key && "true" }, text);
  return ["State", sorter("Name", ""), "Schedule", sorter("Next run", "next"), "Last outcome",
    "Last run", "Duration", "Last 10 runs"];
}

const keyOf = ({ name, group }) => (group ? `${group.name}/${group.file}` : name);

// Takes a job, or a part of a group.
const failureOf = ({ name, job_name: first = name, states: [worst] }) =>
  worst?.state === "failing" && runAddress(first, worst.execution_id);

function shownFailures(jobs, opened) {
  const inRows = jobs.map((job) => failureOf(job.group?.parts[0] ?? job)).filter(Boolean);
  const open = jobs.filter((job) => opened.has(keyOf(job)));
  const inDetails = open.flatMap((job) => job.group?.parts ?? job).map(failureOf);
  return [...inDetails, ...inRows];
}

const rowOf = (job, outputs) => (job.group ? groupRow(job, outputs) : jobRow(job, outputs));

function jobRow(job, outputs) {
  const states = listedStates(job);
  const [worst, ...rest] = states;
  const hindrance = states.find(({ state }) => HINDRANCES.includes(state));
  const others = rest.filter(({ state }) => worst.state !== "long" || state !== "running");
  const { name, displayname, last_outcome: last } = job;
  const run = outputs.of(failureOf(job));
  const cells = [
    [selectBox(job), clipped(mark(worst.state, worst.text), furtherStates(others))],
    clipped(splitName(jobLink(name)), displayname && [" ", h("small", displayname)]),
    clipped(briefSchedule(job)),
    brief(job.next_run),
    clipped(isProblem(worst) || isUndone(job) ? briefCause(worst.reason, run)
      : hindrance?.reason ?? lastOutcome(job)),
    !["missed", "skipped"].includes(last?.outcome) && brief(last?.finished_at),
    last?.duration_ms > 0 && span(last.duration_ms),
    strip(job.recent),
  ];
  const details = () => facts([
    ["Name", [name, displayname && ` (${displayname})`]],
    ["Schedule", scheduleOf(job)],
    ["Next run", time(job.next_run, job)],
    ["State", states.filter(({ state }) => !["fine", "idle"].includes(state))
      .map((state) => stateLine(state, run))],
  ]);
  return { key: keyOf(job), name, cells, details };
}

function groupRow(job, outputs) {
  const { group } = job;
  const [worst] = group.parts;
  let shown = worst;
  const { stop } = group;
  if (worst.state === "fine" && stop) shown = stopState(stop);
  else if (hasNotRun(job)) shown = NOT_RUN;
  const cells = [
    [selectBox(job), clipped(mark(shown.state, shown.text),
      worst.silenced_until && stateIcon("silenced"),
      stop && shown === worst && stateIcon(stopState(stop).state))],
    clipped(splitName(groupLink(group.name)), " ", h("small", group.file)),
    clipped(scheduleOfGroup(group, job)),
    brief(job.next_run),
    clipped(outcomeOfGroup(job, outputs)),
    brief(group.last_finished_at),
    group.last_duration_ms > 0 && span(group.last_duration_ms),
    strip(group.recent ?? ""),
  ];
  const partLines = (part) => [
    part.states.length
      ? stateLine(part.states[0], outputs.of(failureOf(part)), part.nodes[1] && part.job_name)
      : h("p", mark(part.state)),
    jobLinks(namesIn(group, part.nodes)),
  ];
  const details = () => facts([
    ["Name", `${group.name} in ${group.file}`],
    ["Schedule", scheduleOfGroup(group, job)],
    ["Next run", time(job.next_run, job)],
    ["Stopped", stop && stopText(stop)],
    ["Hosts", [h("p", group.text), group.parts.map(partLines)]],
  ]);
  return { key: keyOf(job), name: group.name, cells, details };
}

const hasNotRun = ({ group: { parts, recent }, status }) =>
  !recent && !status && parts.every(({ state }) => state === "fine");

function outcomeOfGroup(job, outputs) {
  const { jobs, text, parts } = job.group;
  const [worst] = parts;
  if (worst.state === "fine" && job.group.stop) return stopText(job.group.stop);
  if (hasNotRun(job)) return h("span.off", `none yet on ${count(jobs, "host")}`);
  if (worst.state !== "failing") return worst.states.length ? text : h("span.off", text);
  const failing = parts.filter(({ state }) => state === "failing");
  const hosts = failing.flatMap(({ nodes }) => nodes).length;
  const cause = briefCause(worst.states[0].reason, outputs.of(failureOf(worst)));
  return [`${hosts} of ${jobs}`, failing.length > 1 ? ", such as: " : ": ", cause];
}

// Problems share their icons, so they are counted. The tooltip and the details name them.
function furtherStates(states) {
  const problems = states.filter((one) => isProblem(one) || one.state === "misconfigured");
  return [
    problems.length > 0 && [" ", h("span.off", `+${problems.length}`),
      srOnly(` (${problems.map(({ state }) => state).join(", ")})`)],
    states.filter((one) => !problems.includes(one)).map(({ state }) => stateIcon(state)),
  ];
}

const stateIcon = (state) => [srOnly(`, ${state}`), icon(state)];

// The end may be cut off, so a zone other than that of the browser comes first.
function briefSchedule(job) {
  const zone = zoneOf(job);
  const schedule = scheduleOf(job);
  if (!job.parent_job && schedule?.startsWith("once, at ")) {
    return schedule.replace(`, ${zone}`, "");
  }
  if (job.parent_job || !schedule?.endsWith(`, ${zone}`)) return schedule;
  const city = cityOf(zone);
  return [city !== cityOf(ownZone) && `${city}: `, schedule.replace(`, ${zone}`, "")];
}

function scheduleOfGroup(group, job) {
  if (group.schedules_differ) return "differs by host";
  const host = job.name.slice(group.name.length);
  if (!job.parent_job?.endsWith(host)) return briefSchedule(job);
  return [afterOf(job), groupLink(job.parent_job.slice(0, -host.length))];
}

// A job from a backup has a status, but no history.
function lastOutcome({ last_outcome: last, status, stage, stage_text: text }) {
  if (last) return h("span.off", outcomeOf(last));
  return h("span.off", stage === "succeeded" ? text : !status && "none yet");
}

const deletedTable = (jobs) => table(["State", "Name", "Deleted", "By", srOnly("Actions")],
  jobs.map(({ name, deleted_at: at, author, version, stage }) => [
    name, stage === "succeeded" ? mark(stage) : mark("disabled", "deleted"), jobLink(name),
    time(at), author, stage !== "succeeded" && rollbackButton({ name }, version),
  ]));
