// The list of jobs, with a search box and filters. The URL has all of them.

import { rollbackButton } from "../actions/jobs.js";
import { selectBox, selectionBar } from "../actions/selection.js";
import { parameter, remember } from "../base/address.js";
import { get, getFirst, getOptional, query } from "../base/api.js";
import { choices, h, joined, table, unseen } from "../base/dom.js";
import { groupLink, partLine } from "../base/groups.js";
import { SCOPE_KEYS, may } from "../base/roles.js";
import { isProblem, mark, outcomeOf, shownStates, strip } from "../base/states.js";
import { count, jobLink, options, quote, short, time } from "../base/text.js";
import { scheduleOf } from "../parts/job-facts.js";
import { metadataFilters } from "../parts/metadata.js";
import { pages } from "../parts/pagination.js";
import { causeOf, detailsOfJobs, problemLine, readRun, troubled } from "../parts/problems.js";
import { noJobs } from "../parts/welcome.js";
import { background, refresh } from "../shell/page.js";
import { readSummary } from "../shell/title.js";

const PAGE_SIZE = 50;
const TYPING_MS = 150;
const FIELDS = `${SCOPE_KEYS},displayname,parent_job,status,states,last_outcome,next_run,recent,`
  + "timezone,zone,schedule_text";
const COUNTS_MAX_AGE_MS = 10_000;
/** For how many failures on a page the last line of the output is read. */
const OUTPUTS_MAX = 20;
/** The label of each filter, its parameters, and its count in the summary. */
const MAIN_FILTERS = [
  ["All", {}, "jobs"],
  ["Attention", { state: "attention" }, "problem_jobs"],
  ["Disabled", { disabled: "true" }, "disabled_jobs"],
  ["Silenced", { state: "silenced" }, "silenced_jobs"],
];
const OTHER_FILTERS = [
  ...["Blocked", "Unknown", "Failing", "Lost", "Missed", "Late", "Long", "Running", "Queued"]
    .map((label) => [label, { state: label.toLowerCase() }]),
  ["Never ran", { status: "untriggered" }],
  ["Deleted", { state: "deleted" }],
];

// Each filter opens a new view. The counts outlive it, so that the page does not jump.
const summary = background(readSummary);

/**
 * @param {object} parameters of the address; `labels` are those such as metadata[team]
 * @returns {import("../shell/page.js").View}
 */
export function jobsView(parameters) {
  const { q = "", start = 0, sort = "", state, status, disabled, group, ...others } = parameters;
  const outputs = detailsOfJobs(readRun);
  const labels = Object.fromEntries(Object.entries(others).filter(([key]) => key !== "filters"));
  const filters = { ...labels, state, status, disabled, group, q, sort };
  const address = (changed) =>
    `#/jobs${query({ ...filters, filters: parameter("filters"), ...changed })}`;
  const metadata = metadataFilters(labels, address);
  const isOfDeleted = state === "deleted";
  let first = Math.max(0, Number(start) || 0);
  let typingTimer = 0;
  const type = ({ target }) => {
    filters.q = target.value;
    first = 0;
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => {
      if (!target.isConnected || !location.hash.match(/^#\/jobs(\?|$)/)) return;
      remember({ q: filters.q, start: 0 });
      refresh();
    }, TYPING_MS);
  };
  const listPath = (more) =>
    `/jobs${query({ ...filters, ...parseSearch(filters.q), sort: "", _sort: sort, ...more })}`;
  const deletedPath = (page) => `/deleted-jobs${query({ q: filters.q.trim(), ...page })}`;
  const isFiltered = () => Boolean(query({ ...filters, sort: "" })) || first > 0;
  const stateAddress = (filter) => address({ state: "", status: "", disabled: "", ...filter });
  const deletedLink = (deleted) => deleted?.total > 0 && h("p",
    h("a", { href: stateAddress({ state: "deleted" }) }, count(deleted.total, "deleted job")),
    filters.q && " with such a name");
  return {
    title: group ?? "Jobs",
    parents: group && [["Jobs", "#/jobs"]],
    get command() { return commandFor(filters, labels); },
    isLive: () => state === "running",
    async load() {
      const page = { _start: first, _end: first + PAGE_SIZE };
      if (isOfDeleted) return { jobs: await get(deletedPath(page)) };
      const isGrouped = !group && (!state || state === "attention") && !status && !disabled;
      const grouped = listPath({ ...page, grouped: isGrouped, fields: `${FIELDS},group` });
      const jobs = await getFirst([grouped, listPath({ ...page, fields: FIELDS })]);
      metadata.poll();
      summary.poll(COUNTS_MAX_AGE_MS);
      outputs.poll(jobs.flatMap(problemsOfRow)
        .filter(({ states }) => states[0].state === "failing").slice(0, OUTPUTS_MAX));
      const maySeekDeleted = filters.q || (!jobs.length && !isFiltered());
      return { jobs, deleted: maySeekDeleted && await getOptional(deletedPath({ _end: 1 })) };
    },
    tools: () => (group ? h("a.button", { href: `#/runs${query({ job: group })}` }, "Runs")
      : may("write") && h("a.button.main", { href: "#/new" }, "New job")),
    render({ jobs, deleted }) {
      if (!jobs.length && !isFiltered()) return [noJobs(), deletedLink(deleted)];
      const list = isOfDeleted ? deletedTable(jobs) : jobTable(jobs, sort, address, outputs.of);
      return [
        h("div.tools", { key: "search" },
          h("input.search", {
            type: "search", name: "q", value: filters.q, oninput: type, autocomplete: "off",
            "aria-label": "Search jobs", placeholder: "Search by name, or team=shop",
            "data-key": "/",
          }),
          mainFilters(filters, stateAddress)),
        metadata.render(otherFilters(filters, stateAddress)),
        !isOfDeleted
          && selectionBar(jobs, (end) => get(listPath({ _end: end, fields: SCOPE_KEYS }))),
        h("div.card", { key: "list" }, jobs.length ? list : h("p.empty", "No matching jobs.")),
        pages(jobs.total, first, PAGE_SIZE, jobs.some((job) => job.group) ? "row" : "job", address),
        deletedLink(deleted),
      ];
    },
  };
}

const isChosen = (filter, { state, status, disabled }) =>
  filter.state === state && filter.status === status && filter.disabled === disabled;

function mainFilters(filters, addressOf) {
  const withCount = (label, number) =>
    [label, !filters.group && number >= 0 && [" ", h("small", number.toLocaleString("en"))]];
  return choices("States", MAIN_FILTERS.map(([label, filter, key]) =>
    [withCount(label, summary.value?.[key]), addressOf(filter), isChosen(filter, filters)]));
}

const otherFilters = (filters, addressOf) => OTHER_FILTERS.map(([label, filter]) => h("a.chip", {
  key: label,
  href: addressOf(isChosen(filter, filters) ? {} : filter),
  "aria-current": isChosen(filter, filters) && "true",
}, label));

// The parameters of the API for the content of the search box, such as "backup team=shop".
function parseSearch(text) {
  const labels = {};
  const rest = text.replace(/(tags\.)?(\S+?)=(\S+)/g, (_, isTag, key, value) => {
    labels[`${isTag ? "tags" : "metadata"}[${key}]`] = value;
    return "";
  });
  return { q: rest.trim(), ...labels };
}

function commandFor({ q, state, status, disabled, group = "", sort }, labels) {
  const pairs = Object.entries(labels)
    .map(([name, value]) => `${name.replace(/^metadata\[(.*)\]$/, "$1")}=${value}`);
  const words = [...(q || group).split(/\s+/).filter(Boolean), ...pairs].map(quote);
  if (state === "deleted") return `bellwether jobs --deleted${q && ` ${quote(q.trim())}`}`;
  if (status === "untriggered") words.push("--never-ran");
  return ["bellwether jobs", ...words].join(" ")
    + options({ state: disabled === "true" ? "disabled" : state, sort });
}

function jobTable(jobs, sort, address, runOf) {
  const sorter = (text, key) =>
    h("a.sorter", { href: address({ sort: key }), "aria-current": sort === key && "true" }, text);
  return table(
    ["State", sorter("Name", ""), "Schedule", sorter("Next run", "next"), "Last outcome",
      "Last 10 runs"],
    jobs.map((job) => (job.group ? groupRow(job, runOf) : jobRow(job, runOf))));
}

const jobRow = (job, runOf) => [
  job.name,
  [selectBox(job), statesOf(shownStates(job))],
  [jobLink(job.name), job.displayname && h("small.below", job.displayname)],
  scheduleOf(job),
  time(job.next_run, job),
  [lastOutcome(job),
    problemsOfRow(job).map((one) => h("p.cause", causeOf(one.states[0], runOf(one))))],
  strip(job.recent),
];

const groupRow = ({ group, ...first }, runOf) => [
  `${group.name}/${group.file}`,
  [selectBox({ ...first, group }), mark(group.parts[0].state)],
  [groupLink(group.name), h("small.below", group.file)],
  scheduleOfGroup(group, first),
  time(first.next_run, first),
  [group.text, group.parts.filter(({ state }) => state !== "fine").map((part) =>
    (part.states.length ? problemLine(group, part, runOf(part)) : partLine(group, part)))],
  "",
];

function scheduleOfGroup(group, job) {
  if (group.schedules_differ) return "differs by host";
  const host = job.name.slice(group.name.length);
  if (!job.parent_job?.endsWith(host)) return scheduleOf(job);
  return ["after ", groupLink(job.parent_job.slice(0, -host.length))];
}

function problemsOfRow({ name, group, states }) {
  if (group) return troubled(group);
  return states.length && isProblem(states[0]) ? [{ job_name: name, states }] : [];
}

const statesOf = (states) =>
  (states.length ? h("span.states", joined(states.map(withEnd), ", ")) : mark("fine"));

const withEnd = ({ state, until }) =>
  h("span.whole", mark(state), until && [" ", h("small", `until ${short(until)}`)]);

// A job from a backup has a status, but no history.
const lastOutcome = (job, last = job.last_outcome) => (last
  ? [mark(last.outcome, outcomeOf(last)), " ", h("small.below", time(last.finished_at, job))]
  : !job.status && h("span.off", "none yet"));

const deletedTable = (jobs) => table(["State", "Name", "Deleted", "By", unseen("Actions")],
  jobs.map(({ name, deleted_at: at, author, version }) => [
    name, mark("disabled", "deleted"), jobLink(name), time(at), author,
    rollbackButton({ name }, version),
  ]));
