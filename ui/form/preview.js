// What the form for a job shows beside its fields: what saving would do, and what is in its way.

import { now } from "../base/api.js";
import { differences } from "../base/changes.js";
import { h } from "../base/dom.js";
import { away, count, ownZone } from "../base/text.js";
import { inWords, labelOf } from "./errors.js";
import { fieldAt, isSame } from "./fields.js";

const DAY = { weekday: "short", day: "numeric", month: "short", year: "numeric" };
const CLOCK = { hour: "2-digit", minute: "2-digit", second: "2-digit" };

// Making a format is slow, and the form is drawn after each key.
const formats = new Map();

function format(at, timeZone, style) {
  const key = timeZone + Object.keys(style);
  if (!formats.has(key)) formats.set(key, new Intl.DateTimeFormat("en-GB", { timeZone, ...style }));
  return formats.get(key).format(new Date(at)).replace(",", "").replace(/(:\d\d):00$/, "$1");
}

function inZone(at, zone) {
  try {
    return `${format(at, zone, { ...DAY, ...CLOCK })} ${zone}`;
  } catch {
    // The agent may know more time zones than the browser.
    return inZone(at, "UTC");
  }
}

/** A list of due times. Each has the offset of its zone, so the agent's rules for it count. */
function dueTimes(times, zone) {
  const onClock = (at) => Date.parse(`${at.slice(0, 19)}Z`);
  const isElsewhere = times.some((at) =>
    format(at, ownZone, { ...DAY, ...CLOCK }) !== format(onClock(at), "UTC", { ...DAY, ...CLOCK }));
  const row = (at) => h("li",
    h("span", format(onClock(at), "UTC", DAY)),
    h("b", format(onClock(at), "UTC", CLOCK)),
    h("small", isElsewhere
      ? `${format(at, ownZone, { weekday: "short", ...CLOCK })} here`
      : away(at)));
  return [
    h("p.edit-quiet", "The schedule is in the time zone ", h("b", zone), "."),
    h("ol.edit-times", times.map(row)),
  ];
}

function nextRuns({ schedule, job }, definition, zone) {
  if (definition.parent_job) {
    const result = { failure: "failure", always: "success or failure" }[definition.parent_on];
    return h("p", `After each ${result ?? "success"} of `, h("b", definition.parent_job),
      ". The schedule is not used.");
  }
  if (!schedule) return h("p.edit-quiet", "Enter a valid schedule to see when the job runs.");
  // The agent was asked about the schedule alone.
  const times = schedule.times.filter((at) => !(Date.parse(at) < Date.parse(definition.starts_at))
    && !(Date.parse(at) > Date.parse(definition.expires_at)));
  if (times.length > 0) {
    const others = times[0] === schedule.times[0] ? schedule.same_second : 0;
    return [
      dueTimes(times, zone),
      others > 0 && h("p.edit-quiet", `In the same second: ${count(others, "other job")}.`),
    ];
  }
  if (job?.next) return h("p", `The first run of the schedule is on ${inZone(job.next, zone)}.`);
  return h("p", schedule.times.length > 0
    ? "None of the next times of the schedule is between the dates of the job."
    : "The schedule has no due times. The job runs when it is started.");
}

function move(before, after, zone) {
  // The stored time is that of when the form was opened, and may have passed.
  const isMoved = after && Date.parse(before) > now() && after !== before;
  return isMoved
    && h("p", `The next run moves from ${inZone(before, zone)} to ${inZone(after, zone)}.`);
}

function setWarning(set, isStored) {
  return isStored
    ? `The job is in the set ${set}. Applying that set again undoes changes that are made here.`
    : `The job will be in the set ${set}. Applying that set with --prune deletes it, unless you `
      + "remove the label set under Description.";
}

/**
 * The next runs of a job as it is in the form, and the warnings about it.
 * @param {{schedule?: object, job?: object}} checked The responses of the agent to the explanation
 *   of the schedule, and to a dry run.
 * @param {object} definition
 * @param {string} zone
 * @param {?object} stored The job that is edited; null for a new one.
 * @returns {Element}
 */
export function preview(checked, definition, zone, stored) {
  const ofJob = checked.job?.warnings ?? [];
  const ofSchedule = (checked.schedule?.warnings ?? [])
    .filter((warning) => !ofJob.includes(`schedule: ${warning}`));
  const set = definition.metadata?.set;
  const warnings = [...ofSchedule, ...ofJob].map(inWords);
  if (set) warnings.push(setWarning(set, Boolean(stored)));
  return h("section.edit-preview", { key: "preview", "aria-labelledby": "edit-preview" },
    h("h2", { id: "edit-preview" }, "Next runs"),
    definition.disabled && h("p", "The job is disabled. These runs need it to be enabled."),
    nextRuns(checked, definition, zone),
    move(stored?.next, checked.job?.next, zone),
    h("div", { role: "status" }, warnings.map((warning) => h("p.edit-warning", warning))));
}

/**
 * Compares the changes of two users who have edited the same version of a job.
 * @param {import("./merge.js").Part[]} parts
 * @param {(keepsMine: (path: string) => boolean) => void} merge
 * @returns {Element}
 */
export function conflict(parts, merge) {
  const onsubmit = (event) => {
    event.preventDefault();
    const choices = new FormData(event.target);
    merge((path) => choices.get(`keep ${path}`) === "mine");
  };
  const rows = parts.toSorted((one, other) => other.isConflict - one.isConflict);
  return h("form.edit-conflict", { key: "conflict", onsubmit },
    h("h2", { id: "edit-conflict", tabindex: -1 }, "This job was changed concurrently"),
    h("p", "Nothing is saved yet. ", rows[0]?.isConflict && "Choose a side in each conflict. ",
      "Merge the two changes, check the form, and save again."),
    h("table",
      h("thead", h("tr", ["Field", "Yours", "Stored now"].map((head) => h("th", head)))),
      h("tbody", rows.map((part) => h("tr", { key: part.path },
        h("th", { scope: "row" }, labelOf(part.path), " ", part.isConflict && h("b", "conflict")),
        sideOf(part, "mine", "Keep yours"), sideOf(part, "theirs", "Keep stored"))))),
    h("button", "Merge"));
}

function sideOf(part, side, label) {
  const choice = { type: "radio", name: `keep ${part.path}`, value: side, required: true };
  return h("td", part.isConflict && h("label.edit-inline", h("input", choice), label),
    changeOf(part, part[side]));
}

function changeOf({ path, base }, value) {
  if (isSame(base, value)) return h("span.edit-quiet", "unchanged");
  if ((value ?? "") === "") return h("span.edit-quiet", "removed");
  const text = [value].flat().map((one) => (typeof one === "string" ? one : JSON.stringify(one)));
  const shown = typeof base === "string" && base.includes("\n")
    ? differences([{ key: "Lines", old: base, new: value }])
    : h("div.edit-code", text.join("\n"));
  return fieldAt(path)?.control.isSecret ? h("details", h("summary", "Show"), shown) : shown;
}
