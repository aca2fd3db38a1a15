// The list of jobs, with a search box and filters. The URL has all of them.

import { sendToEach } from "./actions.js";
import { get, path, query } from "./api.js";
import { choices, h, joined, table } from "./dom.js";
import { disableAll, options } from "./job-actions.js";
import { metadataFilters } from "./metadata.js";
import { refresh } from "./page.js";
import { SCOPE_KEYS, may } from "./roles.js";
import { mark, outcomeOf, strip } from "./states.js";
import { count, jobLink, quote, time } from "./text.js";

const PAGE_SIZE = 50;
const TYPING_MS = 150;
const FIELDS = `${SCOPE_KEYS},displayname,parent_job,status,states,last_outcome,next_run,recent,`
  + "timezone,zone,schedule_text";
const STATES = [
  ["All", {}],
  ...["Blocked", "Unknown", "Failing", "Lost", "Missed", "Late", "Long", "Running", "Queued",
    "Suspended"].map((label) => [label, { state: label.toLowerCase() }]),
  ["Never ran", { status: "untriggered" }],
];
const BULK_ACTIONS = [
  { label: "Run", right: "run", apply: toEach("run", "run", "run requested") },
  { label: "Enable", right: "write", apply: toEach("enable", "job enable", "enabled") },
  { label: "Disable", right: "write", apply: disableAll },
];

/**
 * @param {object} parameters of the address; `labels` are those such as metadata[team]
 * @returns {import("./page.js").View}
 */
export function jobsView({ q = "", start = 0, sort = "", state, status, disabled, ...labels }) {
  const filters = { ...labels, state, status, disabled, q, sort };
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
    isLive: () => state === "running",
    async load() {
      const jobs = await get(`/jobs${query({
        ...labels, state, status, disabled, ...parseSearch(filters.q),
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
        choices("States", STATES.map(([label, filter]) => [
          label,
          address({ state: "", status: "", disabled: "", ...filter }),
          filter.state === state && filter.status === status && !disabled,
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

function commandFor({ q, state }, labels) {
  const pairs = Object.entries(labels)
    .map(([name, value]) => `${name.replace(/^metadata\[(.*)\]$/, "$1")}=${value}`);
  const words = [...q.split(/\s+/).filter(Boolean), ...pairs].map(quote);
  return ["bellwether jobs", ...words].join(" ") + options({ state });
}

function jobTable(jobs, sort, address) {
  const sorter = (text, key) =>
    h("a.sorter", { href: address({ sort: key }), "aria-current": sort === key && "true" }, text);
  const checkbox = (job) => may("run", job) && h("input",
    { type: "checkbox", name: job.name, "aria-label": `Select ${job.name}` });
  return table(
    ["State", sorter("Name", ""), "Schedule", sorter("Next run", "next"), "Last outcome",
      "Last 10"],
    jobs.map((job) => [
      job.name,
      [checkbox(job), statesOf(job)],
      [jobLink(job.name), job.displayname && h("small.below", job.displayname)],
      scheduleOf(job),
      time(job.next_run, job),
      lastOutcome(job),
      strip(job.recent),
    ]));
}

const statesOf = ({ states }) =>
  (states.length ? joined(states.map(({ state }) => mark(state)), ", ") : mark("idle"));

// A job from a backup has a status, but no history.
const lastOutcome = (job, last = job.last_outcome) => (last
  ? [mark(last.outcome, outcomeOf(last)), " ", h("small.below", time(last.finished_at, job))]
  : !job.status && h("span.off", "none yet"));

const bulkActions = () => may("run") && h("div.tools.selected", { key: "bulk" }, "Selected jobs:",
  BULK_ACTIONS.filter(({ right }) => may(right)).map(({ label, apply }) =>
    h("button", { onclick: () => apply(selected()) }, label)));

const selected = () => [...document.querySelectorAll("td :checked")].map(({ name }) => name);

function toEach(verb, command, done) {
  const changeFor = (name) => ({ path: path("jobs", name, verb), done: `${name}: ${done}` });
  return (names) => sendToEach(names, changeFor, `bellwether ${command} ${names.join(" ")}`);
}
