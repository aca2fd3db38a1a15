// The state of the form for a job, and its requests. A stored job gets only the keys that the user
// has changed.

import { get, now, path, query, request } from "../base/api.js";
import { $ } from "../base/dom.js";
import { may } from "../base/roles.js";
import { quote } from "../base/text.js";
import { dropDraft, keepDraft } from "../shell/drafts.js";
import { notice } from "../shell/notice.js";
import { draw } from "../shell/page.js";
import { allErrors, located } from "./errors.js";
import {
  FIELDS, definitionOf, difference, fieldAt, isSame, patched, schemaOf, valueOf, withEntries,
} from "./fields.js";

const TYPING_MS = 250;
const PREVIEWED_RUNS = 5;
// The preview is renewed when its first run is this far in the past.
const PREVIEW_STALE_MS = 60_000;
const SUGGESTED_JOBS = 200;
// The states that users of cron expect in a new job.
const NEW_JOB = { shell: true };
// The agent chooses run_on by these keys, unless the user does.
const PLACING_KEYS = ["parent_job", "rolling", "tags"];

const byField = (states) => new Map(FIELDS.filter(({ name }) => name in states)
  .map((field) => [field, states[field.name]]));

/** What the user has entered, and what the agent says about it. */
export class Editor {
  /**
   * @param {object} schema The JSON Schema of each key.
   * @param {{address: string, title: string, source: ?object, stored: ?object}} origin The form as
   *   it is without a draft.
   */
  constructor(schema, origin) {
    this.schema = schema;
    this.origin = origin;
    this.names = { zones: [], jobs: [] };
    this.nodes = [];
    this.defaultZone = "UTC";
    // Counts the changes, so that a late response is recognized, and the restarts.
    this.revision = 0;
    this.generation = 0;
    this.typingTimer = 0;
    this.isSaving = false;
    this.reset();
    this.untouched = this.states();
  }

  reset() {
    const { source, stored } = this.origin;
    // The job that the edit is based on; null for a new one.
    this.stored = stored;
    // The job that another user has stored since then.
    this.theirs = null;
    // While the job is edited as text: that text, and what the form had made of it.
    this.file = null;
    this.fileOfForm = null;
    // The results of the last check. An error waits until the user has been at its field.
    this.checked = {};
    this.errors = [];
    this.visited = new Set();
    // Fields that do not matter for this job, but that the agent has complained about.
    this.revealed = new Set();
    // What the form says about the draft that it began with.
    this.restored = "";
    this.restart(source || {}, source ? {} : NEW_JOB);
  }

  /** Fills all fields anew. */
  restart(source, states = {}) {
    // The definition that the fields began with, and the states of those that were touched.
    this.source = source;
    this.entered = byField(states);
    this.unmasked = new Set();
    this.generation += 1;
  }

  states() {
    return FIELDS.map((field) => this.stateOf(field));
  }

  /** A draft has the job that it is based on, so that saving it notices later changes. */
  updateDraft() {
    const { stored, source, file, fileOfForm, origin: { address, title } } = this;
    if (!this.isFileChanged() && isSame(this.states(), this.untouched)) return dropDraft(address);
    const states = Object.fromEntries([...this.entered].map(([{ name }, state]) => [name, state]));
    keepDraft(address, { title, stored, source, states, file, fileOfForm });
  }

  restore({ stored, source, states, file, fileOfForm }, restored) {
    Object.assign(this, { stored, file, fileOfForm, restored });
    this.restart(source, states);
    this.visited = new Set(this.entered.keys());
  }

  discard() {
    this.reset();
    this.checkSoon();
    $("main").querySelector("[data-first]").focus();
  }

  maySave() {
    return may("write", this.stored);
  }

  isShown(field, definition) {
    if (!schemaOf(this.schema, field) || (field.name === "name" && this.stored)) return false;
    return !field.when || Boolean(field.when(definition, this.source)) || this.revealed.has(field);
  }

  stateOf(field) {
    if (this.entered.has(field)) return this.entered.get(field);
    if (field.name !== "run_on") return field.control.read(valueOf(this.source, field));
    const definition = this.definition();
    const isOpen = !definition.run_on || this.mayMove(definition);
    return field.control.read((isOpen ? this.checked.job : definition)?.run_on);
  }

  definition() {
    const job = withEntries(this.source, this.entered, (field, part) => this.isShown(field, part));
    return job.run_on || job.parent_job || job.rolling ? job : { ...job, run_on: "any" };
  }

  /** Whether the agent may choose other nodes for the stored job. */
  mayMove(definition) {
    return this.stored && PLACING_KEYS.some((key) => key in this.changesTo(definition));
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
    this.updateDraft();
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
  async send(search, headers, definition = this.definition()) {
    const file = this.isFileChanged() && { file: this.file };
    const changes = this.stored && !file && this.changesTo(definition);
    if (changes && this.entered.has(fieldAt("run_on")) && this.mayMove(definition)) {
      changes.run_on = definition.run_on;
    }
    // Even a dry run may change both the user and the command only if it names the version.
    const seen = changes && "run_as_user" in changes && { "If-Match": this.stored.tag };
    const response = this.stored
      ? await request(file ? "PUT" : "PATCH", path("jobs", this.stored.name) + search,
        { body: file || changes, headers: seen || headers })
      : await request("POST", `/jobs${search}`,
        { body: file || definition, headers: { "If-None-Match": "*" } });
    return response.json();
  }

  errorOf(failure) {
    // Other errors are bugs in the page.
    if (failure.status === undefined) throw failure;
    if (failure.status !== 412 || this.stored) return located(failure);
    return { field: fieldAt("name"), message: "A job of this name already exists." };
  }

  /** The error of a refused job, and those that it hides. */
  async errorsOf(failure) {
    const { revision } = this;
    const first = this.errorOf(failure);
    if (this.isFileChanged()) return [first];
    return allErrors(first, this.definition(), async (definition) => {
      if (revision !== this.revision) return null;
      return this.send("?dry-run&fields=name", null, definition)
        .then(() => null, (next) => this.errorOf(next));
    });
  }

  /** The mistakes in the form that would not reach the agent. */
  mistakes() {
    const definition = this.definition();
    return FIELDS.filter((field) => this.isShown(field, definition)).flatMap((field) => {
      const inputs = [...$(`field-${field.name}`)?.querySelectorAll("input") ?? []];
      // The browser reports half a date, or letters in a number, as an empty value.
      const message = inputs.some((input) => input.validity.badInput)
        ? "This value is incomplete or invalid."
        : field.control.mistake?.(this.stateOf(field));
      return message ? [{ field, message }] : [];
    });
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

  /** Reads the names and tags of the nodes. */
  async suggestTags() {
    const members = await get("/members?cluster&_sort=Name").catch(() => []);
    this.nodes = members.map((member) => ({ node: member.Name, ...member.Tags }));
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

  /** Asks the agent about the schedule and, once the job has a name, about the job. */
  async check() {
    const { revision } = this;
    const definition = this.definition();
    const hasName = this.isFileChanged() || definition.name;
    const [times, job] = await Promise.allSettled([
      definition.schedule && this.file === null ? this.explain(definition) : null,
      hasName && this.maySave() ? this.send("?dry-run&fields=next,warnings,run_on") : null,
    ]);
    if (revision !== this.revision) return;
    const refusals = job.reason ? await this.errorsOf(job.reason) : [];
    if (revision !== this.revision) return;
    if (times.reason) refusals.push(this.errorOf(times.reason));
    this.checked = { schedule: times.value, job: job.value };
    this.setErrors([...this.mistakes(), ...refusals]);
  }

  isCheckStale() {
    return this.errors.some(({ isTransient }) => isTransient)
      || now() - Date.parse(this.checked.schedule?.times[0]) > PREVIEW_STALE_MS;
  }

  /** Shows one error for each field and one for the whole job, in the order of the form. */
  setErrors(errors) {
    this.errors = [...FIELDS.filter((field) => this.visited.has(field)), undefined]
      .flatMap((field) => errors.find((error) => error.field === field) ?? []);
    draw();
  }

  /** Shows errors also where the user has not been, and moves the focus to the first. */
  showErrors(errors) {
    const fields = errors.flatMap(({ field }) => field ?? []);
    for (const field of fields) {
      this.visited.add(field);
      if (!this.isShown(field, this.definition())) this.revealed.add(field);
    }
    this.setErrors(errors);
    for (const { name } of fields) {
      $(`field-${name}`)?.closest("details:not([open])")?.querySelector("summary").click();
    }
    const [{ field, wrongPath, column }] = this.errors;
    const place = field && $(`field-${field.name}`);
    if (!place) return;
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
    const { revision } = this;
    const errors = this.mistakes();
    try {
      await (errors.length > 0 ? this.send("?dry-run&fields=name") : action());
    } catch (failure) {
      this.checked.job = undefined;
      errors.push(...await this.errorsOf(failure));
    }
    // The focus stays with a user who has typed on. These errors may be corrected by now.
    if (revision !== this.revision && errors[0]?.field) {
      for (const { field } of errors) this.visited.add(field);
      await this.check();
    } else if (errors.length > 0) this.showErrors(errors);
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
    this.errors = [];
    this.updateDraft();
    draw();
    await this.check();
  }

  async save() {
    if (this.isSaving) return;
    this.isSaving = true;
    try {
      const job = await this.send("", this.stored && { "If-Match": this.stored.tag });
      dropDraft(this.origin.address);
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
      this.check();
    } finally {
      this.isSaving = false;
    }
  }

  /** Applies the changes of this user to the job of the other one. */
  merge() {
    const mine = this.changesTo(this.definition());
    this.stored = this.theirs;
    this.theirs = null;
    this.restored = "";
    this.restart(patched(definitionOf(this.stored, this.schema), mine));
    this.checkSoon();
    $("edit-save")?.focus();
  }
}
