// The list of jobs, with a search box and filters. The URL has all of them.

import { parameter, remember } from "./address.js";
import { get, getOptional, path, query } from "./api.js";
import { choices, h, joined, table, unseen } from "./dom.js";
import { rollbackButton } from "./job-actions.js";
import { metadataFilters } from "./metadata.js";
import { refresh } from "./page.js";
import { pages } from "./pages.js";
import { SCOPE_KEYS, may } from "./roles.js";
import { selectBox, selectionBar } from "./selection.js";
import { mark, outcomeOf, strip } from "./states.js";
import { count, jobLink, options, quote, short, time } from "./text.js";
import { noJobs } from "./welcome.js";

const PAGE_SIZE = 50;
const TYPING_MS = 150;
const FIELDS = `${SCOPE_KEYS},displayname,parent_job,status,states,last_outcome,next_run,recent,`
  + "timezone,zone,schedule_text";
const STATES = [
  ["All", {}],
  ...["Blocked", "Unknown", "Failing", "Lost", "Missed", "Late", "Long", "Running", "Queued",
    "Suspended", "Silenced"].map((label) => [label, { state: label.toLowerCase() }]),
  ["Never ran", { status: "untriggered" }],
  ["Deleted", { state: "deleted" }],
];

/**
 * @param {object} parameters of the address; `labels` are those such as metadata[team]
 * @returns {import("./page.js").View}
 */
export function jobsView({ q = "", start = 0, sort = "", state, status, disabled, ...others }) {
  const labels = Object.fromEntries(Object.entries(others).filter(([key]) => key !== "filters"));
  const filters = { ...labels, state, status, disabled, q, sort };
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
  const read = (more) => get(`/jobs${query(
    { ...labels, state, status, disabled, ...parseSearch(filters.q), _sort: sort, ...more })}`);
  const deletedPath = (page) => `/deleted-jobs${query({ q: filters.q.trim(), ...page })}`;
  const isFiltered = () => Boolean(query({ ...filters, sort: "" })) || first > 0;
  const stateAddress = (filter) => address({ state: "", status: "", disabled: "", ...filter });
  const deletedLink = (deleted) => deleted?.total > 0 && h("p",
    h("a", { href: stateAddress({ state: "deleted" }) }, count(deleted.total, "deleted job")),
    filters.q && " with such a name");
  return {
    title: "Jobs",
    get command() { return commandFor(filters, labels); },
    isLive: () => state === "running",
    async load() {
      const page = { _start: first, _end: first + PAGE_SIZE };
      if (isOfDeleted) return { jobs: await get(deletedPath(page)) };
      const jobs = await read({ ...page, fields: FIELDS });
      metadata.poll();
      const maySeekDeleted = filters.q || (!jobs.length && !isFiltered());
      return { jobs, deleted: maySeekDeleted && await getOptional(deletedPath({ _end: 1 })) };
    },
    tools: () => may("write") && h("a.button.main", { href: "#/new" }, "New job"),
    render({ jobs, deleted }) {
      if (!jobs.length && !isFiltered()) return [noJobs(), deletedLink(deleted)];
      const list = isOfDeleted ? deletedTable(jobs) : jobTable(jobs, sort, address);
      return [
        h("div.tools", { key: "search" },
          h("input.search", {
            type: "search", name: "q", value: filters.q, oninput: type, autocomplete: "off",
            "aria-label": "Search jobs", placeholder: "Search by name, or team=shop",
            "data-key": "/",
          }),
          choices("States", STATES.map(([label, filter]) => [label, stateAddress(filter),
            filter.state === state && filter.status === status && !disabled]))),
        !isOfDeleted && metadata.render(),
        !isOfDeleted && selectionBar(jobs, (end) => read({ _end: end, fields: SCOPE_KEYS })),
        h("div.card", { key: "list" }, jobs.length ? list : h("p.empty", "No matching jobs.")),
        pages(jobs.total, first, PAGE_SIZE, "job", address),
        deletedLink(deleted),
      ];
    },
  };
}

/**
 * When a job runs, in words.
 * @param {object} job
 * @returns {import("./dom.js").Child}
 */
export const scheduleOf = (job) => (job.parent_job
  ? ["after ", h("a", { href: `#${path("jobs", job.parent_job)}` }, job.parent_job)]
  : job.schedule_text?.split(", counted")[0]);

// The parameters of the API for the content of the search box, such as "backup team=shop".
function parseSearch(text) {
  const labels = {};
  const rest = text.replace(/(tags\.)?(\S+?)=(\S+)/g, (_, isTag, key, value) => {
    labels[`${isTag ? "tags" : "metadata"}[${key}]`] = value;
    return "";
  });
  return { q: rest.trim(), ...labels };
}

function commandFor({ q, state, status, sort }, labels) {
  const pairs = Object.entries(labels)
    .map(([name, value]) => `${name.replace(/^metadata\[(.*)\]$/, "$1")}=${value}`);
  const words = [...q.split(/\s+/).filter(Boolean), ...pairs].map(quote);
  if (state === "deleted") return `bellwether jobs --deleted${q && ` ${quote(q.trim())}`}`;
  if (status === "untriggered") words.push("--never-ran");
  return ["bellwether jobs", ...words].join(" ") + options({ state, sort });
}

function jobTable(jobs, sort, address) {
  const sorter = (text, key) =>
    h("a.sorter", { href: address({ sort: key }), "aria-current": sort === key && "true" }, text);
  return table(
    ["State", sorter("Name", ""), "Schedule", sorter("Next run", "next"), "Last outcome",
      "Last 10 runs"],
    jobs.map((job) => [
      job.name,
      [selectBox(job), statesOf(job)],
      [jobLink(job.name), job.displayname && h("small.below", job.displayname)],
      scheduleOf(job),
      time(job.next_run, job),
      lastOutcome(job),
      strip(job.recent),
    ]));
}

const statesOf = ({ states }) =>
  (states.length ? h("span.states", joined(states.map(withEnd), ", ")) : mark("idle"));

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
