// The one way to change something: a dry run, a dialog that shows its effect, then the change.

import { differences } from "../base/changes.js";
import { $, form, h, update } from "../base/dom.js";
import { mark } from "../base/states.js";
import { count, listed, sentence, withLocalTime } from "../base/text.js";
import { notice } from "../shell/notice.js";
import { refreshAfterChange } from "../shell/page.js";
import { commit, preview } from "./requests.js";

/** @typedef {import("./requests.js").Change} Change */

/**
 * @typedef {object} Action
 * @property {string} verb the label of its buttons
 * @property {string} title of its dialog
 * @property {import("../base/dom.js").Child} [text] what it means, whatever the agent says
 * @property {() => Element[]} [fields]
 * @property {() => Promise<?Action>} [refine] may find the action to offer in its place
 * @property {(values: object) => Change[] | Promise<Change[]>} changes
 * @property {(values: object) => string} command what does the same in a terminal
 * @property {boolean} [isLight] whether a click is enough if the dry run finds no consequence
 * @property {boolean} [isDrastic] whether only its button confirms it, and not Enter in a field
 */

/** How soon a dry run is repeated after a refusal that may pass. */
const AGAIN_MS = 2_000;
/** The pause in the typing after which the effect is shown anew. */
const TYPING_MS = 600;
const PASSING = [0, 409, 502, 503, 504];
/** A message counts more successes than these. */
const REPORTED_MAX = 5;

// What was typed into dialogs that were cancelled, by their titles.
const drafts = new Map();
// The titles of the actions that wait for the agent. A second click must not repeat them.
const pending = new Set();

/**
 * The button for an action. A shortcut, which is easily hit by mistake, always opens the dialog.
 * @param {Action} action
 * @param {object} [attributes]
 * @param {string} [label]
 * @returns {Element}
 */
export const button = (action, attributes, label = action.verb) => h("button", {
  type: "button",
  key: label,
  "data-command": action.command({}),
  onclick: ({ isTrusted, detail: clicks }) => clicks < 2 && begin(action, !isTrusted),
  ...attributes,
}, label);

async function begin(action, isByShortcut) {
  if (pending.has(action.title)) return;
  pending.add(action.title);
  $("progress").hidden = false;
  try {
    const dialog = new Confirmation(await action.refine?.() ?? action);
    await dialog.tryOut();
    const isPlain = dialog.action.isLight && !isByShortcut && !dialog.previews.some(needsConsent);
    if (!isPlain || !await dialog.send()) dialog.show();
  } catch (failure) {
    if (failure.status === undefined) throw failure;
    notice(mark("failed", sentence(failure.message)), action.command({}), { stays: true });
  } finally {
    pending.delete(action.title);
    $("progress").hidden = true;
  }
}

// Only some routes tell their effect.
const needsConsent = ({ change, failure, obstacle, awaited, body }) => Boolean(failure || obstacle
  || awaited || (body.effect ? body.effect.consequences.length : change.startsRun));

class Confirmation {
  constructor(action) {
    const { title, text, fields, isDrastic } = action;
    this.action = action;
    this.key = crypto.getRandomValues(new Uint32Array(4)).join("-");
    this.previews = [];
    this.effect = h("div.effect", { role: "status", tabindex: 0, "aria-label": "Effect" });
    this.error = h("div", { role: "alert" });
    this.confirm = h(`button.${isDrastic ? "asks" : "main"}`, { autofocus: !fields && !isDrastic });
    const cancel = h("button",
      { type: "button", autofocus: !fields && isDrastic, onclick: () => this.dialog.close() },
      "Cancel");
    this.form = form(() => this.submit(), fields?.(), this.effect, this.error,
      h("div.tools", this.confirm, cancel));
    this.form.onchange = () => this.tryOut();
    this.form.oninput = () => {
      drafts.set(title, this.values());
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.dialog.open && this.tryOut(), TYPING_MS);
    };
    this.form.onkeydown = (event) => this.press(event);
    this.dialog = h("dialog", { "aria-label": title, onclose: () => this.dialog.remove() },
      h("h2", title), text && h("p.off", text), this.form);
    const draft = drafts.get(title);
    for (const field of draft ? this.form.querySelectorAll("input:not([type]), select") : []) {
      field.value = draft[field.name] ?? field.value;
    }
  }

  values() {
    return Object.fromEntries(new FormData(this.form));
  }

  show() {
    document.body.append(this.dialog);
    this.dialog.showModal();
    // What is typed must replace a preset, and not extend it.
    if (document.activeElement.matches("input:not([type])")) document.activeElement.select();
  }

  press(event) {
    if (event.key !== "Enter") return;
    // The key that has opened the dialog may still be down.
    if (event.repeat) event.preventDefault();
    if (this.action.isDrastic && !event.target.matches("button")) {
      event.preventDefault();
      this.confirm.focus();
    }
  }

  // Ends when the effect of the newest values is shown.
  tryOut() {
    clearTimeout(this.timer);
    const trying = Promise.resolve(this.action.changes(this.values())).then(preview)
      .then((previews) => (this.trying === trying ? this.showEffect(previews) : this.trying));
    this.trying = trying;
    return trying;
  }

  showEffect(previews) {
    this.previews = previews;
    const isRefused = previews.every(({ failure }) => failure);
    update(this.effect, effectOf(previews));
    this.confirm.textContent = this.action.verb + (this.isForced() ? " anyway" : "");
    // Other values may be accepted.
    this.confirm.disabled = isRefused && !this.action.fields;
    if (isRefused && PASSING.includes(previews[0]?.failure.status)) {
      this.timer = setTimeout(() => this.dialog.open && this.tryOut(), AGAIN_MS);
    }
  }

  isPossible() {
    return this.previews.some(({ failure }) => !failure)
      && !this.previews.some(({ failure, change }) => failure && change.isEssential);
  }

  isForced() {
    return this.previews.some(({ obstacle }) => obstacle);
  }

  // What needs consent, apart from the open runs, which come and go.
  concerns() {
    return this.previews.flatMap(({ change, obstacle, awaited, body }) => [
      obstacle,
      awaited && "awaited",
      change.needsSameJob && body?.version,
      ...(body?.effect?.consequences ?? []).map(({ kind }) => kind !== "open_runs" && kind),
    ].filter(Boolean).map((concern) => `${change.path} ${concern}`));
  }

  // The dialog may have been open for long, so the dry run is repeated.
  async submit() {
    if (this.form.ariaBusy) return;
    this.form.ariaBusy = "true";
    this.error.replaceChildren();
    const seen = new Set(this.concerns());
    await this.tryOut();
    if (this.concerns().some((concern) => !seen.has(concern))) {
      this.error.append(mark("warning", "The effect has changed. Check it, and confirm again."));
    } else if (this.dialog.open && this.isPossible()) {
      if (await this.send()) this.dialog.close();
    }
    this.form.ariaBusy = null;
  }

  // Returns whether anything was done.
  async send() {
    const command = this.action.command(this.values()) + (this.isForced() ? " --force" : "");
    const results = await commit(this.previews, this.key);
    const made = results.filter(({ failure }) => !failure);
    for (const { change, response } of made) change.then?.(response);
    refreshAfterChange();
    if (!made.length) {
      this.error.replaceChildren(mark("failed", sentence(results[0].failure.message)));
      await this.tryOut();
      return false;
    }
    drafts.delete(this.action.title);
    const stays = results.some(({ failure, change, body }) => failure || change.hasFailed?.(body));
    notice(report(results), command, { stays });
    return true;
  }
}

// Hundreds of callbacks have the same few remarks.
function effectOf(previews) {
  const entries = new Map();
  for (const preview of previews) {
    const remarks = remarksOn(preview, previews);
    const { subject } = preview.change;
    const text = remarks.map((remark) => remark.textContent).join("\n");
    const key = previews.length > REPORTED_MAX ? text : preview;
    if (text) entries.set(key, { remarks, names: [...entries.get(key)?.names ?? [], subject] });
  }
  const hasNames = previews.some(({ change }) => change.subject !== previews[0].change.subject);
  return [...entries.values()].map(({ remarks, names }) =>
    h("div", hasNames && h("b.name", listed([...new Set(names)], REPORTED_MAX)), remarks));
}

function remarksOn({ change, failure, obstacle, awaited, response, body }, all) {
  const { consequences = [], changes = [] } = body?.effect ?? {};
  const isOneOfMany = all.some((other) => other.change.subject !== change.subject);
  const startsParent = ({ change: { subject, job = subject }, failure: refusal }) =>
    job === body?.parent_job && !refusal;
  const runsTwice = isOneOfMany && change.startsRun && !obstacle && !body?.disabled
    && body?.parent_on !== "failure" && all.some(startsParent);
  const after = runsTwice ? body.parent_job : awaited && nextSuccessOf(awaited);
  return [
    after && h("p", mark("warning", `It runs twice: now, and after ${after}.`)),
    failure && h("p", mark("failed", sentence(failure.message))),
    obstacle && h("p", mark("warning", sentence(obstacle))),
    response?.headers.has("X-Unchanged") && h("p", "Nothing changes."),
    ...consequences.filter(({ hint }) => !hint).map(({ text }) => h("p", sentence(text))),
    ...(body && change.foresee?.(body) || []).map((text) => h("p", text)),
    ...warningsIn(body),
    change.needsSameJob && changes.length > 0 && differences(changes),
  ].filter(Boolean);
}

const nextSuccessOf = ({ name, hasProblem }) => `the next success or rerun of ${name}, which `
  + (hasProblem ? "needs attention" : "has an open run");

const warningsIn = (body) => (body?.warnings ?? [])
  .map((warning) => h("p", mark("warning", sentence(withLocalTime(warning)))));

function report(results) {
  const failed = results.filter(({ failure }) => failure);
  const made = results.filter(({ failure }) => !failure);
  // A job may have several due times that are rerun.
  const jobs = new Set(made.map(({ change }) => change.job ?? change.subject ?? change));
  return [
    failed.map(({ change, failure }) =>
      h("div", mark("failed", `${change.subject}: ${failure.message}`))),
    made.length > REPORTED_MAX ? `Done for ${count(jobs.size, "job")}.` : made.map(successOf),
  ];
}

function successOf({ change: { done, unchanged = done }, response, body }) {
  const message = response.headers.has("X-Unchanged") ? unchanged : done;
  return h("div", typeof message === "function" ? message(body) : message, warningsIn(body));
}

addEventListener("hashchange", () => document.querySelector("dialog[open]")?.close());
