// The timeline: a lane for each job, with its past runs and its coming due times.

import { parameter, remember } from "../base/address.js";
import { get, now, query } from "../base/api.js";
import { card, h, percent } from "../base/dom.js";
import { selectors, withFilter } from "../base/filter.js";
import { itemLink } from "../base/groups.js";
import { otherJobs, readReceivers, receiverLink, receiverName } from "../base/receivers.js";
import { OUTCOME_LEGEND, banner, colourOf, legend } from "../base/states.js";
import {
  DAY, HOUR, MINUTE, count, moment, ownZone, runPath, short, span, words,
} from "../base/text.js";
import { background, draw } from "../shell/page.js";
import { splitName } from "./rows.js";

// The usual period has all of last night even in the afternoon, and the coming night from noon on.
const PERIODS = [
  { label: "2 hours", backMs: 90 * MINUTE, aheadMs: 30 * MINUTE, tickMs: 15 * MINUTE, step: 1 },
  { label: "36 hours", backMs: 18 * HOUR, aheadMs: 18 * HOUR, tickMs: 3 * HOUR, step: 15 },
  { label: "7 days", backMs: 6 * DAY, aheadMs: DAY, tickMs: DAY, step: 120 },
];
const LEGEND = [
  ...OUTCOME_LEGEND, ["superseded", "Retried or rerun"], ["live", "Running"], ["due", "Due"],
];
/** How many lanes there are at first, and after each click on the button for more. */
const LANE_COUNTS = [15, 50, 200];
/** With more jobs than these, the agent needs noticeable time for a timeline. */
const FEW_JOBS = 1_000;
const FEW_JOBS_MAX_AGE_MS = 5_000;
const MANY_JOBS_MAX_AGE_MS = 45_000;
/** Bars of the same kind become one if the gap between them is a smaller share of the lane. */
const GAP_MIN = 0.002;
/** A label nearer than this share of the axis to "now" or to an end would not fit. */
const LABEL_DISTANCE_MIN = 0.045;
const LANE_HEIGHT = 24;
const TOTALS_HEIGHT = 44;
// Failures are taller than successes, so that they differ in more than colour.
const BAR_HEIGHTS = { broken: 18, absent: 14, due: 8, off: 5 };
// Failures are drawn last, so that nothing covers them.
const DRAWING_ORDER = ["due", "superseded", "fine", "live", "off", "absent", "broken"];
const BAR_HEIGHT = 10;
/** The state of the bar for callbacks in each stage, worst first. */
const STAGE_STATES = {
  failed: "failed", missed: "missed", retrying: "retrying", running: "running", waiting: "due",
  cancelled: "killed", succeeded: "succeeded",
};

/**
 * The timeline of all jobs, or of the job `name`.
 * @param {string} [name]
 * @returns {{poll: (jobs: number) => void, render: () => Element}}
 */
export function timeline(name) {
  let period = PERIODS.find(({ label }) => label === parameter("period")) ?? PERIODS[1];
  let unfolded = Math.max(0, LANE_COUNTS.indexOf(Number(parameter("lanes"))));
  const data = background(() => read(name, period, LANE_COUNTS[unfolded]));
  let maxAgeMs = 0;
  const reload = () => data.poll(maxAgeMs, `${period.label} ${unfolded}`);
  const choose = (newPeriod, newUnfolded) => () => {
    [period, unfolded] = [newPeriod, newUnfolded];
    remember({
      period: period !== PERIODS[1] && period.label,
      lanes: unfolded > 0 && LANE_COUNTS[unfolded],
    });
    reload();
    draw();
  };
  const periodButton = (one) => h("button",
    { "aria-pressed": String(one === period), onclick: choose(one, unfolded) }, one.label);
  const folding = (shown) => [
    extentOf(shown) && h("span.off", extentOf(shown)),
    shown.hasMore && unfolded + 1 < LANE_COUNTS.length
      && h("button", { key: "more", onclick: choose(period, unfolded + 1) }, "More lanes"),
    unfolded > 0 && h("button", { key: "fewer", onclick: choose(period, 0) }, "Fewer lanes"),
  ];
  return {
    poll(jobs) {
      maxAgeMs = jobs > FEW_JOBS ? MANY_JOBS_MAX_AGE_MS : FEW_JOBS_MAX_AGE_MS;
      reload();
    },
    render: () => card("Timeline",
      h("div.choices", { role: "group", "aria-label": "Period" }, PERIODS.map(periodButton)),
      data.error && banner("warning", `The timeline is not up to date. ${data.error.message}`),
      data.value ? chart(data.value, name) : !data.error && h("p.empty", "Loading…"),
      h("div.card-foot", legend(LEGEND), h("span.off", `Times in ${ownZone}`),
        data.value && !name && folding(data.value))),
  };
}

async function read(job, period, laneCount) {
  const readAt = now();
  // Whole steps, so that the bars do not creep with each response.
  const stepMs = period.step * MINUTE;
  const base = Math.floor(readAt / stepMs) * stepMs;
  const [start, end] = [base - period.backMs, base + period.aheadMs];
  const range = { from: isoTime(start), until: isoTime(end) };
  const step = `${period.step}m`;
  const receivers = job ? [] : await readReceivers({ ...range, step });
  const filter = job ? {} : { ...selectors(), ...otherJobs(receivers) };
  const selection = { ...filter, job, grouped: !job, _end: laneCount };
  const { lanes, jobs, omitted_jobs: omitted, rest_empty: isRestEmpty } =
    await get(`/timeline/lanes${query({ ...range, ...selection })}`);
  const totals = omitted > 0 && !job
    && await get(`/timeline${query({ ...range, ...filter, step, frequent: "false" })}`);
  // The page of a job also says that its runs are no longer kept.
  const isShown = (lane) =>
    lane.problem || lane.runs.length > 0 || lane.due.length > 0 || (job && lane.complete_since);
  const hasMore = omitted > 0 && !isRestEmpty;
  return {
    lanes: lanes.filter(isShown), receivers, jobs, hasMore, totals, period, start, end, readAt,
  };
}

function extentOf({ lanes, jobs, hasMore }) {
  const shown = lanes.reduce((sum, lane) => sum + (lane.jobs ?? 1), 0);
  return shown > 0 && shown < jobs && [
    `${shown.toLocaleString("en")} of ${count(jobs, "job")}, failures first`,
    hasMore ? ", then long runs" : "; the rest are empty",
  ];
}

const isoTime = (ms) => new Date(ms).toISOString().replace(/\.\d+/, "");

function chart({ lanes, receivers, totals, period, start, end, readAt }, name) {
  const called = receivers.filter(({ steps }) => steps);
  if (!lanes.length && !called.length) {
    return h("p.empty", "No runs or due times to show in this period.");
  }
  const place = (at) => Math.min(1, Math.max(0, (moment(at) - start) / (end - start)));
  const scale = { place, readAt, period, ticks: ticksOf(start, end, period.tickMs) };
  return h(`div.timeline${name ? ".single" : ""}`,
    row("axis", !name && h("span"), axis(scale)),
    totals && totalsRow(totals, scale, receivers.length > 0),
    h("div.steady", lanes.map((lane) => row(lane.job_name,
      !name && h("span.lane-name", splitName(itemLink(lane)),
        lane.jobs && h("small", ` ${count(lane.jobs, "host")}`),
        lane.disabled && h("small", "disabled")),
      track(lane, scale))),
    called.map((item) => row(`receiver ${item.receiver}`,
      h("span.lane-name", splitName(receiverLink(item.receiver)), h("small", "callbacks")),
      receiverTrack(item, scale)))));
}

// A bar has the callbacks that are due in one step, in the colour of the worst.
function receiverTrack({ receiver, steps }, scale) {
  const stagesIn = (stages) => Object.keys(STAGE_STATES).filter((stage) => stages[stage] > 0);
  const inWords = ({ at, stages }) => `${short(at)}: ${stagesIn(stages)
    .map((stage) => `${stages[stage].toLocaleString("en")} ${stage}`).join(", ")}`;
  const open = () => { location.hash = receiverLink(receiver).hash; };
  const bars = steps.map((step) => {
    const end = moment(step.at) + scale.period.step * MINUTE;
    const [worst] = stagesIn(step.stages);
    const superseded = worst === "retrying";
    const one = { state: STAGE_STATES[worst], superseded, start: step.at, end };
    return h(`rect.bar.${kindOf(one)}`, { ...boxOf(one, scale), onclick: open },
      h("title", inWords(step)));
  });
  const label = [`Callbacks to ${receiverName(receiver)}`, ...steps.slice(0, 3).map(inWords)]
    .join("; ");
  return h("svg", { height: LANE_HEIGHT, role: "img", "aria-label": label }, grid(scale), bars);
}

const row = (key, label, picture) => h("div.lane", { key }, label, picture);

// The times at which the clock of the browser shows a multiple of `tickMs`.
function ticksOf(start, end, tickMs) {
  const ticks = [];
  const quarter = 15 * MINUTE;
  for (let at = Math.ceil(start / quarter) * quarter; at < end; at += quarter) {
    if ((at - new Date(at).getTimezoneOffset() * MINUTE) % tickMs === 0) ticks.push(at);
  }
  return ticks;
}

function axis({ place, ticks, readAt, period }) {
  const style = period.tickMs < DAY ? { timeStyle: "short" } : { weekday: "short" };
  const fits = (at) =>
    [0, 1, place(readAt)].every((other) => Math.abs(place(at) - other) > LABEL_DISTANCE_MIN);
  const label = (at, text, kind) => h(`text.${kind}`, { x: percent(place(at)), y: 14 }, text);
  const isNearNow = (at) => Math.abs(place(at) - place(readAt)) < 3 * LABEL_DISTANCE_MIN;
  return h("svg", { height: 20, "aria-hidden": "true" },
    ticks.map((at, number) => fits(at) && label(at, new Date(at).toLocaleString("en-GB", style),
      number % 2 || isNearNow(at) ? "minor" : "major")),
    label(readAt, "now", "now"));
}

function grid({ place, ticks, readAt }) {
  const rule = (at, kind) =>
    h(`line.${kind}`, { x1: percent(place(at)), x2: percent(place(at)), y2: "100%" });
  return h("g", { key: "grid" }, ticks.map((at) => rule(at, "rule")), rule(readAt, "now"));
}

function track(lane, scale) {
  const runs = lane.runs.map((run) =>
    ({ ...run, end: run.end ?? run.unknown_since ?? scale.readAt }));
  const due = lane.due.map((times) => ({ ...times, state: "due" }));
  const layerOf = (one) => DRAWING_ORDER.indexOf(kindOf(one));
  const bars = coalesce([...runs, ...due], scale)
    .sort((one, other) => layerOf(one) - layerOf(other));
  const unknown = lane.complete_since && scale.place(lane.complete_since);
  return h("svg", { height: LANE_HEIGHT, role: "img", "aria-label": describe(lane.job_name, bars) },
    grid(scale),
    unknown > 0 && h("g.unknown", { key: "unknown" },
      h("title", "These runs are no longer kept."),
      h("rect", { y: 3, width: percent(unknown), height: LANE_HEIGHT - 6 }),
      unknown > 0.3 && h("text", { x: 6, y: 16 }, "not kept")),
    bars.map((one) => bar(one, lane, scale)));
}

function coalesce(bars, { place }) {
  const result = [];
  for (const next of bars) {
    const last = result.at(-1);
    const isSeries = last?.state === next.state && last.superseded === next.superseded
      && last.count > 1 && next.count > 1;
    if (isSeries && place(next.start) - place(last.end) < GAP_MIN) {
      result[result.length - 1] = { ...last, end: next.end, count: last.count + next.count };
    } else result.push(next);
  }
  return result;
}

function kindOf({ state, superseded }) {
  if (superseded || state === "retried") return "superseded";
  return state === "due" ? "due" : colourOf(state);
}

const heightOf = (bar) => BAR_HEIGHTS[kindOf(bar)] ?? BAR_HEIGHT;

function boxOf(one, { place }) {
  const [left, height] = [place(one.start), heightOf(one)];
  return {
    x: percent(left),
    y: (LANE_HEIGHT - height) / 2,
    // A rectangle without a width is not drawn. Its outline makes this one visible.
    width: percent(Math.max(0.0002, place(one.end) - left)),
    height,
  };
}

function bar(one, lane, scale) {
  const open = () => { location.hash = addressOf(one, lane); };
  const attributes = { ...boxOf(one, scale), onclick: one.state !== "due" && open };
  return h(`rect.bar.${kindOf(one)}`, attributes, h("title", titleOf(one)));
}

function addressOf({ id, count, start, end }, { job_name: job, jobs }) {
  if (count === 1 && !jobs) return runPath({ job_name: job, id });
  if (id.endsWith("-skip")) return `#/runs${query({ job, state: "missed,skipped" })}`;
  const range = { since: isoTime(moment(start)), until: isoTime(moment(end) + 1_000) };
  return `#/runs${query({ job, ...range })}`;
}

function titleOf({ state, start, end, count: number, superseded }) {
  const outcome = `${words(state)}${superseded ? " and repeated" : ""}`;
  if (number > 1) {
    const what = state === "due" ? count(number, "due time") : count(number, "run");
    const worst = state === "due" ? "" : `, worst outcome: ${outcome}`;
    return `${short(start)} to ${short(end)}: ${what}${worst}`;
  }
  const tookMs = moment(end) - moment(start);
  return `${short(start)}: ${outcome}${tookMs ? `, ${span(tookMs)}` : ""}`;
}

function describe(name, bars) {
  const sum = (list) => list.reduce((total, bar) => total + bar.count, 0);
  const due = bars.filter(({ state }) => state === "due");
  const bad = bars.filter((bar) => ["broken", "absent"].includes(kindOf(bar)));
  return [`${name}: ${count(sum(bars) - sum(due), "run")}, ${count(sum(due), "due time")}`,
    ...bad.slice(-3).map(titleOf)].join("; ");
}

// `retried` counts some of the runs of the three kinds of failures once more.
function columnOf({ at, failed = 0, timed_out: timedOut = 0, lost = 0, ...others }) {
  const counts = Object.entries(
    { ...others, failed: failed + timedOut + lost - (others.retried ?? 0) });
  const sum = counts.reduce((total, [, number]) => total + number, 0);
  return { at, counts: counts.filter(([, number]) => number > 0), sum };
}

// The jobs without a lane are in these columns. Frequent jobs would hide the others.
function totalsRow({ steps, frequent_jobs: frequent }, scale, hasCallbacks) {
  const stepMs = scale.period.step * MINUTE;
  const columns = steps.map(columnOf).filter(({ sum }) => sum > 0);
  const largest = Math.max(0, ...columns.map(({ sum }) => sum));
  const column = ({ at, counts }) => {
    const range = { since: at, until: isoTime(moment(at) + stepMs) };
    const isPast = moment(at) < scale.readAt;
    const open = () => {
      location.hash = isPast ? withFilter("runs", range) : withFilter("upcoming");
    };
    const parts = counts.map(([state, number]) => `${number.toLocaleString("en")} ${state}`);
    let y = TOTALS_HEIGHT;
    return h("g.column", { key: at, onclick: open },
      h("title", `${short(at)}: ${parts.join(", ")}`),
      counts.map(([state, number]) => {
        // One failure stays visible beside a thousand successes.
        const height = Math.max(2, ((TOTALS_HEIGHT - 8) * number) / largest);
        y -= height;
        const [x, width] = [percent(scale.place(at)), percent(0.8 / steps.length)];
        return h(`rect.${kindOf({ state })}`, { x, y, width, height });
      }));
  };
  const leftOut = [frequent && count(frequent, "frequent job"), hasCallbacks && "callbacks"];
  const without = leftOut.some(Boolean) && `without ${leftOut.filter(Boolean).join(" and ")}`;
  const peak = `The highest column has ${count(largest, "run")} in ${span(stepMs)}.`;
  return row("totals", h("span.lane-total", h("b", "Runs of all jobs"), h("small", without)),
    h("svg", { height: TOTALS_HEIGHT, role: "img", "aria-label": `Runs of all jobs. ${peak}` },
      grid(scale), columns.map(column)));
}
