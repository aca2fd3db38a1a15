// The first view: jobs that need attention, open runs, and the 24 hours around now.

import { get, now, query } from "./api.js";
import { h, section, table } from "./dom.js";
import { draw } from "./page.js";
import { OPEN, runTable } from "./runs.js";
import { away, count, family, jobLink, mark, short, time } from "./text.js";

export const nowView = () => ({
  title: "Now",
  command: "bellwether status",
  isLive: ({ open_runs }) => open_runs > 0,
  load: () => {
    readLines();
    return get("/summary");
  },
  render: (summary) => [
    needs(summary),
    summary.nodes_failed > 0 && h("p", mark("failed", "No response from "),
      h("a", { href: "#/nodes" }, count(summary.nodes_failed, "node")), "."),
    undelivered(summary),
    summary.open_runs > 0 && section(
      h("a", { href: `#/runs?state=${OPEN}` }, count(summary.open_runs, "open run")),
      runTable(summary.open)),
    summary.jobs > 0 && timelines && hours(timelines),
    h("p.off", h("a", { href: "#/jobs" }, count(summary.jobs, "job")), " on ",
      h("a", { href: "#/nodes" }, count(summary.nodes_alive, "node")),
      summary.leader && `, led by ${summary.leader}`),
  ],
});

function needs({ jobs, attention, blocked = [], unstarted, next, leader }) {
  if (!jobs) return noJobs();
  const others = attention.filter((job) => !blocked.some((one) => one.job_name === job.job_name));
  const rows = [...blocked.map(blockage), ...others.map(trouble)];
  if (rows.length || unstarted.length) {
    return section("Needs attention", table(null, rows), runTable(unstarted));
  }
  return leader && h("p", mark("succeeded", "All jobs are healthy."),
    next && [" Next: ", jobLink(next.job_name), ` ${away(next.next)}.`]);
}

const blockage = ({ job_name, reason, advice }) =>
  [job_name, mark("missed", "blocked"), jobLink(job_name), `${reason}. ${advice}`];

function trouble(job) {
  const row = (state, word, ...words) =>
    [job.job_name, mark(state, word), jobLink(job.job_name), words];
  const times = job.failures_in_a_row > 1 && `, ${job.failures_in_a_row} times in a row`;
  if (job.failing_since) return row("failed", "failing", "since ", short(job.failing_since), times);
  if (job.late_since) return row("missed", "late", "should have succeeded ", time(job.late_since));
  return row("running", "long", "should have ended ", time(job.long_since));
}

/** Lists the notifications that could not be delivered. */
export const undelivered = ({ undelivered: notices }) => notices?.map(({ to, since, job_name }) =>
  h("p", mark("missed",
    `Notification to ${to} about ${job_name || "a node"} failed; undelivered since ${short(since)}.`)));

export const noJobs = () => h("p", "There are no jobs yet. ",
  h("a", { href: "#/new" }, "Create one"), ", or import a crontab: ",
  h("code", "bellwether import crontab"), ".");

// Counting takes the agent some time, and a minute changes little.
const TIMELINE_REFRESH_MS = 60_000;

let timelines = null;
let readAt = 0;
let wantsFrequent = false;

async function readLines() {
  if (now() - readAt < TIMELINE_REFRESH_MS) return;
  readAt = now();
  const read = (frequent) => get(`/timeline?frequent=${frequent}`);
  try {
    const [most, frequent] = await Promise.all([read(false), wantsFrequent && read(true)]);
    timelines = { most, frequent };
    draw(true);
  } catch {
    readAt = 0;
  }
}

// Jobs that run every minute would hide the others, so they have a line of their own.
const hours = ({ most, frequent }) => section("24 hours", line(most),
  most.frequent_jobs > 0 && h("details",
    h("summary", { onclick: openFrequent },
      `More often than hourly: ${count(most.frequent_jobs, "job")}`),
    frequent && line(frequent)));

function openFrequent() {
  readAt = 0;
  wantsFrequent = true;
  readLines();
}

const HEIGHT = 48;
const sum = (counts) => Object.values(counts).reduce((one, other) => one + other, 0);

/** The line for a response of /v1/timeline, which may be about one job. */
export function line({ steps }, job) {
  const columns = steps.map(({ at, ...counts }, number) =>
    ({ at, counts, x: `${(100 * number) / steps.length}%`, end: steps[number + 1]?.at }));
  const full = columns.filter(({ counts }) => sum(counts));
  const largest = Math.max(...full.map(({ counts }) => sum(counts)));
  const address = ({ at, counts, end }) =>
    (counts.due ? "#/jobs?sort=next" : `#/runs${query({ job, since: at, until: end })}`);
  const words = ({ counts }) =>
    Object.entries(counts).map(([word, count]) => `${count} ${word}`).join(", ");
  const bars = ({ counts, x }) => {
    // The root keeps one failure visible beside a thousand successes.
    const scale = HEIGHT / Math.sqrt(largest * sum(counts));
    let y = HEIGHT;
    return Object.entries(counts).map(([word, count]) => {
      const height = Math.max(4, scale * count);
      y -= height;
      return h(`rect.${family(word).name}`, { x, y, width: ".8%", height });
    });
  };
  return [
    h("svg.line", { "aria-hidden": "true" },
      full.map((column) => h("g", { onclick: () => { location.hash = address(column); } },
        h("title", `${short(column.at)}: ${words(column)}`), bars(column))),
      h("rect.now", { x: "50%", width: 1, height: HEIGHT }),
      columns.filter(({ at }) => /(00|06|12|18):00/.test(short(at))).map(({ at, x }) =>
        h("text", { x, y: HEIGHT + 16 }, short(at).slice(-5)))),
    h("details", h("summary", "As a list"), h("ul", full.map((column) =>
      h("li", h("a", { href: address(column) }, short(column.at)), " ", words(column)))))];
}
