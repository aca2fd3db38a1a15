// What will run in the next 24 hours, in the order of the clock.

import { getFirst, query } from "../base/api.js";
import { card, h, joined, table } from "../base/dom.js";
import { itemLink } from "../base/groups.js";
import { banner } from "../base/states.js";
import { away, count, full, moment, ownZone, short, span, time } from "../base/text.js";
import { pages } from "../parts/pagination.js";
import { background } from "../shell/page.js";

const TITLE = "Next 24 hours";
/** How many jobs the view reads, which is the limit of the API, and how many the card on Now. */
const VIEW_JOBS = 1_000;
const CARD_JOBS = 100;
const PAGE_SIZE = 100;
const CARD_ROWS = 5;
const CARD_MAX_AGE_MS = 10_000;

/**
 * @param {{start?: string}} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function upcomingView({ start }) {
  const first = Math.max(0, Number(start) || 0);
  return {
    title: TITLE,
    parents: [["Now", "#/"]],
    command: "bellwether upcoming",
    load: () => read(VIEW_JOBS),
    tools: () => h("span.off", `Times in ${ownZone}`),
    render: ({ dueTimes, frequent, total, cutAt }) => [
      cutAt && banner("warning", `The list ends at ${short(cutAt)}, after the first`,
        ` ${VIEW_JOBS.toLocaleString("en")} of ${count(total, "job")}. `,
        h("a", { href: "#/jobs?sort=next" }, "All jobs by their next run")),
      h("div.card", dueTable(dueTimes.slice(first, first + PAGE_SIZE), total)),
      pages(dueTimes.length, first, PAGE_SIZE, "due time", (page) => `#/upcoming${query(page)}`),
      frequent.length > 0 && card("Frequent jobs", null, table(["Job", "Next run", "Due times"],
        frequent.map((job) =>
          [job.job_name, nameOf(job), time(job.next), job.count.toLocaleString("en")]))),
    ],
  };
}

/**
 * The first of these due times, for Now.
 * @returns {{poll: () => void, render: () => Element | null}}
 */
export function upcomingCard() {
  const data = background(() => read(CARD_JOBS));
  const content = ({ dueTimes, frequent, total, cutAt }) => card(TITLE,
    total > 0 && h("a", { href: "#/upcoming" },
      frequent.length > 0 ? "Show all, also frequent jobs" : "Show all"),
    dueTable(dueTimes.slice(0, CARD_ROWS), total),
    dueTimes.length > CARD_ROWS && h("div.card-foot", h("a", { href: "#/upcoming" },
      cutAt && "At least ", count(dueTimes.length - CARD_ROWS, "more due time"))));
  return {
    poll: () => data.poll(CARD_MAX_AGE_MS),
    render: () => data.value && content(data.value),
  };
}

async function read(jobsMax) {
  const address = `/upcoming?_end=${jobsMax}`;
  const withLater = `${address}&fields=job_name,next,count,offsets,later`;
  const jobs = await getFirst([
    `${withLater},jobs,last,frequent&grouped`, `${withLater},jobs,last&grouped`, withLater, address,
  ]);
  // After this time, the jobs that were not read would be missing.
  const cutAt = jobs.total > jobsMax && jobs.at(-1).next;
  const isFrequent = (job) => job.count > 1 && !job.later;
  const dueTimes = jobs.filter((job) => !isFrequent(job))
    .flatMap((job) => [job.next, ...job.later ?? []].map((at) => ({ ...job, at: moment(at) })))
    .filter(({ at }) => !cutAt || at <= moment(cutAt))
    .sort((one, other) => one.at - other.at);
  const frequent = jobs.filter(isFrequent)
    .sort((one, other) => one.job_name.localeCompare(other.job_name));
  return { dueTimes, frequent, total: jobs.total, cutAt };
}

function dueTable(dueTimes, total) {
  if (!dueTimes.length) {
    return h("p.empty", total ? "The next jobs are all frequent ones." : "Nothing will run.");
  }
  return table(["Time", "Job"], dueTimes.map(({ at, offsets, ...job }) => [
    `${job.job_name} ${at}`,
    h("time", { title: full(at) }, h("b", short(at)), " ", h("small", away(at))),
    [nameOf(job), offsets && h("small", offsetsOf(offsets))],
  ]));
}

const nameOf = (job) => [itemLink(job), job.jobs
  && h("small", ` on ${count(job.jobs, "host")}${job.last ? ", at different times" : ""}`)];

const offsetsOf = ({ nodes, count: number }) => joined([
  ...nodes.map((node) => `${node.node_name} +${span(node.offset_ms)}`),
  number > nodes.length && `${count(number, "node")} in all`,
], ", ");
