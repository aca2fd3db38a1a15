// The one way to change something: a dry run, a dialog that shows its effect, then the change.

import { $, form, h, update } from "../base/dom.js";
import { mark } from "../base/states.js";
import { sentence } from "../base/text.js";
import { notice } from "../shell/notice.js";
import { refreshAfterChange } from "../shell/page.js";
import { effectOf, reportOf } from "./report.js";
import { isPassing, preview } from "./requests.js";
import { Runner, isSuccess } from "./runner.js";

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
const CHANGED = "The effect has changed. Check it, and confirm again.";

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
    this.runner = new Runner();
    this.previews = [];
    this.effect = h("div.effect", { role: "status", tabindex: 0, "aria-label": "Effect" });
    this.error = h("div", { role: "alert" });
    this.progress = h("div.advance");
    this.confirm = h(`button.${isDrastic ? "asks" : "main"}`, { autofocus: !fields && !isDrastic });
    const cancel = h("button",
      { type: "button", autofocus: !fields && isDrastic, onclick: () => this.dialog.close() },
      "Cancel");
    this.form = form(() => this.submit(), fields?.(), this.effect, this.error, this.progress,
      h("div.tools", this.confirm, cancel));
    this.form.onchange = () => this.tryOut();
    this.form.oninput = () => {
      drafts.set(title, this.values());
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.dialog.open && this.tryOut(), TYPING_MS);
    };
    this.form.onkeydown = (event) => this.press(event);
    this.dialog = h("dialog", { "aria-label": title, onclose: () => this.close() },
      h("h2", title), text && h("p.off", text), this.form);
    const draft = drafts.get(title);
    for (const field of draft ? this.form.querySelectorAll("input:not([type])") : []) {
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

  close() {
    this.runner.stop();
    this.dialog.remove();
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
    const values = this.values();
    const trying = Promise.resolve(this.action.changes(values)).then(preview).then((previews) =>
      (this.trying === trying ? this.showEffect(previews, values) : this.trying));
    this.trying = trying;
    return trying;
  }

  showEffect(previews, values) {
    this.previews = previews;
    this.previewed = JSON.stringify(values);
    this.runner.note(previews);
    const isRefused = previews.every(({ failure }) => failure);
    update(this.effect, effectOf(previews));
    this.confirm.textContent = this.action.verb + (this.isForced() ? " anyway" : "");
    // Other values may be accepted.
    this.confirm.disabled = isRefused && !this.action.fields;
    if (previews.some(isPassing) || (isRefused && previews[0]?.failure.status === 409)) {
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

  async submit() {
    if (this.form.ariaBusy) return;
    this.form.ariaBusy = "true";
    this.error.replaceChildren();
    const shown = this.previews;
    if (this.previewed !== JSON.stringify(this.values()) || shown.some(isPassing)) {
      await this.tryOut();
    }
    if (this.dialog.open && this.isPossible() && await this.send(shown)) this.dialog.close();
    this.form.ariaBusy = null;
  }

  // Returns whether the action is over. Otherwise nothing was done, and the user may try again.
  async send(shown = this.previews) {
    const command = this.action.command(this.values()) + (this.isForced() ? " --force" : "");
    const ends = await this.run(shown);
    for (const { change, response } of ends.filter(isSuccess)) change.then?.(response);
    refreshAfterChange();
    const [{ change: first, failure }] = ends;
    const isOne = !this.runner.isStopped
      && ends.every(({ change }) => change.subject === first.subject);
    const isEach = (wanted) => isOne && ends.every(({ outcome }) => outcome === wanted);
    if (isEach("failed")) return this.askAgain(mark("failed", sentence(failure.message)));
    if (isEach("changed") && !first.saw) {
      this.runner.forget();
      return this.askAgain(mark("warning", CHANGED));
    }
    const isComplete = ends.every(isSuccess);
    if (isComplete) drafts.delete(this.action.title);
    const stays = !isComplete || ends.some(({ change, body }) => change.hasFailed?.(body));
    // The command would also change what was left out.
    notice(reportOf(ends), isComplete ? command : "", { stays });
    return true;
  }

  async run(shown) {
    const { length: max } = this.previews;
    const inputs = this.form.querySelectorAll("input, select, button:not([type])");
    let value = 0;
    const showProgress = () => update(this.progress, max > 1 && value < max ? [
      h("progress", { value, max, "aria-label": "Progress" }), h("span", `${value} of ${max}`),
    ] : []);
    // A dry run that is still under way would show the effect of a half-done action.
    clearTimeout(this.timer);
    this.trying = null;
    for (const input of inputs) input.disabled = max > 1;
    showProgress();
    const ends = await this.runner.run(this.previews, shown, () => {
      value += 1;
      showProgress();
    });
    for (const input of inputs) input.disabled = false;
    return ends;
  }

  async askAgain(reason) {
    await this.tryOut();
    this.error.replaceChildren(reason);
    return false;
  }
}

addEventListener("hashchange", () => document.querySelector("dialog[open]")?.close());
