// The plot of the duration and the outcome of the due times in the history of a job.

import { getOptional, path } from "../base/api.js";
import { card, h, percent } from "../base/dom.js";
import { OUTCOME_LEGEND, colourOf, legend, outcomeOf } from "../base/states.js";
import { DAY, HOUR, MINUTE, SECOND, count, runPath, short, span } from "../base/text.js";
import { background } from "../shell/page.js";

/** The page of a job waits only for so many due times. The older ones follow. */
const NEWEST_COUNT = 100;
const PAGE_SIZE = 1_000;
const OLDER_MAX_AGE_MS = 60_000;
/** With more due times, neighbours share a bar. A phone has two pixels for each. */
const BARS_MAX = 120;
/** The colours of the outcomes, worst last. */
const COLOURS = ["fine", "off", "absent", "broken"];
const FIELDS = "scheduled_for,outcome,count,attempt,reruns,duration_ms,execution_id";
/** With fewer due times, the bars do not get wider. */
const SLOTS_MIN = 20;
const TOP = 8;
const BASELINE = 108;
const HEIGHT = 144;
/** A due time without a duration still has a bar of this height. */
const BAR_HEIGHT_MIN = 3;
const PALE = 0.3;
// The round durations at which the scale can have its middle line.
const HALF_SCALES_MS = [
  [1, [1, 2, 5, 10, 20, 50, 100, 200, 500]],
  [SECOND, [1, 2, 5, 10, 15, 30]],
  [MINUTE, [1, 2, 5, 10, 15, 30]],
  [HOUR, [1, 2, 3, 6, 12]],
].flatMap(([unit, factors]) => factors.map((factor) => factor * unit));

const whole = background(readWhole);

/**
 * Reads the newest due times that have ended, each with the duration of the run that shows its
 * outcome. The list says whether it `hasOlder` ones.
 * @param {string} name of the job
 * @returns {Promise<object[]>}
 */
export async function readHistory(name) {
  const page = await readPage(name, 0, NEWEST_COUNT) ?? [];
  // Only the last page has a total.
  return Object.assign(ended(page), { hasOlder: page.length > 0 && !page.total });
}

const readPage = (name, start, size) => getOptional(
  `${path("jobs", name, "outcomes")}?_start=${start}&_end=${start + size}&fields=${FIELDS}`);

const ended = (dueTimes) => dueTimes.filter((due) => due.outcome !== "open")
  .map((due) => ({ ...due, ms: due.duration_ms ?? 0 }));

// One page after the other, so that a new run repeats a due time instead of hiding one. After a
// failure, the plot has fewer due times, and its summary says how many.
async function readWhole(name) {
  const dueTimes = [];
  let page;
  do {
    page = await readPage(name, dueTimes.length, PAGE_SIZE).catch(() => null) ?? [];
    dueTimes.push(...page);
  } while (page.length > 0 && !page.total);
  return { name, dueTimes: ended(dueTimes) };
}

function withOlder(name, newest) {
  if (!newest.hasOlder) return newest;
  whole.poll(OLDER_MAX_AGE_MS, name);
  if (whole.value?.name !== name) return newest;
  const older = whole.value.dueTimes
    .filter((due) => due.scheduled_for <= newest.at(-1).scheduled_for);
  const seen = new Set();
  return [...newest, ...older].filter((due) => !seen.has(keyOf(due)) && seen.add(keyOf(due)));
}

const keyOf = (due) => `${due.execution_id} ${due.scheduled_for}`;

/**
 * Bars for all due times that the job keeps, oldest first. The height of a bar is the duration, and
 * its colour the outcome.
 * @param {string} name of the job
 * @param {object[]} history from `readHistory`, not empty
 * @returns {Element}
 */
export function historyPlot(name, history) {
  const dueTimes = [...withOlder(name, history)].reverse();
  const perBar = Math.ceil(dueTimes.length / BARS_MAX);
  const bars = divide(dueTimes, Math.ceil(dueTimes.length / perBar)).map(barOf);
  const longestMs = Math.max(...bars.map((one) => one.longest.ms));
  // One run that has hung must not flatten the trend of the medians. Its bar is cut off.
  const topMs = Math.min(longestMs, 2 * Math.max(...bars.map((one) => one.medianMs)));
  const halfMs = HALF_SCALES_MS.find((ms) => 2 * ms >= topMs) ?? Math.ceil(topMs / 2 / DAY) * DAY;
  const yOf = (ms) => BASELINE - (BASELINE - TOP) * Math.min(1, ms / (2 * halfMs));
  const levels = [0, halfMs, 2 * halfMs];
  const slots = Math.max(SLOTS_MIN, bars.length);
  const lastLabelEnd = bars.length / slots;
  const summary = summarize(dueTimes) + (perBar > 1 ? `, longest ${span(longestMs)}` : "");
  // Failures are drawn last, so that no sign covers theirs.
  const columns = bars.map((one, at) => ({ ...one, left: at / slots, width: 1 / slots }))
    .sort((one, other) => severityOf(one.shown) - severityOf(other.shown));
  const hint = perBar > 1
    ? `A bar has the worst outcome and the median of up to ${perBar} due times; pale: the longest`
    : dueTimes.some(isRetried) && "A number is the attempt that succeeded";
  return card("Duration and outcome", h("span.off", summary),
    h("div.plot",
      h("svg.scale", { height: HEIGHT, "aria-hidden": "true" },
        levels.map((ms) => h("text", { x: "100%", y: yOf(ms) + 4 }, span(ms)))),
      h("svg", { height: HEIGHT, role: "img", "aria-label": summary },
        levels.map((ms) => h("line.rule", { x2: "100%", y1: yOf(ms), y2: yOf(ms) })),
        columns.map((one) => column(name, one, yOf, perBar > 1)),
        h("text", { y: HEIGHT - 4 }, short(dueTimes[0].scheduled_for)),
        lastLabelEnd >= 0.5 && h("text.last", { x: percent(lastLabelEnd), y: HEIGHT - 4 },
          short(dueTimes.at(-1).scheduled_for)))),
    h("div.card-foot", legend(OUTCOME_LEGEND), hint && h("span.off", hint)));
}

const isRetried = ({ outcome, attempt }) => outcome === "succeeded" && attempt > 1;
const severityOf = (due) => COLOURS.indexOf(colourOf(due.outcome));
const totalOf = (dueTimes) => dueTimes.reduce((sum, due) => sum + due.count, 0);
const successesOf = (dueTimes) => dueTimes.filter((due) => due.outcome === "succeeded");
const medianOf = (dueTimes) =>
  dueTimes.map((due) => due.ms).sort((one, other) => one - other)[dueTimes.length >> 1];

function divide(list, parts) {
  const startOf = (part) => Math.floor((part * list.length) / parts);
  return Array.from({ length: parts }, (_, part) => list.slice(startOf(part), startOf(part + 1)));
}

// `shown` is the due time that gives the bar its colour, and that a click opens.
function barOf(dueTimes) {
  const successes = successesOf(dueTimes);
  const longest = dueTimes.reduce((one, other) => (other.ms > one.ms ? other : one));
  const shown = dueTimes
    .reduce((one, other) => (severityOf(other) > severityOf(one) ? other : one), longest);
  return { dueTimes, shown, longest, medianMs: medianOf(successes.length ? successes : dueTimes) };
}

function column(name, bar, yOf, isShared) {
  const { shown, left, width } = bar;
  const colour = colourOf(shown.outcome);
  const rectangle = (ms, opacity) => {
    const height = Math.max(BAR_HEIGHT_MIN, BASELINE - yOf(ms));
    const box = { x: percent(left + width / 8), width: percent(width * 0.75), height };
    return h("rect", { ...box, y: BASELINE - height, opacity });
  };
  const open = () => { location.hash = runPath({ job_name: name, id: shown.execution_id }); };
  const sign = isRetried(shown) && !isShared
    ? String(shown.attempt) : { broken: "×", absent: "!" }[colour];
  return h(`g.column.${colour}`, { key: keyOf(shown), onclick: open },
    h("title", titleOf(bar)),
    isShared && rectangle(bar.longest.ms, PALE),
    rectangle(bar.medianMs),
    // A failure is often short, and must not be overlooked for that.
    sign && h("text.sign", { x: percent(left + width / 2), y: BASELINE + 16 }, sign));
}

function titleOf({ dueTimes, shown, longest }) {
  const extent = shown.count > 1 ? count(shown.count, "due time") : shown.ms && span(shown.ms);
  const own = `${short(shown.scheduled_for)}: ${outcomeOf(shown)}${extent ? `, ${extent}` : ""}`;
  if (dueTimes.length === 1) return own;
  const range = `${short(dueTimes[0].scheduled_for)} to ${short(dueTimes.at(-1).scheduled_for)}`;
  return `${range}: ${summarize(dueTimes)}, longest ${span(longest.ms)}\n${own}`;
}

function summarize(dueTimes) {
  const retried = dueTimes.filter(isRetried).length;
  const successes = successesOf(dueTimes);
  return [
    `${successes.length.toLocaleString("en")} of ${count(totalOf(dueTimes), "due time")} succeeded`,
    retried && `${retried} after a retry`,
    successes.length && `median ${span(medianOf(successes))}`,
  ].filter(Boolean).join(", ");
}
