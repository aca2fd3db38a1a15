// Formats times, durations and states for display.

import { now, path } from "./api.js";
import { h } from "./dom.js";

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const UNITS = [[DAY, "d"], [HOUR, "h"], [MINUTE, "min"], [SECOND, "s"], [1, "ms"]];

/** A duration with one or two units, such as "2 min 10 s". */
export function span(ms, units = 2) {
  const at = UNITS.findIndex(([unit]) => ms >= unit);
  if (at < 0) return "0 s";
  const [unit, name] = UNITS[at];
  const rest = units > 1 && unit > SECOND && ms % unit >= UNITS[at + 1][0];
  return `${Math.floor(ms / unit)} ${name}${rest ? ` ${span(ms % unit, 1)}` : ""}`;
}

/** The time of the API in milliseconds; null if it is missing, or Go's zero time. */
export const moment = (at) => (!at || /^0001/.test(at) ? null : new Date(at).getTime());

/** A relative time, such as "in 4 min". */
export function away(at) {
  const ms = moment(at) - now();
  if (Math.abs(ms) < SECOND) return "now";
  return ms > 0 ? `in ${span(ms, 1)}` : `${span(-ms, 1)} ago`;
}

const formats = new Map();

function format(at, zone, style) {
  const key = zone + JSON.stringify(style);
  if (!formats.has(key)) {
    const make = (timeZone) => new Intl.DateTimeFormat(style.locale ?? "en-GB",
      { timeZone, ...style });
    try {
      formats.set(key, make(zone || undefined));
    } catch {
      // The system of the agent may know more time zones than the browser.
      formats.set(key, make("UTC"));
    }
  }
  return formats.get(key).format(moment(at));
}

export const ownZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

export const zoneOf = (job) => job.timezone || job.zone || ownZone;

/** A time in full, with its zone. */
export const full = (at, zone = ownZone) =>
  `${format(at, zone, { dateStyle: "medium", timeStyle: "medium" })} ${zone}`;

/** A time as the API reads it in the time zone of a job, such as "2026-12-24 03:00". */
export const stamp = (at, zone) =>
  // Swedish dates have the form of ISO 8601.
  format(at, zone, { locale: "sv", dateStyle: "short", timeStyle: "short" });

/**
 * A short time: "03:00", "Tue 03:00" or "3 Mar 2027". If the clocks of the zone differ from those
 * of the browser, it names the zone.
 */
export function short(at, zone = ownZone) {
  const clock = { hour: "2-digit", minute: "2-digit" };
  const day = { dateStyle: "short" };
  const far = Math.abs(moment(at) - now());
  let style = { weekday: "short", ...clock };
  if (far > 6 * DAY) style = { dateStyle: "medium" };
  else if (format(at, zone, day) === format(now(), zone, day)) style = clock;
  const text = format(at, zone, style);
  const isOwn = format(at, zone, clock) === format(at, ownZone, clock);
  return isOwn ? text : `${text} ${zone.split("/").at(-1).replaceAll("_", " ")}`;
}

/** "in 4 min", with the exact time beside it, in the time zone of the job if there is one. */
export const time = (at, job = {}) => moment(at) !== null && h("time",
  { title: full(at, zoneOf(job)) }, away(at), " ", h("small", short(at, zoneOf(job))));

// Shape, word and colour: colour is never the only cue.
const FAMILIES = [
  { name: "fine", sign: "●", states: ["succeeded", "success", "alive"] },
  { name: "broken", sign: "✕", states: ["failed", "timed_out", "lost", "partially_failed"] },
  { name: "absent", sign: "◇", states: ["missed"] },
  { name: "live", sign: "▶", states: ["starting", "running", "terminating"] },
  { name: "due", sign: "◔", states: ["due"] },
  { name: "off", sign: "◇", states: ["skipped"] },
  { name: "off", sign: "‖", states: ["killed", "disabled", "paused", "drained", "left"] },
  { name: "off", sign: "◔", states: ["claimed", "queued", ""] },
];

/** The family of a state: its CSS class and its sign. */
export const family = (state) =>
  FAMILIES.find(({ states }) => states.includes(state)) ?? FAMILIES.at(-1);

export function mark(state, text = state.replaceAll("_", " ")) {
  const { name, sign } = family(state);
  // The selector keeps phones from showing an emoji.
  return h(`span.state.${name}`, h("i", { "aria-hidden": "true" }, `${sign}\ufe0e`), " ", text);
}

const OUTCOMES = {
  s: "succeeded", f: "failed", t: "timed_out", l: "lost", m: "missed", k: "killed",
};

/** The last outcomes of a job, a bar for each. */
export function strip(recent) {
  const words = [...recent].map((letter) => OUTCOMES[letter]);
  return h("span.strip", { role: "img", title: words.join(", ") || "none" },
    words.map((word) => h(`i.${family(word).name}`)));
}

/** Quotes a word for a shell. User input must not become a command. */
export const quote = (word) =>
  (/^[\w.:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export const jobLink = (name) => h("a.name", { href: `#${path("jobs", name)}` }, name);

export const runPath = (run) => `#${path("jobs", run.job_name, "runs", run.id)}`;

export const count = (number, noun) =>
  `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
