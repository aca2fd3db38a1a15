// The form for a job. The agent checks each change while it is typed, and says what it would do.
//
// form-fields.js lists the fields, form-controls.js has their controls, and form-preview.js shows
// the next runs. A stored job gets only the keys that the user has changed.

import { get, now, path, query, request } from "./api.js";
import { h } from "./dom.js";
import {
  ESSENTIALS, FIELDS, GROUPS, defaultOf, definitionOf, difference, fieldAt, isSame, patched,
  schemaOf, valueOf, withEntries,
} from "./form-fields.js";
import { conflict, preview } from "./form-preview.js";
import { $, draw, notice } from "./page.js";
import { may } from "./roles.js";
import { quote, sentence } from "./text.js";

const TYPING_MS = 250;
const PREVIEWED_RUNS = 5;
// The preview is renewed when its first run is this far in the past.
const PREVIEW_STALE_MS = 60_000;
const SUGGESTED_JOBS = 200;
// The title of a folded group shows values up to this length.
const BRIEF_MAX_LENGTH = 32;
// The states that users of cron expect in a new job.
const NEW_JOB = { shell: true, run_on: "any" };

/**
 * The view that edits a job, or creates one.
 * @param {?string} name The job to edit; null for a new one.
 * @param {string} [from] The job of which the new one is a duplicate.
 * @returns {object} A view for page.js.
 */
export function editView(name, from) {
  let editor = null;
  const newTitle = from ? `Duplicate ${from}` : "New job";
  return {
    title: name ? `Edit ${name}` : newTitle,
    command: `bellwether job ${name ? `export ${quote(name)} >` : "apply -f"} jobs.conf`,
    load: async () => {
      if (!editor) {
        const loaded = await loadEditor(name, from);
        // The page may have asked twice.
        editor = editor ?? loaded;
        editor.check();
      } else if (now() - Date.parse(editor.checked.schedule?.times[0]) > PREVIEW_STALE_MS) {
        editor.check();
      }
    },
    render: () => renderEditor(editor),
  };
}

async function loadEditor(name, from) {
  const [{ properties: schema }, daily, job] = await Promise.all([
    get("/openapi.json?schema=JobDefinition"),
    get("/schedule/next?schedule=@daily&explain"),
    (name ?? from) && get(path("jobs", name ?? from)),
  ]);
  const editor = new Editor(schema, name ? job : null);
  // The words for a schedule end with its time zone.
  editor.defaultZone = daily.text.split(" ").at(-1);
  if (job) editor.restart({ ...definitionOf(job, schema), name: name ?? "" });
  else for (const [key, state] of Object.entries(NEW_JOB)) editor.entered.set(fieldAt(key), state);
  return editor;
}

/** An error of the API, with the field that it is about. One in a job file names its line. */
function located({ message, detail, field: key, parameter, line, column }) {
  const wrongPath = key ?? parameter;
  const field = wrongPath && !line && fieldAt(wrongPath);
  if (!field) return { message };
  // The label names the field, but not a part of it.
  const isWhole = field.path === wrongPath;
  const text = isWhole ? sentence(detail ?? message.replace(/^\w+: /, "")) : message;
  return { field, wrongPath, message: text, column };
}

/** What the user has entered, and what the agent says about it. */
class Editor {
  constructor(schema, stored) {
    this.schema = schema;
    // The job that the edit is based on; null for a new one.
    this.stored = stored;
    // The job that another user has stored since then.
    this.theirs = null;
    this.names = { zones: [], jobs: [] };
    this.defaultZone = "UTC";
    // The definition that the fields began with, and the states of those that were touched.
    this.source = {};
    this.entered = new Map();
    // While the job is edited as text: that text, and what the form had made of it.
    this.file = null;
    this.fileOfForm = null;
    // The results of the last check. An error waits until the user has been at its field.
    this.checked = {};
    this.error = null;
    this.visited = new Set();
    // Fields that do not matter for this job, but that the agent has complained about.
    this.revealed = new Set();
    // Counts the changes, so that a late response is recognized, and the restarts.
    this.revision = 0;
    this.generation = 0;
    this.typingTimer = 0;
    this.isSaving = false;
  }

  /** Fills all fields anew. */
  restart(source) {
    this.source = source;
    this.entered = new Map();
    this.generation += 1;
  }

  maySave() {
    return may("write", this.stored);
  }

  isShown(field, definition) {
    if (!schemaOf(this.schema, field) || (field.name === "name" && this.stored)) return false;
    return !field.when || Boolean(field.when(definition, this.source)) || this.revealed.has(field);
  }

  stateOf(field) {
    return this.entered.get(field) ?? field.control.read(valueOf(this.source, field));
  }

  definition() {
    return withEntries(this.source, this.entered, (field, job) => this.isShown(field, job));
  }

  changesTo(definition) {
    return difference(definitionOf(this.stored, this.schema), definition);
  }

  zoneOf({ schedule, timezone }) {
    return schedule?.match(/^\s*(?:CRON_)?TZ=(\S+)/)?.[1] || timezone?.trim() || this.defaultZone;
  }

  enter(field, state) {
    this.entered.set(field, state);
    this.visited.add(field);
    this.checkSoon();
  }

  enterFile(file) {
    this.file = file;
    this.checkSoon();
  }

  checkSoon() {
    this.revision += 1;
    clearTimeout(this.typingTimer);
    this.typingTimer = setTimeout(() => this.check(), TYPING_MS);
    draw();
  }

  /** Keeps the result of a check from replacing that of what the user does next. */
  cancelCheck() {
    this.revision += 1;
    clearTimeout(this.typingTimer);
  }

  /** Whether the text counts. Until it is changed, the form does, which knows what was changed. */
  isFileChanged() {
    return this.file !== null && this.file !== this.fileOfForm;
  }

  /** Sends the job, and returns the response. It never replaces a job that it does not edit. */
  async send(search, headers) {
    const file = this.isFileChanged() && { file: this.file };
    const changes = this.stored && !file && this.changesTo(this.definition());
    // Even a dry run may change both the user and the command only if it names the version.
    const seen = changes && "run_as_user" in changes && { "If-Match": this.stored.tag };
    const response = this.stored
      ? await request(file ? "PUT" : "PATCH", path("jobs", this.stored.name) + search,
        { body: file || changes, headers: seen || headers })
      : await request("POST", `/jobs${search}`,
        { body: file || this.definition(), headers: { "If-None-Match": "*" } });
    return response.json();
  }

  errorOf(failure) {
    // Other errors are bugs in the page.
    if (failure.status === undefined) throw failure;
    if (failure.status !== 412 || this.stored) return located(failure);
    return { field: fieldAt("name"), message: "A job of this name already exists." };
  }

  /** A mistake in the form that would not reach the agent. */
  mistake() {
    const definition = this.definition();
    for (const field of FIELDS.filter((one) => this.isShown(one, definition))) {
      const inputs = [...$(`field-${field.name}`)?.querySelectorAll("input") ?? []];
      // The browser reports half a date, or letters in a number, as an empty value.
      const message = inputs.some((input) => input.validity.badInput)
        ? "This value is incomplete or invalid."
        : field.control.mistake?.(this.stateOf(field));
      if (message) return { field, message };
    }
    return null;
  }

  /** Lists time zones and parent jobs. The lists are long, and few edits need them. */
  async suggestNames() {
    const jobs = await get(`/jobs?fields=name&_end=${SUGGESTED_JOBS}`).catch(() => []);
    this.names = {
      zones: [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])].map((zone) => [zone]),
      jobs: jobs.filter(({ name }) => name !== this.stored?.name).map(({ name }) => [name]),
    };
    draw();
  }

  /** Asks for the next times of the schedule, and for its meaning in words. */
  explain({ name, schedule, timezone }) {
    const wanted = { count: PREVIEWED_RUNS, explain: 1 };
    // Only the stored job knows when its interval began.
    const isSameInterval = this.stored?.next && schedule === this.stored.schedule
      && schedule.startsWith("@every");
    return get(isSameInterval
      ? path("jobs", name, "next") + query(wanted)
      : `/schedule/next${query({ schedule, timezone, name, ...wanted })}`);
  }

  /** Asks the agent about the schedule and, once the job is complete, about the job. */
  async check() {
    const { revision } = this;
    const definition = this.definition();
    const { name, schedule, command, unit, executor_config: config } = definition;
    const hasWork = command || unit || config?.url;
    const isComplete = this.isFileChanged() || this.stored || (name && hasWork);
    const [times, job] = await Promise.allSettled([
      schedule && this.file === null && this.explain(definition),
      isComplete && this.maySave() && this.send("?dry-run&fields=next,warnings"),
    ]);
    if (revision !== this.revision) return;
    this.checked = { schedule: times.value, job: job.value };
    const refusals = [job.reason, times.reason].map((failure) => failure && this.errorOf(failure));
    this.error = [this.mistake(), ...refusals]
      .find((error) => error && (!error.field || this.visited.has(error.field)));
    draw();
  }

  /** Shows an error, and moves the focus to it. */
  showError(error) {
    this.error = error;
    const { field, wrongPath, column } = error;
    if (field) this.visited.add(field);
    if (field && !this.isShown(field, this.definition())) this.revealed.add(field);
    draw();
    const place = field && $(`field-${field.name}`);
    if (!place) return;
    place.closest("details:not([open])")?.querySelector("summary").click();
    const inputs = [...place.querySelectorAll("input, select, textarea, button")];
    const input = inputs.find((one) => one.name === wrongPath) ?? inputs[0];
    input.focus();
    if (column && typeof input.selectionStart === "number") {
      // The agent counts bytes.
      const bytes = new TextEncoder().encode(input.value).slice(0, column - 1);
      const { length } = new TextDecoder().decode(bytes);
      input.setSelectionRange(length, length + 1);
    }
  }

  /** Runs an action of the user, unless the form has a mistake, and shows what goes wrong. */
  async attempt(action) {
    this.cancelCheck();
    const mistake = this.mistake();
    if (mistake) return this.showError(mistake);
    try {
      await action();
    } catch (failure) {
      this.showError(this.errorOf(failure));
    }
  }

  /** Turns the form into text, or back. The agent translates, and only what is valid. */
  async turn() {
    const { revision } = this;
    if (this.file === null) {
      const isBlank = isSame(this.source, {}) && this.visited.size === 0;
      const { file } = isBlank ? { file: "" } : await this.send("?dry-run&fields=file");
      if (revision !== this.revision) return;
      this.file = file;
      this.fileOfForm = file;
    } else {
      const job = this.isFileChanged() && await this.send("?dry-run");
      if (revision !== this.revision) return;
      if (job) this.restart(definitionOf(job, this.schema));
      this.file = null;
    }
    this.error = null;
    draw();
    await this.check();
  }

  async save() {
    if (this.isSaving) return;
    this.isSaving = true;
    try {
      const job = await this.send("", this.stored && { "If-Match": this.stored.tag });
      notice(`${job.name} is saved.`, `bellwether job show ${quote(job.name)}`);
      location.hash = path("jobs", job.name);
    } catch (failure) {
      if (failure.status !== 412 || !this.stored) throw failure;
      const theirs = await get(path("jobs", this.stored.name));
      // Only the form knows which keys were changed.
      if (this.file !== null) await this.turn();
      this.theirs = theirs;
      draw();
      $("edit-conflict")?.focus();
    } finally {
      this.isSaving = false;
    }
  }

  /** Applies the changes of this user to the job of the other one. */
  merge() {
    const mine = this.changesTo(this.definition());
    this.stored = this.theirs;
    this.theirs = null;
    this.restart(patched(definitionOf(this.stored, this.schema), mine));
    this.checkSoon();
    $("edit-save")?.focus();
  }
}

function renderEditor(editor) {
  const definition = editor.definition();
  const { theirs, schema, file, stored } = editor;
  const zone = editor.zoneOf(definition);
  const shown = (fields) => fields.filter((field) => editor.isShown(field, definition));
  const onsubmit = (event) => {
    event.preventDefault();
    if (editor.maySave()) editor.attempt(() => editor.save());
  };
  return [
    theirs && file === null && conflict(editor.changesTo(definition),
      editor.changesTo(definitionOf(theirs, schema)), () => editor.merge()),
    h("form.edit", { key: editor.generation, autocomplete: "off", novalidate: true, onsubmit },
      h("div.edit-main",
        file === null
          ? h("div.edit-essentials", { key: "essentials" },
            shown(ESSENTIALS).map((field) => renderField(editor, field, zone)))
          : renderFile(editor),
        renderActions(editor),
        file === null && h("div.edit-groups", { key: "groups" }, GROUPS.map((group) =>
          renderGroup(editor, { ...group, fields: shown(group.fields) }, zone)))),
      file === null && preview(editor.checked, definition, zone, stored)),
  ];
}

const renderFile = (editor) => h("div.edit-field", { key: "file" },
  h("label", { for: "edit-file" }, "Job file"),
  h("textarea.edit-code", {
    id: "edit-file",
    name: "file",
    rows: 18,
    spellcheck: "false",
    oninput: ({ target }) => editor.enterFile(target.value),
  }, editor.file));

function renderActions(editor) {
  const { error, file, stored } = editor;
  if (stored?.source_file) {
    return h("p.edit-actions.edit-quiet", { key: "actions" },
      `Only ${stored.source_file} on ${stored.tags.node} can change this job.`);
  }
  if (!editor.maySave()) {
    return h("p.edit-actions.edit-quiet", { key: "actions" }, "Your role cannot save this job.");
  }
  const isAtField = error?.field && file === null && schemaOf(editor.schema, error.field);
  return h("div.edit-actions", { key: "actions" },
    h("button.main", { id: "edit-save" }, "Save"),
    h("a.button", { href: `#${stored ? path("jobs", stored.name) : "/jobs"}` }, "Cancel"),
    h("button", { type: "button", onclick: () => editor.attempt(() => editor.turn()) },
      file === null ? "As text" : "As a form"),
    stored && h("a.button", { href: `#/new${query({ from: stored.name })}` }, "Duplicate"),
    error && !isAtField && h("p.edit-error", { role: "alert" },
      error.field && `${error.field.label}: `, error.message));
}

const errorAt = ({ error }, field) => error?.field === field && error;

/** A folded group. Its title says which of its fields are set. */
function renderGroup(editor, { title, about, fields }, zone) {
  if (fields.length === 0) return null;
  const isSet = (field) => [undefined, defaultOf(editor.schema, field)]
    .every((usual) => !isSame(field.control.read(usual), editor.stateOf(field)));
  const brief = (field) => {
    const value = field.control.brief?.(editor.stateOf(field), zone);
    return value && value.length <= BRIEF_MAX_LENGTH ? `${field.label}: ${value}` : field.label;
  };
  const wrong = fields.find((field) => errorAt(editor, field));
  const set = fields.filter(isSet).map(brief).join(" · ");
  const onclick = fields.includes(fieldAt("parent_job")) && (() => editor.suggestNames());
  return h("details", { key: title },
    h("summary", { onclick }, h("b", title), " ", wrong
      ? h("span.edit-error", `Error in ${wrong.label}`)
      : h(set ? "span" : "span.edit-quiet", set || about)),
    h("div.edit-fields", fields.map((field) => renderField(editor, field, zone))));
}

function placeholderOf({ schema, defaultZone }, field) {
  if (field.name === "timezone") return defaultZone;
  const usual = field.control.read(defaultOf(schema, field));
  return field.empty ?? (typeof usual === "string" && usual);
}

function renderField(editor, field, zone) {
  const { name, label, control } = field;
  const id = `input-${name}`;
  const error = errorAt(editor, field);
  const words = name === "schedule" && editor.checked.schedule?.text;
  const input = control.render({
    state: editor.stateOf(field),
    set: (state) => editor.enter(field, state),
    attributes: {
      id,
      name,
      "aria-describedby": `${id}-note`,
      "aria-invalid": error && "true",
      "data-first": name === (editor.stored ? "schedule" : "name"),
    },
    placeholder: placeholderOf(editor, field) || null,
    schema: schemaOf(editor.schema, field),
    wrongPath: error?.wrongPath,
    zone,
    names: editor.names,
  });
  const note = h("div.edit-note", { key: "note", id: `${id}-note`, "aria-live": "polite" },
    error ? h("span.edit-error", error.message) : h(words ? "b" : "span", words || field.hint));
  const place = { key: name, id: `field-${name}` };
  if (control.layout === "group") {
    return h("fieldset.edit-field.edit-wide", { ...place, "aria-describedby": `${id}-note` },
      h("legend", label), input, note);
  }
  if (control.layout === "inline") {
    return h("div.edit-field.edit-wide", place, h("label.edit-inline", input, label), note);
  }
  return h(field.isWide ? "div.edit-field.edit-wide" : "div.edit-field", place,
    h("label", { for: id }, label), input, note);
}
