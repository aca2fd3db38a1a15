// The state of the form for a job, and its requests.
//
// An edit has one base: the version `stored`. The form and the text both show that version with the
// changes of the user. Saving sends only these changes, and only if the job still has that version.
// Nothing but `merge` moves the base.

import { get, newIdempotencyKey, now, path, query, request } from "../base/api.js";
import { $ } from "../base/dom.js";
import { may } from "../base/roles.js";
import { quote } from "../base/text.js";
import { dropDraft, keepDraft } from "../shell/drafts.js";
import { notice } from "../shell/notice.js";
import { draw } from "../shell/page.js";
import { withLineEnds, zoneNames } from "./controls.js";
import { allErrors, located } from "./errors.js";
import {
  FIELDS, definitionOf, difference, fieldAt, isSame, schemaOf, valueOf, withEntries,
} from "./fields.js";
import { merged } from "./merge.js";

const TYPING_MS = 250;
const PREVIEWED_RUNS = 5;
// The preview is renewed when its first run is this far in the past.
const PREVIEW_STALE_MS = 60_000;
const SUGGESTED_JOBS = 200;
// The states that users of cron expect in a new job.
const NEW_JOB = { shell: true };
// The agent chooses run_on by these keys, unless the user does.
const PLACING_KEYS = ["parent_job", "rolling", "tags"];
const RUN_ON = fieldAt("run_on");
const SHELL_PATH = FIELDS.find(({ name }) => name === "shell_path");

export const DELETED = "The job was deleted in the meantime. Save restores it with your changes.";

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
    // The Idempotency-Key of a save that has failed. The next change of the user removes it.
    this.saveKey = null;
    this.reset();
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
    // What the form says about the draft that it began with, or about the deletion of the job.
    this.restored = "";
    this.restart(source || {}, source ? {} : NEW_JOB);
    this.untouched = this.states();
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
  draft() {
    if (!this.isFileChanged() && isSame(this.states(), this.untouched)) return null;
    const { stored, source, file, fileOfForm, origin: { title } } = this;
    const states = Object.fromEntries([...this.entered].map(([{ name }, state]) => [name, state]));
    return { title, stored, source, states, file, fileOfForm };
  }

  updateDraft() {
    const draft = this.draft();
    if (draft) keepDraft(this.origin.address, draft);
    else dropDraft(this.origin.address);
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
    if (field.name === "parent_job") this.suggestNames(state);
    this.checkSoon();
  }

  enterFile(file) {
    this.file = withLineEnds(file, this.fileOfForm);
    this.checkSoon();
  }

  checkSoon() {
    this.saveKey = null;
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

  /** Sends a change of the base, or a new job. It never replaces a job that it does not edit. */
  async send(search, headers, definition = this.definition()) {
    try {
      return await this.sendAsItIs(search, headers, definition);
    } catch (failure) {
      // Only the agent can tell that the pipes of the command need bash without pipefail.
      const isChosen = this.entered.has(SHELL_PATH) || this.isFileChanged();
      if (failure.field !== "shell" || definition.shell !== "bash" || isChosen) throw failure;
      return this.sendAsItIs(search, headers, { ...definition, shell: "/bin/bash" });
    }
  }

  async sendAsItIs(search, headers, definition) {
    if (!this.stored) {
      const body = this.isFileChanged() ? { file: this.file } : definition;
      const options = { body, headers: { ...headers, "If-None-Match": "*" } };
      return (await request("POST", `/jobs${search}`, options)).json();
    }
    const body = this.changesTo(definition);
    const isChosen = this.entered.has(RUN_ON) || this.isFileChanged();
    if (isChosen && this.mayMove(definition)) body.run_on = definition.run_on;
    // Even a dry run may change both the user and the command only if it names the version.
    const options = { body, headers: headers ?? ("run_as_user" in body && this.ifUnchanged()) };
    return (await request("PATCH", path("jobs", this.stored.name) + search, options)).json();
  }

  ifUnchanged() {
    return this.stored && { "If-Match": this.stored.tag };
  }

  /** The job that the agent would make of a text. */
  async readFile(file) {
    if (!this.stored) return this.send("?dry-run");
    const address = `${path("jobs", this.stored.name)}?dry-run`;
    return (await request("PUT", address, { body: { file } })).json();
  }

  /** The definition of the form, with what the user has changed in the text. */
  async wanted() {
    const form = this.definition();
    if (!this.isFileChanged()) return form;
    const read = async (file) => definitionOf(await this.readFile(file), this.schema);
    if (!this.stored) return read(this.file);
    // Both texts are read in the same way, so what a file cannot express is no change. The agent
    // may refuse the first one, if an earlier release has stored the job.
    const [base, mine] =
      await Promise.all([read(this.fileOfForm).catch(() => form), read(this.file)]);
    return merged({ base, mine, theirs: form }).definition;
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

  /** Lists time zones, and parent jobs with `part` in their names. Few edits need these lists. */
  async suggestNames(part = "") {
    this.namePart = part;
    const wanted = { fields: "name", q: part.trim(), _end: SUGGESTED_JOBS };
    const jobs = await get(`/jobs${query(wanted)}`).catch(() => []);
    if (part !== this.namePart) return;
    this.names = {
      zones: zoneNames().map((zone) => [zone]),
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
    // Only the agent can read the text.
    const [text] = await Promise.allSettled([this.isFileChanged() && this.readFile(this.file)]);
    const definition = text.value ? definitionOf(text.value, this.schema) : this.definition();
    const asks = !this.isFileChanged() && definition.name && this.maySave();
    const [times, form] = await Promise.allSettled([
      definition.schedule && !text.reason ? this.explain(definition) : null,
      asks ? this.send("?dry-run&fields=next,warnings,run_on") : null,
    ]);
    const job = text.value === false ? form : text;
    if (revision !== this.revision) return;
    const refusals = job.reason ? await this.errorsOf(job.reason) : [];
    if (revision !== this.revision) return;
    if (times.reason) refusals.push(this.errorOf(times.reason));
    this.checked = { schedule: times.value, job: job.value, ofText: text.value && definition };
    this.setErrors([...this.mistakes(), ...refusals]);
  }

  isCheckStale() {
    // A check would replace the error of a save.
    if (this.saveKey) return false;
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
    if (this.isSaving) return;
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
      const job = isBlank ? { file: "" } : await this.sendToBase("?dry-run&fields=file");
      if (revision !== this.revision) return;
      if (!job) return this.turnAfterChange();
      this.file = job.file;
      this.fileOfForm = job.file;
    } else {
      const definition = await this.wanted();
      if (revision !== this.revision) return;
      this.closeFile(definition);
    }
    this.errors = [];
    this.checkSoon();
  }

  /** The agent can write only its newest version as text, so the base must move there first. */
  async turnAfterChange() {
    const { revision } = this;
    await this.readTheirs();
    const isClear = this.theirs && !this.comparison().parts.some(({ isConflict }) => isConflict);
    if (!isClear || revision !== this.revision) return this.showTheirs();
    this.merge();
    await this.turn();
  }

  closeFile(definition) {
    if (this.isFileChanged()) this.restartAt(definition, this.mayMove(definition));
    this.file = null;
  }

  /** Like `restart`. `isPlaced` says whether the user has chosen the nodes of the job. */
  restartAt(definition, isPlaced) {
    this.restart(definition, isPlaced ? { run_on: RUN_ON.control.read(definition.run_on) } : {});
  }

  /** Like `send`, but returns null if the job no longer has the version of the base. */
  sendToBase(search, headers, definition) {
    return this.send(search, { ...headers, ...this.ifUnchanged() }, definition)
      .catch((failure) => (failure.status === 412 && this.stored ? null : Promise.reject(failure)));
  }

  async save() {
    const button = $("edit-save");
    this.saveKey ??= newIdempotencyKey();
    this.isSaving = true;
    this.setErrors([]);
    try {
      const definition = this.stored ? await this.wanted() : this.definition();
      // A request with a key makes a new version even if it changes nothing.
      const isEmpty = this.stored && isSame(this.changesTo(definition), {});
      const headers = isEmpty ? {} : { "Idempotency-Key": this.saveKey };
      const job = await this.sendToBase("", headers, definition);
      if (job) {
        dropDraft(this.origin.address);
        notice(`${job.name} is saved.`, `bellwether job show ${quote(job.name)}`);
        if (button.isConnected) location.hash = path("jobs", job.name);
        return;
      }
      this.closeFile(definition);
      await this.readTheirs();
      this.isSaving = false;
      this.showTheirs();
    } catch (failure) {
      this.isSaving = false;
      draw();
      button.focus();
      throw failure;
    }
  }

  /** Reads what has become of the job. If it was deleted, the form goes on as that of a new one. */
  async readTheirs() {
    this.theirs = await get(path("jobs", this.stored.name))
      .catch((failure) => (failure.status === 404 ? null : Promise.reject(failure)));
    if (this.theirs) return;
    this.stored = null;
    this.restored = DELETED;
  }

  showTheirs() {
    this.checkSoon();
    ($("edit-conflict") ?? $("edit-draft"))?.focus();
  }

  comparison(keepsMine) {
    const [base, theirs] = [this.stored, this.theirs].map((job) => definitionOf(job, this.schema));
    return merged({ base, mine: this.definition(), theirs }, keepsMine);
  }

  /** Makes the job of the other user the base, and applies the changes of this one to it. */
  merge(keepsMine) {
    const { definition } = this.comparison(keepsMine);
    const isPlaced = this.entered.has(RUN_ON);
    const source = definitionOf(this.theirs, this.schema);
    this.origin = { ...this.origin, source, stored: this.theirs };
    this.reset();
    this.restartAt(definition, isPlaced);
    this.checkSoon();
    $("edit-save")?.focus();
  }
}
