// The list of jobs, with a search box and filters. The URL has all of them.

import { get, path, query, request } from "./api.js";
import { choices, h, input, table } from "./dom.js";
import { noJobs } from "./now.js";
import { may, notice, refresh } from "./page.js";
import { count, jobLink, mark, moment, quote, strip, time } from "./text.js";

const PAGE = 50;
const TYPING_MS = 150;
/** What the rows of the list show. */
export const KEYS = "name,displayname,parent_job,next,disabled,status,last_success,last_error,"
  + "recent,timezone,zone,schedule_text,open_runs";
const FILTERS = [
  ["All", {}],
  ["Failing", { status: "failing" }],
  ["Running", { status: "running" }],
  ["Never ran", { status: "untriggered" }],
  ["Disabled", { disabled: "true" }],
];

/** The parameters of the API for the content of the search box, such as "backup team=shop". */
function search(text) {
  const labels = {};
  const q = text.replace(/(tags\.)?(\S+?)=(\S+)/g, (_, isTag, key, value) => {
    labels[`${isTag ? "tags" : "metadata"}[${key}]`] = value;
    return "";
  });
  return { q: q.trim(), ...labels };
}

export function jobsView({ q = "", start = 0, sort = "", ...chosen }) {
  let typed = q;
  let typing = 0;
  const here = (more) => `#/jobs${query({ ...chosen, q: typed, sort, ...more })}`;
  const type = (event) => {
    typed = event.target.value;
    start = 0;
    clearTimeout(typing);
    typing = setTimeout(() => {
      history.replaceState(null, "", here({}));
      refresh();
    }, TYPING_MS);
  };
  return {
    title: "Jobs",
    get command() {
      const words = typed.replace(/\S+/g, quote);
      return `bellwether jobs ${words}${chosen.status === "failing" ? " --failing" : ""}`;
    },
    isLive: () => chosen.status === "running",
    load: () => get(`/jobs${query({
      ...chosen,
      ...search(typed),
      _sort: sort,
      _start: start,
      _end: Number(start) + PAGE,
      fields: KEYS,
    })}`),
    render: (jobs) => [
      h("div.tools",
        input("q", "Name, or team=shop", typed,
          { type: "search", oninput: type, "data-first": "", "data-key": "/" }),
        choices("Filters", FILTERS.map(([label, filter]) => [
          label, `#/jobs${query({ ...filter, q: typed, sort })}`, query(filter) === query(chosen),
        ])),
        may("write") && h("a.button", { href: "#/new" }, "New job")),
      jobs.length > 0 && list(jobs, here),
      !jobs.length && (typed || query(chosen) ? h("p", "No matching jobs.") : noJobs()),
      h("div.tools.last.selected", "Selected jobs:", ["run", "enable", "disable"].map((verb) =>
        may(verb === "run" ? verb : "write") && h("button", { onclick: () => doAll(verb) }, verb))),
      pages(jobs.total, Number(start), here),
    ],
  };
}

// Applies an action to all selected jobs, and reports each result.
async function doAll(verb) {
  const boxes = [...document.querySelectorAll("td :checked")];
  const lines = await Promise.all(boxes.map(({ name }) => request("POST", path("jobs", name, verb))
    .then(() => `${name}: done`, ({ message }) => `${name}: ${message}`)));
  const command = `bellwether ${verb === "run" ? "" : "job "}${verb}`;
  const names = boxes.map(({ name }) => name).join(" ");
  notice(lines.map((line) => h("div", line)), `${command} ${names}`);
  for (const box of boxes) box.checked = false;
  refresh();
}

const list = (jobs, here) => table(
  ["State", h("a", { href: here({ sort: "" }) }, "Name"), "Schedule",
    h("a", { href: here({ sort: "next" }) }, "Next"), "Last", "Last 10"],
  jobs.map((job) => [job.name,
    [may("run") && h("input",
      { type: "checkbox", name: job.name, "aria-label": `Select ${job.name}` }),
    mark(...stateOf(job))],
    [jobLink(job.name), job.displayname && h("small", job.displayname)],
    scheduleOf(job),
    time(job.next, job),
    time(lastOf(job), job),
    strip(job.recent)]));

export function stateOf(job) {
  if (job.disabled) return ["disabled"];
  if (!job.status) return job.open_runs ? ["running"] : ["", "never ran"];
  return job.status === "success" ? ["succeeded", "healthy"] : [job.status];
}

export const scheduleOf = (job) =>
  (job.parent_job ? `after ${job.parent_job}` : job.schedule_text?.split(", counted")[0]);

/** When the last run of a job ended. */
const lastOf = ({ last_success: success, last_error: error }) =>
  ((moment(success) ?? 0) > (moment(error) ?? 0) ? success : error);

function pages(total, start, here) {
  const link = (to, text) => h("a", { href: here({ start: to }) }, text);
  return total > 0 && h("nav.tools", { "aria-label": "Pages" },
    start > 0 && link(Math.max(0, start - PAGE), "Previous"),
    `${start + 1}–${Math.min(total, start + PAGE)} of ${count(total, "job")}`,
    start + PAGE < total && link(start + PAGE, "Next"));
}
