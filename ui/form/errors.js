// Finds all that the agent has against a job, and says it in the words of the form.

import { count, sentence } from "../base/text.js";
import { FIELDS, fieldAt, withValue } from "./fields.js";

/**
 * @typedef {object} FormError
 * @property {string} message
 * @property {import("./fields.js").Field} [field]
 * @property {string} [wrongPath] The part of the field, such as "env.PATH".
 * @property {number} [column] In bytes, from 1.
 * @property {boolean} [isTransient] Whether the agent could not look at the job.
 */

// Valid values for the keys that a job cannot just leave out.
const STAND_INS = {
  schedule: "@manually",
  command: "true",
  unit: "a.service",
  "executor_config.url": "https://example.invalid/",
};
// The keys that may be valid only together with another.
const DEPENDENTS = {
  parent_job: ["schedule", "run_on", "parent_on"], run_on: ["rolling"],
  run_as_user: ["run_as_uid"], success_codes: ["skip_codes"],
};

/**
 * The first error of each field. The agent names one at a time, so it is asked again with a valid
 * value in that place.
 * @param {FormError} first The error in `definition`.
 * @param {object} definition
 * @param {(definition: object) => Promise<?FormError>} dryRun
 * @returns {Promise<FormError[]>}
 */
export async function allErrors(first, definition, dryRun) {
  const errors = [];
  let rest = definition;
  let error = first;
  while (error?.field && !errors.some(({ field }) => field === error.field)) {
    errors.push(error);
    for (const path of [error.field.path, ...DEPENDENTS[error.field.path] ?? []]) {
      rest = withValue(rest, path, path === "name" ? freeName(rest.name) : STAND_INS[path] ?? null);
    }
    error = await dryRun(rest);
  }
  return errors.length > 0 ? errors : [first];
}

// It begins like the wrong one, to stay in the scope of the caller.
const freeName = (name) => (name ?? "").replace(/^\W+|[^\w.-]/g, "").slice(0, 100) + Date.now();

/**
 * An error of the API, with the field that it is about. One in a job file names its line.
 * @type {(failure: object) => FormError}
 */
export function located({ message, detail, field: key, parameter, line, column, status }) {
  const wrongPath = key ?? parameter;
  // Of the two fields for this key, the checkbox cannot be wrong.
  const field = wrongPath === "shell"
    ? FIELDS.find(({ name }) => name === "shell_path")
    : wrongPath && fieldAt(wrongPath);
  if (!field || line) return { message, isTransient: status === 0 || status >= 500 };
  const clause = reworded(detail ?? message.replace(/^\w+: /, ""));
  const text = field.path === wrongPath ? clause : `${labelOf(wrongPath)}: ${clause}`;
  return { field, wrongPath, message: sentence(field.control.reword?.(text) ?? text), column };
}

/**
 * What the form calls the value at a path, such as "Variables (PATH)".
 * @type {(path: string) => string}
 */
export function labelOf(path) {
  const field = fieldAt(path);
  if (!field) return path;
  // The label of this checkbox is a sentence.
  const label = field.path === "shell" ? "Shell" : field.label;
  const part = path.slice(field.path.length)
    .replace(/^\[(\d+)\]\.?|^\./, (_, at) => (at ? `no. ${Number(at) + 1} ` : "")).trim();
  return part ? `${label} (${part})` : label;
}

/**
 * A warning of the agent, with labels in place of keys.
 * @type {(message: string) => string}
 */
export function inWords(message) {
  const [, path, rest] = message.match(/^([\w.[\]]+): ([^]*)/) ?? [];
  return sentence(path ? `${labelOf(path)}: ${reworded(rest)}` : reworded(message));
}

const nodeChoice = (word) => `“${fieldAt("run_on").control.brief(word)}”`;

// The phrases of the API, and those of the form. What none of them matches is shown as it is.
const PHRASES = [
  [/add shell = (?:\/bin\/)?bash/, () => "tick “Run in a shell”"],
  [/set shell = ((?:\/bin\/)?bash)/, (_, shell) => `set “Shell” to ${shell}`],
  [/set shell = true/, () => "set “Shell” to /bin/sh"],
  [/shell = bash/, () => "“Run in a shell”"],
  [/run_on = (all|any|parent)/, (_, word) => nodeChoice(word)],
  [/or any for/, () => `or ${nodeChoice("any")} for`],
  [/"(\w+)": "(\w+)"/, (all, key, value) => {
    const choice = fieldAt(key)?.control.brief?.(value);
    return choice ? `“${labelOf(key)}: ${choice}”` : all;
  }],
  // The agent quotes what the user has typed.
  [/"(?:[^"\\]|\\.)*"/, (all) => all],
  [/(?:the key )?\b([a-z]+_[a-z_]+(?:\.\w+)?|catchup\b)/, (all, key) => {
    const field = FIELDS.find(({ path }) => path === key || path === `limits.${key}`);
    return field ? `“${field.label}”` : all;
  }],
  [/\b(\d+)h0m0s/, (_, hours) => (hours % 24 ? `${hours}h` : count(hours / 24, "day"))],
  [/\b(\d+m)0s/, (_, minutes) => minutes],
  [/an integer (-?\d+)-(\d+)/, (_, low, high) => `a whole number from ${low} to ${high}`],
  [/has ('.+?') at column \d+/, (_, sign) => `cannot contain ${sign === "' '" ? "spaces" : sign}`],
  [/ \(column \d+\)/, () => ""],
  [/this key/, () => "this field"],
];
const ANY_PHRASE = new RegExp(PHRASES.map(([{ source }]) => source).join("|"), "g");

const reworded = (clause) => clause.replace(ANY_PHRASE, (phrase) =>
  phrase.replace(...PHRASES.find(([pattern]) => phrase.match(pattern)?.[0] === phrase)));
