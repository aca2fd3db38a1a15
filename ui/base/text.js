// Formats times, durations, numbers and links for display.

import { capitalized, now, path } from "./api.js";
import { h } from "./dom.js";

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
const WEEKDAY_WITHIN_MS = 6 * DAY;
const UNITS = [[DAY, "d"], [HOUR, "h"], [MINUTE, "min"], [SECOND, "s"], [1, "ms"]];
/** Such as "at 2030-01-08 09:10 Europe/Berlin", or else a quotation, which must stay as it is. */
const ZONED_TIME =
  /"(?:\\.|[^"])*"|(?<= )(\d{4}-\d\d-\d\d [\d:]{5,8})([+-]\d\d:\d\d)? (UTC|\w+\/[\w/+-]+)/g;
const SIZES = [[2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"]];

/**
 * A duration with one or two units, such as "2 min 10 s".
 * @param {number} ms
 * @param {number} [units]
 * @returns {string}
 */
export function span(ms, units = 2) {
  const at = UNITS.findIndex(([unit]) => ms >= unit);
  if (at < 0) return "0 s";
  const [unit, name] = UNITS[at];
  const rest = units > 1 && unit > SECOND && ms % unit >= UNITS[at + 1][0];
  return `${Math.floor(ms / unit)} ${name}${rest ? ` ${span(ms % unit, 1)}` : ""}`;
}

/**
 * The time of the API in milliseconds; null if it is missing, or Go's zero time.
 * @param {string | number | null} [at]
 * @returns {number | null}
 */
export const moment = (at) => (!at || /^0001/.test(at) ? null : new Date(at).getTime());

/**
 * A relative time, such as "in 4 min", rounded to its unit.
 * @param {string | number} at
 * @returns {string}
 */
export function away(at) {
  const ms = moment(at) - now();
  if (Math.abs(ms) < SECOND) return "now";
  const [unit] = UNITS.find(([length]) => Math.abs(ms) >= length);
  const rounded = span(Math.round(Math.abs(ms) / unit) * unit, 1);
  return ms > 0 ? `in ${rounded}` : `${rounded} ago`;
}

// The system of the agent may know more time zones than the browser.
function isKnownZone(timeZone) {
  try {
    return Boolean(new Intl.DateTimeFormat("en", { timeZone }));
  } catch {
    return false;
  }
}

/** `zone`, or UTC if the browser does not know it. */
export const knownZone = (zone) => (isKnownZone(zone) ? zone : "UTC");

const formats = new Map();

function format(at, zone, style) {
  const key = zone + JSON.stringify(style);
  if (!formats.has(key)) {
    const timeZone = knownZone(zone || undefined);
    formats.set(key, new Intl.DateTimeFormat(style.locale ?? "en-GB", { timeZone, ...style }));
  }
  return formats.get(key).format(moment(at));
}

const offsetAt = (at, zone) =>
  format(at, zone, { timeZoneName: "longOffset" }).split("GMT")[1] || "+00:00";

// At the end of summer time, the clocks show each time of an hour twice.
function offsetIfRepeated(at, zone) {
  const clock = (shift) => format(moment(at) + shift, zone, { timeStyle: "short" });
  return [-HOUR, HOUR].some((shift) => clock(shift) === clock(0)) ? ` ${offsetAt(at, zone)}` : "";
}

/** The time zone of the browser. */
export const ownZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * The time zone of the schedule of a job.
 * @param {{timezone?: string, zone?: string}} job
 * @returns {string}
 */
export const zoneOf = (job) => job.timezone || job.zone || ownZone;

/**
 * A time in full, with its zone.
 * @param {string | number} at
 * @param {string} [zone]
 * @returns {string}
 */
export const full = (at, zone = ownZone) =>
  `${format(at, zone, { dateStyle: "medium", timeStyle: "medium" })}${offsetIfRepeated(at, zone)}`
  + ` ${zone}`;

/**
 * A time of day with its seconds, after its date unless that is today.
 * @param {string | number} at
 * @returns {Element}
 */
export function exactTime(at) {
  const [day, today] = [at, now()].map((one) => format(one, ownZone, { dateStyle: "medium" }));
  return h("time", { title: full(at) },
    day !== today && `${day}, `, format(at, ownZone, { timeStyle: "medium" }),
    offsetIfRepeated(at, ownZone));
}

/**
 * A time as the API reads it in the time zone of a job, such as "2026-12-24 03:00".
 * @param {string | number} at
 * @param {string} [zone]
 * @returns {string}
 */
export const stamp = (at, zone) =>
  // Swedish dates have the form of ISO 8601.
  format(at, zone, { locale: "sv", dateStyle: "short", timeStyle: "short" });

/**
 * A short time: "03:00", "Tue 03:00" or "3 Mar 2027, 03:00". If the clocks of the zone differ from
 * those of the browser, it names the zone. A time that they show twice has its offset.
 * @param {string | number} at
 * @param {string} [zone]
 * @returns {string}
 */
export function short(at, zone = ownZone) {
  const clock = { hour: "2-digit", minute: "2-digit" };
  const day = { dateStyle: "short" };
  const far = Math.abs(moment(at) - now());
  let style = { weekday: "short", ...clock };
  if (far > WEEKDAY_WITHIN_MS) style = { dateStyle: "medium", timeStyle: "short" };
  else if (format(at, zone, day) === format(now(), zone, day)) style = clock;
  const text = format(at, zone, style) + offsetIfRepeated(at, zone);
  const isOwn = format(at, zone, clock) === format(at, ownZone, clock);
  return isOwn ? text : `${text} ${cityOf(zone)}`;
}

/**
 * @param {string} zone such as "America/New_York"
 * @returns {string}
 */
export const cityOf = (zone) => words(zone.split("/").at(-1));

/**
 * A clause of the API, with the times that it has in UTC or in a named zone as short times.
 * @param {string} clause
 * @returns {string}
 */
export const withLocalTime = (clause) => clause
  .replace(/(?<=retried at |starts it at |\(until )\d{4}-\d\d-\d\dT[\d:.]+Z/, (at) => short(at))
  .replace(ZONED_TIME, (text, clock, offset, zone) => {
    if (!clock || !isKnownZone(zone)) return text;
    const inUtc = Date.parse(`${clock}Z`);
    const offsets = offset ? [offset] : [-DAY, DAY].map((ms) => offsetAt(inUtc + ms, zone));
    const at = offsets.map((one) => Date.parse(clock + one))
      .find((one) => clock.startsWith(stamp(one, zone)));
    return at ? short(at) : text;
  });

/**
 * "in 4 min", with the exact time beside it, in the time zone of the job if there is one.
 * @param {string | number} at
 * @param {object} [job]
 * @returns {Element | false}
 */
export const time = (at, job = {}) => moment(at) !== null && h("time",
  { title: full(at, zoneOf(job)) }, away(at), " ", h("small", short(at, zoneOf(job))));

/**
 * A time for a narrow column: "03:00", "Tue 03:00" or "9 d ago".
 * @param {string} [at]
 * @returns {Element | false}
 */
export const brief = (at) => moment(at) !== null && h("time", { title: `${full(at)}, ${away(at)}` },
  Math.abs(moment(at) - now()) > WEEKDAY_WITHIN_MS ? away(at) : short(at));

/**
 * A text of the API, with the commands that it suggests set as code.
 * @param {string} text
 * @returns {import("./dom.js").Child[]}
 */
export const withCommands = (text) => text.split(/(?<=: )(bellwether .+?)(?=[.,;](?: |$)|$)/)
  .map((part, at) => (at % 2 ? h("code", part) : part));

/**
 * Quotes a word for a shell. User input must not become a command.
 * @param {string} word
 * @returns {string}
 */
export const quote = (word) =>
  (/^[\w.:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * The options of a command for these values. Empty ones are left out.
 * @param {object} values
 * @returns {string}
 */
export const options = (values) => Object.entries(values)
  .map(([name, value]) => (value ? ` --${name} ${quote(value)}` : "")).join("");

/**
 * "a, b and c", or "a, b and 7 more".
 * @param {string[]} names
 * @param {number} max
 * @returns {string}
 */
export function listed(names, max) {
  const more = names.length - max;
  const shown = more > 0 ? [...names.slice(0, max), `${more} more`] : names;
  if (shown.length < 2) return shown.join("");
  return `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

/**
 * A user's text in which each web address is a link. A link shows exactly where it leads.
 * @param {string} text
 * @returns {import("./dom.js").Child[]}
 */
export const withLinks = (text) =>
  text.split(/(\bhttps?:\/\/[\w\-.~:/?#[\]@!$&()*+,;=%]*[\w/=#-])/).map((part, at) =>
    (at % 2 ? h("a", { href: part, target: "_blank", rel: "noopener noreferrer" }, part) : part));

/**
 * A link to the view of a job.
 * @param {string} name
 * @returns {Element}
 */
export const jobLink = (name) => h("a.name", { href: `#${path("jobs", name)}` }, name);

/**
 * A link to the view of a node.
 * @param {string} name
 * @returns {Element}
 */
export const nodeLink = (name) => h("a.name", { href: `#${path("nodes", name)}` }, name);

/**
 * A pause or a drain with its end, such as "db1 is drained until 15:00".
 * @param {{reason: string, until?: string}} stop
 * @returns {string}
 */
export const stopText = ({ reason, until }) => (until ? `${reason} until ${short(until)}` : reason);

/**
 * Whether a pause or a drain lasts beyond a due time.
 * @param {{until?: string}} stop
 * @param {string | number} at
 * @returns {boolean}
 */
export const stopsAt = ({ until }, at) => !until || moment(at) < moment(until);

/**
 * The address of the view of a run.
 * @param {{job_name: string, id: string}} run
 * @returns {string}
 */
export const runPath = (run) => `#${path("jobs", run.job_name, "runs", run.id)}`;

/**
 * A number with its noun, such as "1,200 jobs".
 * @param {number} number
 * @param {string} noun
 * @returns {string}
 */
export const count = (number, noun) =>
  `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

/**
 * A number of bytes, such as "12 MiB".
 * @param {number} bytes
 * @returns {string}
 */
export function size(bytes) {
  const [unit, name] = SIZES.find(([unit]) => bytes >= unit) ?? [];
  return unit ? `${Number((bytes / unit).toFixed(1))} ${name}` : count(bytes, "byte");
}

/**
 * A clause of the API as a sentence.
 * @param {string} clause
 * @returns {string}
 */
export const sentence = (clause) =>
  clause && capitalized(clause) + (/[.!?]$/.test(clause) ? "" : ".");

/**
 * A word of the API as a label: "timed_out" becomes "timed out".
 * @param {string} word
 * @returns {string}
 */
export const words = (word) => word.replaceAll("_", " ");

/**
 * The values of parameters, such as `with DAY="1 May"`; empty if there are none.
 * @param {Object<string, string>} [params]
 * @returns {string}
 */
export function withValues(params = {}) {
  const pairs = Object.entries(params).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return pairs.length ? `with ${pairs.join(" ")}` : "";
}

/**
 * The words before the name of a job's parent, such as "always after ".
 * @param {{parent_on?: string}} job
 * @returns {string}
 */
export const afterOf = ({ parent_on: on }) =>
  ({ failure: "after a failure of ", always: "always after " })[on] ?? "after ";
