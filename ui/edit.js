// The form for a job. The agent checks each change while it is typed, and says what it would do.

import { get, path, query, request } from "./api.js";
import { h, section, table } from "./dom.js";
import { $, draw, notice } from "./page.js";
import { count, ownZone, short, time } from "./text.js";

const TYPING_MS = 250;
// A key whose value may be this long gets a field with several lines.
const MULTILINE_MIN_LENGTH = 4_096;
// The defaults that users of cron expect.
const NEW = { shell: true, run_on: "any" };

/** Edits the job `name`, or makes a new one, which may begin as a copy of the job `from`. */
export function editView(name, from) {
  // The job that the edit is based on, and its values as strings by key.
  let stored = null;
  let base = null;
  // The strings in the form. While the job is edited as a job file, `file` is the only key.
  let texts = null;
  // The job that another user has stored since the edit began.
  let theirs = null;
  // The result of the last check.
  let preview = {};
  let error = null;
  let typingTimer = 0;
  let pendingCheck = null;
  const lists = { timezone: Intl.supportedValuesOf("timeZone") };
  // An error waits until the user has visited its field.
  const seen = new Set();

  const isFile = () => "file" in texts;
  const changed = () => Object.keys(texts).filter((key) => texts[key] !== (name ? base[key] : ""));
  const store = async (more, headers) => {
    const body = isFile() ? texts : Object.fromEntries(
      changed().map((key) => [key, valueOf(key, texts[key], base[key])]));
    return name
      ? request(isFile() ? "PUT" : "PATCH", path("jobs", name) + more, { body, headers })
      : request("POST", `/jobs${more}`, { body, headers: { "If-None-Match": "*" } });
  };

  const isComplete = () => Boolean(texts.file || name || (texts.name && texts.command));

  // Validates the schedule and, with `isWhole`, the whole job in a dry run.
  const check = async (isWhole = isComplete()) => {
    const typed = texts;
    const { schedule, timezone } = texts;
    const plan = `?dry-run${isFile() ? "" : "&fields=next,warnings,file"}`;
    const [times, job] = await Promise.allSettled([
      schedule && get(`/schedule/next${query({ schedule, timezone, name, count: 5, explain: 1 })}`),
      isWhole && store(plan).then((response) => response.json()),
    ]);
    if (texts !== typed) return;
    preview = { ...times.value, job: job.value };
    error = times.reason ?? job.reason;
    draw();
  };

  const type = ({ target }) => {
    texts = { ...texts, [target.name]: target.value };
    seen.add(target.name);
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => {
      pendingCheck = check();
    }, TYPING_MS);
  };

  const showError = (failure) => {
    error = failure;
    const key = fieldOf(error);
    const column = error.message.match(/column (\d+)/)?.[1];
    seen.add(key);
    draw();
    $(key)?.focus();
    if (column) $(key)?.setSelectionRange?.(column - 1, column);
  };

  // Turns the form into text, or back. The agent translates, and only what is valid.
  const turn = async () => {
    const typed = texts;
    clearTimeout(typingTimer);
    const isBlank = isFile() ? texts.file === "" : !name && !from && seen.size === 0;
    await check(!isBlank);
    if (error) return showError(error);
    if (texts !== typed) return;
    texts = isFile() ? textsOf(preview.job || stored) : { file: preview.job?.file ?? "" };
    await check();
  };

  const save = async (event) => {
    event.preventDefault();
    clearTimeout(typingTimer);
    await pendingCheck;
    try {
      const job = await (await store("", { "If-Match": stored.tag })).json();
      notice(`${job.name} is saved.`, `bellwether job show ${job.name}`);
      location.hash = path("jobs", job.name);
    } catch (failure) {
      if (failure.status === 412 && name) {
        theirs = await get(path("jobs", name));
        // Only the form shows what differs.
        if (isFile()) await turn();
      }
      showError(failure);
    }
  };

  const field = (key) => {
    const isWrong = error && fieldOf(error) === key && seen.has(key);
    const help = `${key}-help`;
    const attributes = {
      id: key,
      name: key,
      "aria-describedby": help,
      "aria-invalid": isWrong && "true",
      "data-first": key === (name ? "schedule" : "name"),
    };
    return h("div.field", { key }, h("label", { for: key }, key),
      control(key, texts[key] ?? "", attributes),
      h("small", { id: help }, schema[key].description.split(" Value:")[0]),
      lists[key] && h("datalist", { id: `${key}-list` }, lists[key].map((value) =>
        h("option", { value }))),
      isWrong && h("p.broken", error.message),
      key === "schedule" && preview.times && explain(preview, texts, stored));
  };

  const group = ([title, keys]) => h("details", { key: title, open: OPEN_GROUPS.includes(title) },
    h("summary", title),
    // An older server does not know every key.
    keys.filter((key) => key in schema && isOwn(texts, key)).map(field));

  // Another user has changed the job. Only keys that both have changed conflict.
  const compare = () => {
    const mine = changed();
    const other = textsOf(theirs);
    const keep = () => {
      texts = { ...other, ...Object.fromEntries(mine.map((key) => [key, texts[key]])) };
      stored = theirs;
      base = other;
      theirs = null;
      check();
    };
    return section("This job was changed concurrently",
      table(["", "Yours", "Stored now"], Object.keys(other)
        .filter((key) => mine.includes(key) || other[key] !== base[key])
        .map((key) => [key, key, mine.includes(key) ? texts[key] : "–", other[key]])),
      h("button", { onclick: keep }, "Merge, keeping my changes"));
  };

  return {
    title: name ? `Edit ${name}` : "New job",
    command: `bellwether job ${name ? `export ${name} >` : "apply -f"} jobs.conf`,
    load: async () => {
      if (texts) return;
      schema = (await get("/openapi.json?schema=JobDefinition")).properties;
      lists.parent_job = (await get("/jobs?fields=name&_end=200")).map((job) => job.name);
      stored = name || from ? await get(path("jobs", name ?? from)) : NEW;
      base = textsOf(stored);
      texts = { ...base, name };
      check();
    },
    render: () => [
      theirs && !isFile() && compare(),
      h("form.edit", { autocomplete: "off", oninput: type, onsubmit: save },
        isFile()
          ? h("textarea", { name: "file", rows: 24, "aria-label": "Job file" }, texts.file)
          : [!name && field("name"), Object.entries(GROUPS).map(group)],
        error && !schema[fieldOf(error)] && h("p.broken", error.message),
        h("div.tools", h("button.main.last", "Save"),
          h("button", { type: "button", onclick: turn }, isFile() ? "As a form" : "As text"),
          name && h("a.button", { href: `#/new${query({ from: name })}` }, "Copy"))),
    ],
  };
}

/** The element in which the value of `key` is edited. */
function control(key, text, attributes) {
  const { enum: words, type, examples, maxLength } = schema[key];
  const options = type === "boolean" ? ["false", "true"] : words;
  if (options) {
    return h("select", attributes,
      options.map((word) => h("option", { selected: word === text }, word)));
  }
  if (isObject(key) || maxLength >= MULTILINE_MIN_LENGTH) return h("textarea", attributes, text);
  return h("input",
    { ...attributes, value: text, placeholder: examples?.[0], list: `${key}-list` });
}

/** The key that an error is about, as in "schedule: hour field: …". */
const fieldOf = ({ message }) => message.match(/^(\w+):/)?.[1].toLowerCase();

function explain({ text, times, warnings, job, same_second: others }, { timezone }, stored) {
  const zone = timezone || stored.zone || ownZone;
  const isMoved = job?.next && stored.next && job.next !== stored.next;
  return h("div.explained", h("p", text),
    [...warnings, ...(job?.warnings ?? [])].map((warning) => h("p.absent", warning)),
    isMoved && h("p",
      `The next run moves from ${short(stored.next, zone)} to ${short(job.next, zone)}.`),
    others > 0 && h("p", `In the same second: ${count(others, "other job")}.`),
    h("ol", times.map((at) => h("li", time(at, { timezone: zone }),
      short(at, zone) !== short(at) && h("small", `${short(at)} here`)))));
}

const GROUPS = {
  When: ["schedule", "timezone", "parent_job", "starts_at", "expires_at"],
  What: [
    "command", "shell", "payload", "env", "secrets", "cwd", "run_as_user", "executor",
    "executor_config", "processors",
  ],
  Where: ["run_on", "tags"],
  "If it fails": [
    "notify", "retries", "retry_backoff", "idempotent", "catchup", "catchup_window", "catchup_max",
  ],
  Limits: [
    "timeout", "warn_after", "expect", "start_deadline", "concurrency", "queue_max", "kill_grace",
    "limits", "success_codes",
  ],
  About: [
    "displayname", "owner", "owner_email", "note", "metadata", "disabled", "disabled_reason",
    "ephemeral", "keep", "output_limit",
  ],
};
const OPEN_GROUPS = ["When", "What", "Where"];

// What the API says about each key: its type, its choices, an example, and what it is for.
let schema;

function isObject(key) {
  if (schema[key].items?.type === "integer") return false;
  const types = [schema[key].type].flat();
  return types.includes("object") || types.includes("array");
}

// For commands, `executor_config` has only what other keys have, too.
const isOwn = (job, key) => key !== "executor_config" || job.executor === "http";

/** The definition of a job as a string for each key. */
const textsOf = (job) => Object.fromEntries(
  Object.keys(schema).map((key) => [key, isOwn(job, key) ? textOf(job[key]) : ""]));

// A value as people write it. An object has a line for each part, as in role=web.
function textOf(value) {
  if (!(value instanceof Object)) return String(value ?? "");
  if (Array.isArray(value) && typeof value[0] === "number") return value.join(", ");
  // The only other list is `notify`. A single rule is written like an object.
  const isSingleRule = Array.isArray(value) && value.length === 1;
  const parts = Object.entries(isSingleRule ? value[0] : value);
  const isNested = parts.some(([, part]) => part?.constructor === Object);
  const lines = parts.map(([key, part]) => `${key}=${part ?? ""}`);
  if (isNested || lines.some((line) => line.includes("\n"))) return JSON.stringify(value);
  const text = lines.join("\n");
  // A rule without events turns notifications off.
  return isSingleRule && text === "on=" ? "none" : text;
}

/** The value for the API, which accepts numbers as strings. Null stands for the default. */
function valueOf(key, text, before) {
  if (!isObject(key) || !/[[{=]/.test(text)) return text || null;
  const value = partsOf(text);
  // The API keeps the parts that a change does not name.
  for (const part in partsOf(before)) value[part] ??= null;
  return value;
}

/** Parses JSON, or lines of the form key=value. */
function partsOf(text) {
  if (text.startsWith("[") || text.startsWith("{")) return JSON.parse(text);
  const lines = text.split("\n").filter(Boolean);
  return Object.fromEntries(lines.map((line) => {
    const [key, ...value] = line.split("=");
    return [key.trim(), value.join("=")];
  }));
}
