// The list of jobs, with a search box and filters. The URL has all of them.

import { get, path, query, request } from "./api.js";
import { choices, h, table } from "./dom.js";
import { metadataFilters } from "./metadata.js";
import { notice, refresh, refreshAfterChange } from "./page.js";
import { SCOPE_KEYS, may } from "./roles.js";
import { mark, stateOfJob, strip } from "./states.js";
import { count, jobLink, moment, quote, time } from "./text.js";

const PAGE_SIZE = 50;
const TYPING_MS = 150;
const FIELDS = `${SCOPE_KEYS},displayname,parent_job,next,disabled,status,last_success,`
  + "last_error,recent,timezone,zone,schedule_text,open_runs";
const STATES = [
  ["All", {}],
  ["Failing", { status: "failing" }],
  ["Running", { status: "running" }],
  ["Never ran", { status: "untriggered" }],
  ["Disabled", { disabled: "true" }],
];
const BULK_ACTIONS = [
  { label: "Run", verb: "run", right: "run", command: "run", done: "run requested" },
  { label: "Enable", verb: "enable", right: "write", command: "job enable", done: "enabled" },
  { label: "Disable", verb: "disable", right: "write", command: "job disable", done: "disabled" },
];

/**
 * @param {object} parameters of the address; `labels` are those such as metadata[team]
 * @returns {import("./page.js").View}
 */
export function jobsView({ q = "", start = 0, sort = "", status, disabled, ...labels }) {
  const filters = { ...labels, status, disabled, q, sort };
  const address = (changed) => `#/jobs${query({ ...filters, ...changed })}`;
  const metadata = metadataFilters(labels, address);
  let first = Math.max(0, Number(start) || 0);
  let typingTimer = 0;
  const type = ({ target }) => {
    filters.q = target.value;
    first = 0;
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => {
      if (!target.isConnected) return;
      history.replaceState(null, "", address({}));
      refresh();
    }, TYPING_MS);
  };
  const isFiltered = () => Boolean(query({ ...filters, sort: "" })) || first > 0;
  return {
    title: "Jobs",
    command: commandFor(filters, labels),
    isLive: () => status === "running",
    async load() {
      const jobs = await get(`/jobs${query({
        ...labels, status, disabled, ...parseSearch(filters.q),
        _sort: sort, _start: first, _end: first + PAGE_SIZE, fields: FIELDS,
      })}`);
      metadata.poll();
      return jobs;
    },
    tools: () => may("write") && h("a.button.main", { href: "#/new" }, "New job"),
    render: (jobs) => (!jobs.length && !isFiltered() ? noJobs() : [
      h("div.tools", { key: "search" },
        h("input.search", {
          type: "search", name: "q", value: filters.q, oninput: type, autocomplete: "off",
          "aria-label": "Search jobs", placeholder: "Search by name, or team=shop",
          "data-first": "", "data-key": "/",
        }),
        choices("States", STATES.map(([label, state]) => [
          label,
          address({ status: "", disabled: "", ...state }),
          state.status === status && state.disabled === disabled,
        ]))),
      metadata.render(),
      h("div.card", { key: "list" },
        jobs.length ? jobTable(jobs, sort, address) : h("p.empty", "No matching jobs.")),
      bulkActions(),
      pages(jobs.total, first, PAGE_SIZE, "job", address),
    ]),
  };
}

/**
 * What a view shows in place of jobs if there are none.
 * @returns {Element}
 */
export const noJobs = () => h("div.card.welcome", { key: "welcome" },
  h("h2", "There are no jobs yet"),
  may("write") ? [
    h("p", h("a.button.main", { href: "#/new" }, "Create a job")),
    h("p.off", "Or import a crontab: ", h("code.whole", "bellwether import crontab")),
  ] : h("p.off", "Jobs that you may see appear here."));

/**
 * When a job runs, in words.
 * @param {object} job
 * @returns {import("./dom.js").Child}
 */
export const scheduleOf = (job) => (job.parent_job
  ? ["after ", h("a", { href: `#${path("jobs", job.parent_job)}` }, job.parent_job)]
  : job.schedule_text?.split(", counted")[0]);

/**
 * The position in a long list, and links to the pages beside it.
 * @param {number} total
 * @param {number} first the number of the first item on the page, from 0
 * @param {number} size of a page
 * @param {string} noun
 * @param {(parameters: {start: number}) => string} address
 * @returns {Element | false}
 */
export function pages(total, first, size, noun, address) {
  const link = (start, text) => h("a.button", { key: text, href: address({ start }) }, text);
  const [from, to] = [first + 1, Math.min(total, first + size)].map((n) => n.toLocaleString("en"));
  return total > first && h("nav.tools", { "aria-label": "Pages" },
    h("span.off", total > size && `${from}–${to} of `, count(total, noun)),
    first > 0 && link(Math.max(0, first - size), "Previous"),
    first + size < total && link(first + size, "Next"));
}

// The parameters of the API for the content of the search box, such as "backup team=shop".
function parseSearch(text) {
  const labels = {};
  const rest = text.replace(/(tags\.)?(\S+?)=(\S+)/g, (_, isTag, key, value) => {
    labels[`${isTag ? "tags" : "metadata"}[${key}]`] = value;
    return "";
  });
  return { q: rest.trim(), ...labels };
}

function commandFor({ q, status }, labels) {
  const pairs = Object.entries(labels)
    .map(([name, value]) => `${name.replace(/^metadata\[(.*)\]$/, "$1")}=${value}`);
  const words = [...q.split(/\s+/).filter(Boolean), ...pairs].map(quote);
  return ["bellwether jobs", ...words, status === "failing" ? "--failing" : ""].join(" ").trim();
}

function jobTable(jobs, sort, address) {
  const sorter = (text, key) =>
    h("a.sorter", { href: address({ sort: key }), "aria-current": sort === key && "true" }, text);
  const checkbox = (job) => may("run", job) && h("input",
    { type: "checkbox", name: job.name, "aria-label": `Select ${job.name}` });
  return table(
    ["State", sorter("Name", ""), "Schedule", sorter("Next run", "next"), "Last run", "Last 10"],
    jobs.map((job) => [
      job.name,
      [checkbox(job), mark(...stateOfJob(job))],
      [jobLink(job.name), job.displayname && h("small.below", job.displayname)],
      scheduleOf(job),
      time(job.next, job),
      time(lastEndOf(job), job),
      strip(job.recent),
    ]));
}

const lastEndOf = ({ last_success: success, last_error: error }) =>
  ((moment(success) ?? 0) > (moment(error) ?? 0) ? success : error);

const bulkActions = () => may("run") && h("div.tools.selected", { key: "bulk" }, "Selected jobs:",
  BULK_ACTIONS.filter(({ right }) => may(right)).map((bulk) =>
    h("button", { onclick: () => applyToSelected(bulk) }, bulk.label)));

async function applyToSelected({ verb, command, done }) {
  const boxes = [...document.querySelectorAll("td :checked")];
  for (const box of boxes) box.checked = false;
  const apply = ({ name }) => request("POST", path("jobs", name, verb))
    .then(() => `${name}: ${done}`, ({ message }) => mark("failed", `${name}: ${message}`));
  const results = await Promise.all(boxes.map(apply));
  const names = boxes.map(({ name }) => name).join(" ");
  notice(results.map((result) => h("div", result)), `bellwether ${command} ${names}`);
  refreshAfterChange();
}
