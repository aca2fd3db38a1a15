// The plot of the duration and the outcome of the due times in the history of a job.

import { getOptional, path } from "../base/api.js";
import { card, h, percent } from "../base/dom.js";
import { OUTCOME_LEGEND, colourOf, legend, outcomeOf } from "../base/states.js";
import { DAY, HOUR, MINUTE, SECOND, count, runPath, short, span } from "../base/text.js";

const DUE_TIMES_MAX = 100;
const FIELDS = "scheduled_for,outcome,count,attempt,reruns,duration_ms,execution_id";
/** With fewer due times, the bars do not get wider. */
const SLOTS_MIN = 20;
const TOP = 8;
const BASELINE = 108;
const HEIGHT = 144;
/** A due time without a duration still has a bar of this height. */
const BAR_HEIGHT_MIN = 3;
// The round durations at which the scale can have its middle line.
const HALF_SCALES_MS = [
  [1, [1, 2, 5, 10, 20, 50, 100, 200, 500]],
  [SECOND, [1, 2, 5, 10, 15, 30]],
  [MINUTE, [1, 2, 5, 10, 15, 30]],
  [HOUR, [1, 2, 3, 6, 12]],
].flatMap(([unit, factors]) => factors.map((factor) => factor * unit));

/**
 * Reads the due times that have ended, each with the duration of the run that shows its outcome.
 * @param {string} name of the job
 * @returns {Promise<object[]>}
 */
export async function readHistory(name) {
  const list = `${path("jobs", name, "outcomes")}?_end=${DUE_TIMES_MAX}&fields=${FIELDS}`;
  return (await getOptional(list) ?? []).filter((due) => due.outcome !== "open")
    .map((due) => ({ ...due, ms: due.duration_ms ?? 0 }));
}

/**
 * A bar for each due time, oldest first. Its height is the duration, and its colour the outcome.
 * @param {string} name of the job
 * @param {object[]} history newest first, not empty
 * @returns {Element}
 */
export function historyPlot(name, history) {
  const dueTimes = [...history].reverse();
  const longestMs = Math.max(...dueTimes.map((due) => due.ms));
  const halfMs = HALF_SCALES_MS.find((ms) => 2 * ms >= longestMs)
    ?? Math.ceil(longestMs / 2 / DAY) * DAY;
  const yOf = (ms) => BASELINE - ((BASELINE - TOP) * ms) / (2 * halfMs);
  const levels = [0, halfMs, 2 * halfMs];
  const slots = Math.max(SLOTS_MIN, dueTimes.length);
  const lastLabelEnd = dueTimes.length / slots;
  const summary = summarize(dueTimes);
  return card("Duration and outcome", h("span.off", summary),
    h("div.plot",
      h("svg.scale", { height: HEIGHT, "aria-hidden": "true" },
        levels.map((ms) => h("text", { x: "100%", y: yOf(ms) + 4 }, span(ms)))),
      h("svg", { height: HEIGHT, role: "img", "aria-label": summary },
        levels.map((ms) => h("line.rule", { x2: "100%", y1: yOf(ms), y2: yOf(ms) })),
        dueTimes.map((due, at) => bar(name, due, { left: at / slots, width: 1 / slots, yOf })),
        h("text", { y: HEIGHT - 4 }, short(dueTimes[0].scheduled_for)),
        lastLabelEnd >= 0.5 && h("text.last", { x: percent(lastLabelEnd), y: HEIGHT - 4 },
          short(dueTimes.at(-1).scheduled_for)))),
    h("div.card-foot", legend(OUTCOME_LEGEND),
      dueTimes.some(isRetried) && h("span.off", "A number is the attempt that succeeded")));
}

const isRetried = ({ outcome, attempt }) => outcome === "succeeded" && attempt > 1;

function bar(name, due, { left, width, yOf }) {
  const colour = colourOf(due.outcome);
  const height = Math.max(BAR_HEIGHT_MIN, BASELINE - yOf(due.ms));
  const extent = due.count > 1 ? count(due.count, "due time") : due.ms && span(due.ms);
  const open = () => { location.hash = runPath({ job_name: name, id: due.execution_id }); };
  const sign = isRetried(due) ? String(due.attempt) : { broken: "×", absent: "!" }[colour];
  return h(`g.column.${colour}`, { key: due.execution_id, onclick: open },
    h("title", `${short(due.scheduled_for)}: ${outcomeOf(due)}`, extent && `, ${extent}`),
    h("rect",
      { x: percent(left + width / 8), y: BASELINE - height, width: percent(width * 0.75), height }),
    // A failure is often short, and must not be overlooked for that.
    sign && h("text.sign", { x: percent(left + width / 2), y: BASELINE + 16 }, sign));
}

function summarize(dueTimes) {
  const total = dueTimes.reduce((sum, due) => sum + due.count, 0);
  const retried = dueTimes.filter(isRetried).length;
  const durations = dueTimes.filter((due) => due.outcome === "succeeded")
    .map((due) => due.ms).sort((one, other) => one - other);
  return [
    `${durations.length} of ${count(total, "due time")} succeeded`,
    retried && `${retried} after a retry`,
    durations.length && `median ${span(durations[durations.length >> 1])}`,
  ].filter(Boolean).join(", ");
}
