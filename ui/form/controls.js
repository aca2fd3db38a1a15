// The kinds of controls in the form for a job. fields.js says which key has which.

import { lineOrigins } from "../base/changes.js";
import { h } from "../base/dom.js";
import { count, knownZone } from "../base/text.js";

/**
 * @typedef {object} Control Edits one value of a job. Its state is what the user has entered.
 * @property {(value: any) => any} read The state for a value, which may be missing.
 * @property {(state: any, before: any) => any} write The value for the API; null is the default.
 * @property {(slot: Slot) => any} render
 * @property {(state: any) => ?string} [mistake] What is wrong in a way that the API cannot see.
 * @property {(state: any, zone: string) => string} [brief] The state in a word or two.
 * @property {(state: any) => any} [meaning] What the state stands for, if that is not obvious.
 * @property {(message: string) => string} [reword] An error of the API in the unit of the control.
 * @property {{split: (value: any) => Map, join: (parts: any[][]) => any}} [parts] Turns a list into
 *   named parts, which are merged one by one, and back.
 * @property {boolean} [isSecret] Whether its values are masked until they are clicked.
 * @property {"inline" | "group"} [layout] Whether the label follows it, or is a legend.
 *
 * @typedef {object} Slot The place of a control in the form.
 * @property {any} state
 * @property {(state: any) => void} set Takes the new state, and draws the form.
 * @property {object} attributes Those of the element that the label names.
 * @property {?string} placeholder What an empty input stands for.
 * @property {object} schema The JSON Schema of the value.
 * @property {?string} wrongPath What the API has refused, such as "env.PATH".
 * @property {Set<string>} unmasked The rows of the form whose secret values are shown.
 * @property {string} zone The time zone of the job.
 * @property {{zones: string[][], jobs: string[][]}} names Suggestions, once they are needed.
 * @property {Object<string, string>[]} nodes The tags of each node, likewise.
 */

const MEBIBYTE = 2 ** 20;
const LINES_MAX = 16;
const LINE_END = /\r\n?|\n/g;
const EXACT = { autocapitalize: "off", spellcheck: "false" };

const asText = (value) => String(value ?? "");
const onValue = (set) => ({ target }) => set(target.value);
const lineCount = (state, least) => Math.min(Math.max(state.split("\n").length, least), LINES_MAX);

const options = (choices, chosen) => Object.entries(choices).map(([value, label]) =>
  h("option", { value, selected: value === chosen }, label));

const datalist = (id, suggestions) =>
  h("datalist", { id }, suggestions.map(([value, label]) => h("option", { value, label })));

const tickBox = (isChecked, set, attributes) => h("input", {
  ...attributes, type: "checkbox", checked: isChecked, oninput: ({ target }) => set(target.checked),
});

const button = (label, onclick, attributes) =>
  h("button", { type: "button", onclick, ...attributes }, label);

/**
 * One line of text.
 * @param {{isCode?: boolean, suggest?: (slot: Slot) => string[][]}} [settings] Each suggestion is
 *   a value, and perhaps its meaning.
 * @returns {Control}
 */
export const text = ({ isCode, suggest } = {}) => ({
  read: asText,
  write: (state) => state || null,
  brief: (state) => state,
  render(slot) {
    const { state, set, attributes, placeholder } = slot;
    const list = suggest && `${attributes.id}-list`;
    return [
      h(isCode ? "input.edit-code" : "input",
        { ...attributes, ...EXACT, list, placeholder, value: state, oninput: onValue(set) }),
      list && datalist(list, suggest(slot)),
    ];
  },
});

/** @type {Control} The name of a time zone, in any case. */
export const timeZone = {
  ...text({ suggest: ({ names }) => names.zones }),
  write: (state) => zoneNames().find((zone) => zone.toLowerCase() === state.trim().toLowerCase())
    ?? (state || null),
};

let zones;
/** @returns {string[]} */
export const zoneNames = () =>
  (zones ??= [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])]);

/**
 * A textarea turns each line end into a line feed. This gives them back to the edited text.
 * @param {string} typed
 * @param {?string} original
 * @returns {string}
 */
export function withLineEnds(typed, original) {
  if (!original?.includes("\r")) return typed;
  const ends = original.match(LINE_END);
  const typedLines = typed.split(LINE_END);
  const origins = lineOrigins(original.split(LINE_END), typedLines);
  let end = ends[0];
  return typedLines.reduce((whole, line, at) => {
    const afterFormer = ends[origins[at - 1]];
    const beforeThis = ends[origins[at] - 1];
    // In a job file, a CR must not get next to the lines that enclose a value.
    if (afterFormer && beforeThis && afterFormer !== beforeThis) end = "\n";
    else end = afterFormer ?? beforeThis ?? end;
    return whole + end + line;
  });
}

/**
 * Text that may have several lines.
 * @param {{isCode?: boolean}} [settings]
 * @returns {Control}
 */
export const lines = ({ isCode } = {}) => ({
  read: asText,
  write: (state, before) => withLineEnds(state, before) || null,
  render: ({ state, set, attributes }) => h(isCode ? "textarea.edit-code" : "textarea",
    { ...attributes, ...(isCode && EXACT), rows: lineCount(state, 2), oninput: onValue(set) },
    state),
});

const isBareNumber = (state) => /^\s*\d+\s*$/.test(state);
// The agent takes a bare number for seconds, and would show it everywhere as it was sent.
const withUnit = (state) => (isBareNumber(state) ? `${state.trim()}s` : state);

/** @type {Control} A duration, without the zeros that the API appends as in "2h0m0s". */
export const duration = {
  ...text(),
  read: (value) => withUnit(asText(value)).replace(/(?<=[hm])(0m)?0s$/, ""),
  write: (state) => withUnit(state) || null,
  brief: withUnit,
  meaning: (state) => isBareNumber(state) && count(Number(state), "second"),
};

/** @type {Control} Numbers with commas between them. */
export const numbers = { ...text(), read: (value) => [value ?? []].flat().join(", ") };

/** @type {Control} */
export const number = {
  read: asText,
  write: (state) => (state === "" ? null : Number(state)),
  brief: (state) => state,
  render: ({ state, set, attributes, placeholder, schema }) => h("input", {
    ...attributes,
    placeholder,
    type: "number",
    min: schema.minimum,
    max: schema.maximum,
    value: state,
    oninput: onValue(set),
  }),
};

/** @type {Control} A number of bytes, entered in MiB. */
export const mebibytes = {
  ...number,
  read: (value) => (value ? String(value / MEBIBYTE) : ""),
  write: (state) => (state === "" ? null : Math.round(state * MEBIBYTE)),
  reword: (message) => message.replace(/a whole number from (\d+) to (\d+).*/,
    (_, low, high) => `from ${low / MEBIBYTE} to ${high / MEBIBYTE} MiB`),
  render: (slot) => number.render(
    { ...slot, schema: { minimum: 1 }, attributes: { ...slot.attributes, step: "any" } }),
};

/** @type {Control} */
export const checkbox = {
  layout: "inline",
  read: Boolean,
  write: (state) => state,
  render: ({ state, set, attributes }) => tickBox(state, set, attributes),
};

/** @type {Control} A checkbox for `executor_config`, where all values are strings. */
export const textCheckbox = {
  ...checkbox,
  read: (value) => /^(1|t|true|yes|on)$/i.test(value),
  write: (state) => (state ? "true" : null),
};

/**
 * One of some words. A word that is not listed here is offered if the job has it.
 * @param {Object<string, string>} choices The label of each word, the default first.
 * @returns {Control}
 */
export const select = (choices) => ({
  read: (value) => value || Object.keys(choices)[0],
  write: (state) => state,
  brief: (state) => choices[state] ?? state,
  render: ({ state, set, attributes }) => h("select", { ...attributes, oninput: onValue(set) },
    options({ ...choices, [state]: choices[state] ?? state }, state)),
});

/**
 * Like `select`, with all choices in sight.
 * @param {Object<string, string>} choices
 * @returns {Control}
 */
export const radios = (choices) => ({
  ...select(choices),
  layout: "group",
  render: ({ state, set, attributes: { name } }) => h("div.edit-choices",
    Object.entries(choices).map(([value, label]) => h("label",
      h("input", { type: "radio", name, value, checked: value === state, oninput: onValue(set) }),
      label))),
});

const NODE_CHOICES = {
  any: "One node", all: "All nodes", some: "Several nodes", parent: "The nodes of the parent job",
};
const isCount = (state) => ![null, "any", "all", "parent"].includes(state);

/** @type {Control} "any", "all", "parent", or a number of nodes; null while nobody has chosen. */
export const nodeCount = {
  read: (value) => (value ? String(value) : null),
  write: (state) => (isCount(state) ? Number(state) : state),
  brief: (state) => NODE_CHOICES[state] ?? `${state} nodes`,
  render: ({ state, set, attributes, schema }) => h("div.edit-row",
    h("select", { ...attributes, oninput: onValue((word) => set(isCount(word) ? "2" : word)) },
      options(NODE_CHOICES, isCount(state) ? "some" : state),
      state === null && h("option", { value: "", selected: true }, "Not chosen yet")),
    isCount(state) && number.render({
      state, set, schema, attributes: { name: "node_count", "aria-label": "Number of nodes" },
    })),
};

/** What a clock in `zone` shows at a time, as in "2026-12-24T03:00:00". */
const clockIn = (zone, ms) =>
  // Swedish dates have the form of ISO 8601.
  new Date(ms).toLocaleString("sv", { timeZone: zone }).replace(" ", "T");

/** The time at which a clock in `zone` shows `clock`. The API refuses what is no time. */
function timeOf(zone, clock) {
  const asUtc = Date.parse(`${clock}Z`);
  const offsetAt = (ms) => Date.parse(`${clockIn(zone, ms)}Z`) - ms;
  // The first estimate may be on the wrong side of a clock change.
  return new Date(asUtc - offsetAt(asUtc - offsetAt(asUtc))).toJSON()?.replace(".000", "") ?? clock;
}

/** @type {Control} A time, entered in the time zone of the job. It stays if that zone changes. */
export const dateTime = {
  read: asText,
  write: (state) => state || null,
  brief: (state, zone) => clockIn(knownZone(zone), Date.parse(state)).split("T")[0],
  render({ state, set, attributes, zone: wanted }) {
    const zone = knownZone(wanted);
    const ms = Date.parse(state);
    return h("div.edit-date", { key: zone },
      h("input", {
        ...attributes,
        "aria-describedby": `${attributes.id}-zone ${attributes["aria-describedby"]}`,
        type: "datetime-local",
        max: "9999-12-31T23:59",
        value: !Number.isNaN(ms) && clockIn(zone, ms).replace(/:00$/, ""),
        oninput: onValue((clock) => set(clock && timeOf(zone, clock))),
      }),
      h("small", { id: `${attributes.id}-zone` }, `In ${zone}.`));
  },
};

/**
 * A list whose items can be added and removed. Each has an `id`, which ties it to its elements.
 * `additions` has the label of each button that adds an item, and that item.
 */
function itemList({ state, set, schema }, noun, additions, renderItem) {
  const add = (item) => ({ target }) => {
    const group = target.closest("fieldset");
    set([...state, { ...item, id: Math.max(-1, ...state.map(({ id }) => id)) + 1 }]);
    group.querySelector(".edit-item:last-child input").focus();
  };
  const remove = (item) => ({ target }) => {
    const group = target.closest("fieldset");
    set(state.filter((other) => other !== item));
    group.querySelector(".edit-add button").focus();
  };
  const change = (item) => (parts) =>
    set(state.map((other) => (other === item ? { ...item, ...parts } : other)));
  const isFull = state.length >= (schema.maxItems ?? schema.maxProperties ?? Infinity);
  return [
    h("div.edit-items", { key: "items" }, state.map((item, at) =>
      h("div.edit-item", { key: item.id, role: "group", "aria-label": `${noun} ${at + 1}` },
        renderItem(item, change(item), at),
        button("×", remove(item), { "aria-label": `Remove ${noun} ${at + 1}` })))),
    !isFull && h("div.edit-add", { key: "add" },
      Object.entries(additions).map(([label, item]) => button(label, add(item)))),
  ];
}

/** The attributes of an input for one part of a value, which the API calls `path`. */
const partAttributes = ({ wrongPath, attributes }, path) => ({
  ...EXACT,
  name: path,
  "aria-invalid": path === wrongPath && "true",
  "aria-describedby": path === wrongPath && attributes["aria-describedby"],
});

const nameCell = (row, change, list) => h("input.edit-code", {
  ...EXACT,
  list,
  "aria-label": "Name",
  placeholder: "Name",
  value: row.name,
  oninput: onValue((name) => change({ name })),
});

// Enter saves, as in the inputs beside it. With Shift, it begins a second line.
function submitOnEnter(event) {
  const { key, shiftKey, isComposing, target } = event;
  if (key !== "Enter" || shiftKey || isComposing || target.value.includes("\n")) return;
  event.preventDefault();
  target.form.requestSubmit();
}

// An input would drop the line breaks of a value.
const valueCell = (slot, row, change) => h("textarea.edit-code", {
  ...partAttributes(slot, `${slot.attributes.name}.${row.name}`),
  "aria-label": "Value",
  placeholder: "Value",
  rows: lineCount(row.value, 1),
  oninput: onValue((value) => change({ value: withLineEnds(value, row.value) })),
  onkeydown: submitOnEnter,
}, row.value);

function maskedCell(slot, row, change) {
  const id = `${slot.attributes.name} ${row.id}`;
  // What is being typed into an empty cell stays in sight.
  if (!row.value) slot.unmasked.add(id);
  if (slot.unmasked.has(id)) return valueCell(slot, row, change);
  const unmask = ({ target: { parentElement: pair } }) => {
    slot.unmasked.add(id);
    change({});
    pair.querySelector("textarea").focus();
  };
  return button("•••••••• Show", unmask, {
    class: "edit-masked",
    name: `${slot.attributes.name}.${row.name}`,
    "aria-label": `Show the value of ${row.name}`,
  });
}

const filled = (rows) => rows.filter(({ name, value }) => name || value);

/**
 * An object of strings, with a row for each name.
 * @param {string} noun What a row is, such as "variable".
 * @param {{isSecret?: boolean}} [settings]
 * @returns {Control}
 */
export const pairs = (noun, { isSecret } = {}) => ({
  isSecret,
  layout: "group",
  read: (object) => Object.entries(object ?? {}).map(([name, value], id) => ({ id, name, value })),
  write: (rows) => Object.fromEntries(filled(rows).map(({ name, value }) => [name, value])),
  brief: (rows) => String(rows.length),
  mistake(rows) {
    const names = filled(rows).map(({ name }) => name);
    if (names.includes("")) return `Each ${noun} needs a name.`;
    const repeated = names.find((name, at) => names.indexOf(name) < at);
    return repeated && `Two rows have the name ${repeated}.`;
  },
  render: (slot) => itemList(slot, noun, { [`Add ${noun}`]: { name: "", value: "" } },
    (row, change) => h("div.edit-pair", nameCell(row, change),
      (isSecret ? maskedCell : valueCell)(slot, row, change))),
});

/** Each of the words once, with the number of nodes that have it. */
function withNodeCounts(words) {
  const counts = new Map();
  for (const word of words) counts.set(word, (counts.get(word) ?? 0) + 1);
  return [...counts].map(([word, number]) => [word, count(number, "node")]);
}

function tagCells(slot, row, change) {
  const id = `${slot.attributes.id}-${row.id}`;
  const known = slot.nodes.flatMap(Object.entries);
  const values = known.filter(([name]) => name === row.name).map(([, value]) => value);
  return h("div.edit-pair", nameCell(row, change, `${id}-names`),
    h("input.edit-code", {
      ...partAttributes(slot, `tags.${row.name}`),
      "aria-label": "Value",
      placeholder: "Value",
      list: `${id}-values`,
      value: row.value,
      oninput: onValue((value) => change({ value })),
    }),
    datalist(`${id}-names`, withNodeCounts(known.map(([name]) => name))),
    datalist(`${id}-values`, withNodeCounts(values)));
}

/** @type {Control} Tags, with those of the nodes as suggestions. */
export const tags = {
  ...pairs("tag"),
  render: (slot) => itemList(slot, "tag", { "Add tag": { name: "", value: "" } },
    (row, change) => tagCells(slot, row, change)),
};

const headerRow = (line, id) => {
  const [, name, value] = line.match(/^([^:]*):?\s*([^]*)$/);
  return { id, name, value, line };
};

function headerRows(json) {
  try {
    return JSON.parse(json).map(headerRow);
  } catch {
    // There are none, or they are masked for a caller who cannot save the job.
    return [];
  }
}

const headerName = ({ name }) => name.replace(/:\s*$/, "").trim();
const headerList = (list) => (list.length > 0 ? JSON.stringify(list) : null);

/** @type {Control} The headers of a request, which the API has as JSON in a string. */
export const headers = {
  ...pairs("header", { isSecret: true }),
  read: headerRows,
  write: (rows) => headerList(filled(rows).map((row) => {
    const before = headerRow(row.line ?? "");
    const isKept = before.name === row.name && before.value === row.value;
    return isKept ? row.line : `${headerName(row)}: ${row.value}`;
  })),
  // A header may be repeated.
  mistake: (rows) => rows.some((row) => headerName(row).includes(":"))
    && "The name of a header cannot contain a colon.",
  parts: {
    split: (json) => Map.groupBy(headerRows(json).map(({ line }) => line),
      (line) => headerName(headerRow(line)).toLowerCase()),
    join: (parts) => headerList(parts.flatMap(([, list]) => list)),
  },
};

const SECRET_WAYS = { file: "File", env: "Variable", header: "Header" };

function secretCells(slot, row, change) {
  const [, way, target] = row.value.match(/^([^:]*):?([^]*)$/);
  const label = way === "env" ? "Name of the variable" : "Name of the header";
  const choose = (chosen) => change({ value: chosen === "file" ? chosen : `${chosen}:${target}` });
  return h("div.edit-pair", nameCell(row, change), h("div.edit-row",
    h("select", { "aria-label": "Passed as", oninput: onValue(choose) }, options(SECRET_WAYS, way)),
    way !== "file" && h("input.edit-code", {
      ...partAttributes(slot, `${slot.attributes.name}.${row.name}`),
      "aria-label": label,
      placeholder: way === "env" ? "PASSWORD" : "X-Key",
      value: target,
      oninput: onValue((typed) => change({ value: `${way}:${typed}` })),
    })));
}

const namedSecrets = (rows) => rows.filter(({ name, value }) => name || value !== "file");

/** @type {Control} The names of secrets, and how the job gets each. */
export const secrets = {
  ...pairs("secret"),
  write: (rows) => pairs("secret").write(namedSecrets(rows)),
  mistake: (rows) => pairs("secret").mistake(namedSecrets(rows)),
  render: (slot) => itemList(slot, "secret", { "Add secret": { name: "", value: "file" } },
    (row, change) => secretCells(slot, row, change)),
};

function paramCells(slot, row, change) {
  const part = (name, label, placeholder, more) => h("input.edit-code", {
    ...partAttributes(slot, `params.${row.name}.${name}`),
    ...more,
    "aria-label": label,
    placeholder,
    value: asText(row[name]),
    oninput: onValue((typed) => change({ [name]: typed })),
  });
  const isRequired = row.default === null;
  return h("div.edit-rule",
    h("div.edit-pair", nameCell(row, change), isRequired
      ? part("default", "Default", "No default", { key: "none", disabled: true })
      : part("default", "Default", "Default")),
    part("pattern", "Pattern", "Pattern, such as [0-9a-z-]+"),
    h("label.edit-inline",
      tickBox(isRequired, (isOn) => change({ default: isOn ? null : "" })),
      "Each run must set it"));
}

const paramRows = (rows) => rows.map((row) => ({ ...row, value: row.default || row.pattern }));

/** @type {Control} The parameters of a job. */
export const params = {
  ...pairs("parameter"),
  read: (object) => Object.entries(object ?? {})
    .map(([name, parts], id) => ({ id, name, default: null, ...parts })),
  write: (rows) => Object.fromEntries(filled(paramRows(rows)).map((row) => {
    const parts = Object.entries({ default: row.default, pattern: row.pattern || null });
    return [row.name, Object.fromEntries(parts.filter(([, text]) => text !== null))];
  })),
  mistake: (rows) => pairs("parameter").mistake(paramRows(rows)),
  render: (slot) => itemList(slot, "parameter", { "Add parameter": { name: "", default: "" } },
    (row, change) => paramCells(slot, row, change)),
};

const RECIPIENT_KINDS = { mail: "Mail addresses", webhook: "Webhook URL", command: "Program" };
const EVENTS = {
  failure: "Failure",
  recovery: "Recovery",
  missed: "Missed run",
  late: "Late",
  long: "Long run",
  start: "Start",
  success: "Success",
  output: "Any output",
};
const DEFAULT_EVENTS = ["failure", "recovery", "missed", "late", "long"];

const kindsOf = (rule) => Object.keys(RECIPIENT_KINDS).filter((kind) => kind in rule);
// This rule stands for no notifications at all.
const isSilent = (rules) => rules.length === 1 && kindsOf(rules[0]).length === 0;

function ruleCells(slot, rule, change, at) {
  const part = (name, label, more) => h("label", label, h("input", {
    ...partAttributes(slot, `${slot.attributes.name}[${at}].${name}`),
    ...more,
    value: asText(rule[name]),
    oninput: onValue((value) => change({ [name]: value })),
  }));
  const events = rule.on ?? DEFAULT_EVENTS;
  const toggle = (event) => (isOn) =>
    change({ on: isOn ? [...events, event] : events.filter((other) => other !== event) });
  const known = slot.schema.items.properties.on.items.enum;
  return h("div.edit-rule",
    kindsOf(rule).map((kind) => part(kind, RECIPIENT_KINDS[kind])),
    h("div.edit-choices", { role: "group", "aria-label": "Events" }, known.map((event) =>
      h("label", tickBox(events.includes(event), toggle(event), { value: event }),
        EVENTS[event] ?? event))),
    h("div.edit-row",
      part("after", "After failures in a row", { type: "number", min: 1, placeholder: 1 }),
      part("remind", "Remind every", { placeholder: "Never" })));
}

/** @type {Control} The rules of `notify`: who hears of which events. */
export const recipients = {
  layout: "group",
  read: (rules) => (rules ?? []).map((rule, id) => ({ ...rule, id })),
  write: (rules) => rules
    .filter((rule) => kindsOf(rule).length === 0 || kindsOf(rule).some((kind) => rule[kind]))
    .map((rule) => Object.fromEntries(
      Object.entries(rule).filter(([part, value]) => part !== "id" && value !== ""))),
  brief: (rules) => (isSilent(rules) ? "none" : String(rules.length)),
  parts: {
    split: (rules) =>
      Map.groupBy(rules ?? [], (rule) => kindsOf(rule).map((kind) => rule[kind]).join(", ")),
    join: (parts) => parts.flatMap(([, rules]) => rules),
  },
  render(slot) {
    const { state, set } = slot;
    const additions = {
      "Add mail": { mail: "" }, "Add webhook": { webhook: "" }, "Add program": { command: "" },
    };
    const silence = (isOn) => set(isOn ? [{ id: 0, on: [] }] : []);
    return [
      !isSilent(state) && itemList(slot, "recipient", additions,
        (rule, change, at) => ruleCells(slot, rule, change, at)),
      (state.length === 0 || isSilent(state)) && h("label.edit-inline",
        tickBox(isSilent(state), silence, { name: "notify_nobody" }), "Notify nobody"),
    ];
  },
};

const PROCESSORS = { log: "Log of the agent", syslog: "Syslog", files: "A file for each run" };

/** @type {Control} Where else the output goes. Processors of Dkron that have no effect stay. */
export const processors = {
  layout: "group",
  read: (value) => value ?? {},
  write: (state) => state,
  brief: (state) => Object.keys(state).join(", "),
  render({ state, set, attributes: { name } }) {
    const toggle = (chosen) => (isOn) => set(isOn
      ? { ...state, [chosen]: {} }
      : Object.fromEntries(Object.entries(state).filter(([other]) => other !== chosen)));
    return [
      h("div.edit-choices", Object.entries(PROCESSORS).map(([one, label]) => h("label",
        tickBox(Boolean(state[one]), toggle(one), { name: `${name}.${one}` }), label))),
      state.files && h("label.edit-part", "Directory of the files", h("input.edit-code", {
        ...EXACT,
        name: `${name}.files.log_dir`,
        placeholder: "/var/log/dkron",
        value: state.files.log_dir,
        oninput: onValue((log_dir) => set({ ...state, files: { ...state.files, log_dir } })),
      })),
    ];
  },
};
