// The plot of the duration and the outcome of the runs in the history of a job.

import { get, path } from "./api.js";
import { card, h, percent } from "./dom.js";
import { OUTCOME_LEGEND, colourOf, legend } from "./states.js";
import { DAY, HOUR, MINUTE, SECOND, count, runPath, short, span, words } from "./text.js";

const RUNS_MAX = 100;
/** With fewer runs, the bars do not get wider. */
const SLOTS_MIN = 20;
const TOP = 8;
const BASELINE = 108;
const HEIGHT = 144;
/** A run without a duration still has a bar of this height. */
const BAR_HEIGHT_MIN = 3;
// The round durations at which the scale can have its middle line.
const HALF_SCALES_MS = [
  [1, [1, 2, 5, 10, 20, 50, 100, 200, 500]],
  [SECOND, [1, 2, 5, 10, 15, 30]],
  [MINUTE, [1, 2, 5, 10, 15, 30]],
  [HOUR, [1, 2, 3, 6, 12]],
].flatMap(([unit, factors]) => factors.map((factor) => factor * unit));
const ENDED_STATES = "succeeded,failed,timed_out,killed,lost,missed,skipped";

/**
 * Reads the runs for `historyPlot`.
 * @param {string} name of the job
 * @returns {Promise<object[]>}
 */
export const readHistory = (name) => get(`${path("jobs", name, "executions")}`
  + `?state=${ENDED_STATES}&_end=${RUNS_MAX}&fields=id,state,started_at,duration_ms`);

/**
 * A bar for each run, oldest first. Its height is the duration, and its colour the outcome.
 * @param {string} name of the job
 * @param {object[]} history newest first, not empty
 * @returns {Element}
 */
export function historyPlot(name, history) {
  const runs = [...history].reverse();
  const longestMs = Math.max(...runs.map((run) => run.duration_ms ?? 0));
  const halfMs = HALF_SCALES_MS.find((ms) => 2 * ms >= longestMs)
    ?? Math.ceil(longestMs / 2 / DAY) * DAY;
  const yOf = (ms) => BASELINE - ((BASELINE - TOP) * ms) / (2 * halfMs);
  const levels = [0, halfMs, 2 * halfMs];
  const slots = Math.max(SLOTS_MIN, runs.length);
  const lastLabelEnd = runs.length / slots;
  const summary = summarize(runs);
  return card("Duration and outcome", h("span.off", summary),
    h("div.plot",
      h("svg.scale", { height: HEIGHT, "aria-hidden": "true" },
        levels.map((ms) => h("text", { x: "100%", y: yOf(ms) + 4 }, span(ms)))),
      h("svg", { height: HEIGHT, role: "img", "aria-label": summary },
        levels.map((ms) => h("line.rule", { x2: "100%", y1: yOf(ms), y2: yOf(ms) })),
        runs.map((run, at) => bar(name, run, { left: at / slots, width: 1 / slots, yOf })),
        h("text", { y: HEIGHT - 4 }, short(runs[0].started_at)),
        lastLabelEnd >= 0.5 && h("text.last", { x: percent(lastLabelEnd), y: HEIGHT - 4 },
          short(runs.at(-1).started_at)))),
    h("div.card-foot", legend(OUTCOME_LEGEND)));
}

function bar(name, run, { left, width, yOf }) {
  const colour = colourOf(run.state);
  const height = Math.max(BAR_HEIGHT_MIN, BASELINE - yOf(run.duration_ms ?? 0));
  const took = run.duration_ms === null ? "" : `, ${span(run.duration_ms)}`;
  const open = () => { location.hash = runPath({ job_name: name, id: run.id }); };
  const sign = { broken: "×", absent: "!" }[colour];
  return h(`g.column.${colour}`, { key: run.id, onclick: open },
    h("title", `${short(run.started_at)}: ${words(run.state)}${took}`),
    h("rect",
      { x: percent(left + width / 8), y: BASELINE - height, width: percent(width * 0.75), height }),
    // A failure is often short, and must not be overlooked for that.
    sign && h("text.sign", { x: percent(left + width / 2), y: BASELINE + 16 }, sign));
}

function summarize(runs) {
  const durations = runs.filter((run) => run.state === "succeeded")
    .map((run) => run.duration_ms ?? 0).sort((one, other) => one - other);
  const median = durations.length ? `, median ${span(durations[durations.length >> 1])}` : "";
  return `${durations.length} of ${count(runs.length, "run")} succeeded${median}`;
}
