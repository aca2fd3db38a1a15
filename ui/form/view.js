// The form for a job. The agent checks each change while it is typed, and says what it would do.
//
// This file draws the form, and editor.js has its state. fields.js lists the fields,
// controls.js has their controls, and preview.js shows the next runs.

import { get, path, query } from "../base/api.js";
import { h } from "../base/dom.js";
import { banner } from "../base/states.js";
import { count, quote } from "../base/text.js";
import { dropDraft, keepDraft, readDraft } from "../shell/drafts.js";
import { DELETED, Editor } from "./editor.js";
import {
  ESSENTIALS, FIELDS, GROUPS, defaultOf, definitionOf, fieldAt, isSame, schemaOf,
} from "./fields.js";
import { conflict, preview } from "./preview.js";

// The title of a folded group shows values up to this length.
const BRIEF_MAX_LENGTH = 32;

/**
 * The view that edits a job, or creates one.
 * @param {?string} name The job to edit; null for a new one.
 * @param {string} [from] The job of which the new one is a duplicate.
 * @returns {object} A view for page.js.
 */
export function editView(name, from) {
  let editor = null;
  const newTitle = from ? `Duplicate ${from}` : "New job";
  const title = name ? `Edit ${name}` : newTitle;
  return {
    title,
    command: `bellwether job ${name ? `export ${quote(name)} >` : "apply -f"} jobs.conf`,
    load: async () => {
      if (!editor) {
        const loaded = await loadEditor(name, from, title);
        // The page may have asked twice.
        editor = editor ?? loaded;
        editor.check();
      } else if (editor.isCheckStale()) {
        editor.check();
      }
    },
    render: () => renderEditor(editor),
  };
}

const addressOf = (name, from) =>
  `#${name ? path("jobs", name, "edit") : `/new${query({ from })}`}`;

async function loadEditor(name, from, title) {
  const address = addressOf(name, from);
  const draft = readDraft(address);
  const [{ properties: schema }, daily, job] = await Promise.all([
    get("/openapi.json?schema=JobDefinition"),
    get("/schedule/next?schedule=@daily&explain"),
    (name ?? from) && get(path("jobs", name ?? from))
      .catch((failure) => (draft && failure.status === 404 ? null : Promise.reject(failure))),
  ]);
  const source = job && { ...definitionOf(job, schema), name: name ?? "" };
  const editor = new Editor(schema, { address, title, source, stored: name ? job : null });
  // The words for a schedule end with its time zone.
  editor.defaultZone = daily.text.split(" ").at(-1);
  if (draft) {
    editor.restore({ ...draft, stored: job && draft.stored },
      draft.note ?? `Your unsaved changes were restored.${sinceDraft(draft, job)}`);
  }
  return editor;
}

function sinceDraft({ stored }, job) {
  if (!stored || stored.version === job?.version) return "";
  return job
    ? " The job was changed in the meantime; Save shows both changes first."
    : ` ${DELETED}`;
}

// The changes are meant for the duplicate, and must not wait in the form of the original.
function moveDraftToDuplicate(editor) {
  const draft = editor.draft();
  if (!draft) return;
  const { name } = editor.stored;
  keepDraft(addressOf(null, name), {
    ...draft,
    title: `Duplicate ${name}`,
    note: `This duplicate has your unsaved changes to ${name}.`,
    stored: null,
    source: { ...draft.source, name: "" },
    file: editor.isFileChanged() ? draft.file : null,
  });
  dropDraft(editor.origin.address);
}

function renderEditor(editor) {
  const definition = editor.definition();
  const { theirs, file, stored, checked, isSaving } = editor;
  const zone = editor.zoneOf(definition);
  const shown = (fields) => fields.filter((field) => editor.isShown(field, definition));
  const previewed = (editor.isFileChanged() && checked.ofText) || definition;
  const onsubmit = (event) => {
    event.preventDefault();
    if (editor.maySave()) editor.attempt(() => editor.save());
  };
  return [
    editor.restored && h("div.edit-draft",
      { key: "draft", id: "edit-draft", role: "status", tabindex: -1, inert: isSaving },
      banner("warning", h("div.tools", editor.restored,
        h("button", { onclick: () => editor.discard() }, "Discard changes")))),
    theirs && conflict(editor.comparison().parts, (keepsMine) => editor.merge(keepsMine)),
    // What is typed during a save would be lost.
    h("form.edit",
      { key: editor.generation, autocomplete: "off", novalidate: true, inert: isSaving, onsubmit },
      h("div.edit-main",
        file === null
          ? h("div.edit-essentials", { key: "essentials" },
            shown(ESSENTIALS).map((field) => renderField(editor, field, zone)))
          : renderFile(editor),
        renderActions(editor),
        file === null && h("div.edit-groups", { key: "groups" }, GROUPS.map((group) =>
          renderGroup(editor, { ...group, fields: shown(group.fields) }, zone)))),
      preview(checked, previewed, editor.zoneOf(previewed), stored)),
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
  const { errors, file, stored } = editor;
  if (stored?.source_file) {
    return h("p.edit-actions.edit-quiet", { key: "actions" },
      `Only ${stored.source_file} on ${stored.tags.node} can change this job.`);
  }
  if (!editor.maySave()) {
    return h("p.edit-actions.edit-quiet", { key: "actions" }, "Your role cannot save this job.");
  }
  const isAtField = ({ field }) => field && file === null && schemaOf(editor.schema, field);
  const wrong = FIELDS.filter((field) => errorAt(editor, field) && isAtField({ field }));
  const back = `#${stored ? path("jobs", stored.name) : "/jobs"}`;
  return h("div.edit-actions", { key: "actions" },
    h("button.main", { id: "edit-save" }, editor.isSaving ? "Saving…" : "Save"),
    h("a.button", { href: back, onclick: () => dropDraft(editor.origin.address) }, "Cancel"),
    h("button", { type: "button", onclick: () => editor.attempt(() => editor.turn()) },
      file === null ? "As text" : "As a form"),
    stored && h("a.button",
      { href: addressOf(null, stored.name), onclick: () => moveDraftToDuplicate(editor) },
      "Duplicate"),
    wrong.length > 1 && h("p.edit-error", { key: "all" },
      `${count(wrong.length, "error")}: ${labelsOf(wrong)}`),
    errors.filter((error) => !isAtField(error)).map(({ field, message, isTransient }) =>
      h("p.edit-error", { role: "alert" },
        editor.saveKey && h("b", isTransient ? "Not saved, or not confirmed. " : "Not saved. "),
        field && `${field.label}: `, message)));
}

const errorAt = ({ errors }, field) => errors.find((error) => error.field === field);
const labelsOf = (fields) => fields.map(({ label }) => label).join(", ");

/** A folded group. Its title says which of its fields are set. */
function renderGroup(editor, { title, about, fields }, zone) {
  if (fields.length === 0) return null;
  const isSet = (field) => [undefined, defaultOf(editor.schema, field)]
    .every((usual) => !isSame(field.control.read(usual), editor.stateOf(field)));
  const brief = (field) => {
    const value = field.control.brief?.(editor.stateOf(field), zone);
    return value && value.length <= BRIEF_MAX_LENGTH ? `${field.label}: ${value}` : field.label;
  };
  const wrong = labelsOf(fields.filter((field) => errorAt(editor, field)));
  const set = fields.filter(isSet).map(brief).join(" · ");
  const onclick = () => {
    if (fields.includes(fieldAt("parent_job"))) editor.suggestNames();
    if (fields.includes(fieldAt("tags"))) editor.suggestTags();
  };
  return h("details", { key: title },
    h("summary", { onclick }, h("b", title), " ", wrong
      ? h("span.edit-error", `Error in ${wrong}`)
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
  const words = name === "schedule"
    ? editor.checked.schedule?.text
    : control.meaning?.(editor.stateOf(field));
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
    unmasked: editor.unmasked,
    zone,
    names: editor.names,
    nodes: editor.nodes,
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
