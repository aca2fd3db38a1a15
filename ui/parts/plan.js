// The due times of the next 24 hours, each with its hosts and with the jobs that follow it.

import { get, query } from "../base/api.js";
import { card, h, joined, srOnly, table } from "../base/dom.js";
import { selectors, withFilter } from "../base/filter.js";
import { itemLink } from "../base/groups.js";
import { otherJobs, readReceivers, receiverLink } from "../base/receivers.js";
import { mayForAll } from "../base/roles.js";
import { mark } from "../base/states.js";
import {
  away, count, full, listed, moment, short, span, stopText, stopsAt, time,
} from "../base/text.js";
import { background } from "../shell/page.js";

export const PLAN_TITLE = "Next 24 hours";
/** How many jobs a card reads, and how many of their due times it shows. */
const CARD_JOBS = 100;
const CARD_ROWS = 5;
const CARD_MAX_AGE_MS = 10_000;
const HOSTS_NAMED = 3;
/** Jobs that follow later are indented no further. */
const DEPTH_MAX = 4;

/**
 * @typedef {object} Plan
 * @property {object[]} dueTimes each a job or a receiver with one of its times as `at`, in order
 * @property {object[]} frequent the jobs whose due times are only counted
 * @property {number} total the number of jobs and receivers that are due
 * @property {string | false} cutAt the time after which due times are missing
 */

/**
 * @param {number} jobsMax
 * @param {object} filter parameters of the API
 * @returns {Promise<Plan>}
 */
export async function readPlan(jobsMax, filter) {
  const receivers = await readReceivers({ from: "now", until: "24h", node: filter.node });
  const address = `/upcoming${query({ _end: jobsMax, ...filter, ...otherJobs(receivers) })}`;
  const fields = "job_name,next,count,offsets,later,jobs,last,frequent,plan";
  const jobs = await get(`${address}&fields=${fields}&grouped&plan`);
  const cutAt = jobs.total > jobsMax && jobs.at(-1).next;
  const isFrequent = (job) => job.count > 1 && !job.later;
  const called = receivers.filter(({ upcoming }) => upcoming > 0);
  const dueTimes = [...jobs.filter((job) => !isFrequent(job)), ...called]
    .flatMap((job) => [job.next, ...job.later ?? []].map((at) => ({ ...job, at: moment(at) })))
    .filter(({ at }) => !cutAt || at <= moment(cutAt))
    .sort((one, other) => one.at - other.at);
  const frequent = jobs.filter(isFrequent)
    .sort((one, other) => one.job_name.localeCompare(other.job_name));
  return { dueTimes, frequent, total: jobs.total + called.length, cutAt };
}

/**
 * The first due times of the jobs that the filter of the view takes, or else of those of a node.
 * @param {string} [node]
 * @returns {{poll: () => void, render: () => Element | null}}
 */
export function planCard(node) {
  const data = background(() => readPlan(CARD_JOBS, node ? { node } : selectors()));
  const href = node ? `#/upcoming${query({ node })}` : withFilter("upcoming");
  const content = ({ dueTimes, frequent, total, cutAt }) => card(PLAN_TITLE,
    total > 0 && h("a", { href }, "Show all", frequent.length > 0 && ", also frequent jobs"),
    dueTimes.length || !total ? dueTable(dueTimes.slice(0, CARD_ROWS), total)
      : frequentTable(frequent.slice(0, CARD_ROWS)),
    dueTimes.length > CARD_ROWS && h("div.card-foot", h("a", { href },
      cutAt && "At least ", count(dueTimes.length - CARD_ROWS, "more due time"))));
  return {
    poll: () => data.poll(CARD_MAX_AGE_MS),
    render: () => data.value && content(data.value),
  };
}

/**
 * @param {object[]} dueTimes of a `Plan`
 * @param {number} total of that plan
 * @returns {Element}
 */
export function dueTable(dueTimes, total) {
  if (!dueTimes.length) {
    const none = mayForAll("read") ? "Nothing will run." : "None of your jobs will run.";
    return h("p.empty", total ? "The next jobs are all frequent ones." : none);
  }
  return planTable("Time", dueTimes.flatMap(({ at, ...item }) => {
    const when = h("time", { title: full(at) }, h("b", short(at)), " ", h("small", away(at)));
    return item.job_name ? rowsOf(item, at, when) : [receiverRow(item, when)];
  }));
}

const receiverRow = ({ receiver, upcoming }, when) => [
  `receiver ${receiver}`, when,
  [receiverLink(receiver), " ", h("small", `${count(upcoming, "callback")} from then on`)],
  false, false,
];

/**
 * @param {object[]} jobs the frequent ones of a `Plan`
 * @returns {Element}
 */
export const frequentTable = (jobs) => planTable("Next run", jobs.flatMap((job) =>
  rowsOf(job, moment(job.next), time(job.next), count(job.count, "due time"))));

const planTable = (when, rows) => h("div.plan", table([when, "Job", "Hosts", "Usually"], rows));

// A receiver has no plan.
function rowsOf(job, at, when, frequency) {
  const { steps = [job], more } = job.plan ?? {};
  const key = `${job.job_name} ${at}`;
  const remarks = [
    frequency, job.last && "at different times", job.offsets && offsetsOf(job.offsets),
  ];
  const rows = steps.map((step, number) => [
    `${key} ${number}`,
    number === 0 && when,
    [nameOf(step), manner(step),
      number === 0 && remarks.some(Boolean) && h("small", joined(remarks, ", ")), stopOf(step, at)],
    hostsOf(step),
    step.usual_ms >= 0 && span(step.usual_ms),
  ]);
  const rest = h("span.follows.depth-1", h("span.off", "further jobs"));
  return more ? [...rows, [`${key} more`, false, rest, false, false]] : rows;
}

const nameOf = (step) => [
  step.depth && h(`span.follows.depth-${Math.min(step.depth, DEPTH_MAX)}`, srOnly("Then: ")),
  itemLink(step), " ",
];

const manner = ({ parent_on: on, rolling }) => (on || rolling) && h("small",
  joined([on === "failure" ? "after a failure" : on, rolling && `${rolling} at a time`], ", "));

function stopOf({ stops = [] }, at) {
  const stop = stops.find((one) => stopsAt(one, at));
  return stop && h("div.stop", { title: stop.effect },
    mark("warning", `${stop.partial ? "On fewer hosts" : "Stopped"}: ${stopText(stop)}`));
}

function hostsOf({ nodes, node_count: all, wanted_nodes: wanted, jobs }) {
  if (!nodes) return jobs && count(jobs, "host");
  if (all === 0) return mark("warning", "none");
  const names = all > HOSTS_NAMED ? count(all, "host") : listed(nodes, HOSTS_NAMED);
  const title = nodes.join(", ") + (all > nodes.length ? ", …" : "");
  return h("span", { title }, wanted < all && h("span.off", `${wanted} of `), names);
}

const offsetsOf = ({ nodes, count: number }) => joined([
  ...nodes.map((node) => `${node.node_name} +${span(node.offset_ms)}`),
  number > nodes.length && `${count(number, "node")} in all`,
], ", ");
