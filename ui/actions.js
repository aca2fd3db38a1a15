// Buttons and dialogs that change something.

import { request } from "./api.js";
import { form, h } from "./dom.js";
import { draw, notice, refreshAfterChange } from "./page.js";
import { mark } from "./states.js";
import { sentence, withLocalTime } from "./text.js";

/**
 * @typedef {object} Change
 * @property {string} path of the API
 * @property {string} [method] POST by default
 * @property {object} [body]
 * @property {string} command what does the same in a terminal
 * @property {string} done the message after a success
 * @property {string} [unchanged] the message if the agent has left all as it was
 * @property {(response: Response) => void} [then] is called after a success
 */

/** @typedef {{title: string, text: string, fields: () => Element[]}} DialogContent */

// The paths of the changes that have no response yet. A second click must not repeat them.
const pending = new Set();
// The command of the button that waits for a confirmation.
let unconfirmed = null;

/**
 * Sends a change, and reports the result.
 * @param {Change} change
 * @returns {Promise<void>}
 */
export async function send(change) {
  const failure = await attempt(change);
  if (failure) notice(mark("failed", failure), change.command);
}

/**
 * Ends the selection of jobs, sends a change for each, and reports all results in one message.
 * @param {string[]} names
 * @param {(name: string) => Change} changeFor
 * @param {string} command
 * @returns {Promise<void>}
 */
export async function sendToEach(names, changeFor, command) {
  for (const box of document.querySelectorAll("td :checked")) box.checked = false;
  const results = await Promise.all(names.map((name) => exchange(changeFor(name))));
  refreshAfterChange();
  notice(results.map(({ failure, report }, at) =>
    h("div", report ?? mark("failed", `${names[at]}: ${failure}`))), command);
}

/**
 * A button that sends a change. With a `question`, it asks that first.
 * @param {string} label
 * @param {Change} change
 * @param {{question?: string, attributes?: object}} [options]
 * @returns {Element}
 */
export function action(label, change, { question, attributes } = {}) {
  const isAsking = question && unconfirmed === change.command;
  const click = ({ detail: clicks }) => {
    // The second click of a double click is not a confirmation.
    if (clicks > 1) return;
    unconfirmed = question && !isAsking ? change.command : null;
    draw();
    if (!unconfirmed) send(change);
  };
  const forget = () => {
    unconfirmed = null;
    // The element may lose the focus because it is being removed.
    setTimeout(draw);
  };
  return h("button", {
    key: change.command,
    "data-command": change.command,
    onclick: click,
    ...attributes,
    ...(isAsking && { class: "asks", onblur: forget }),
  }, isAsking ? `${question} Yes` : label);
}

/**
 * A button that asks for the details of a change in a dialog.
 * @param {string} verb the label of the button
 * @param {DialogContent} content
 * @param {(values: object) => Change} changeFor gets the values of the fields
 * @param {object} [attributes]
 * @returns {Element}
 */
export const dialogAction = (verb, content, changeFor, attributes) => h("button", {
  ...attributes,
  key: verb,
  onclick: () => showDialog(verb, content, (values) => attempt(changeFor(values))),
  "aria-haspopup": "dialog",
}, verb);

/**
 * Opens a dialog. It stays if `apply` returns the message of an error.
 * @param {string} verb the label of its button
 * @param {DialogContent} content
 * @param {(values: object) => Promise<?string>} apply gets the values of the fields
 */
export function showDialog(verb, { title, text, fields }, apply) {
  const error = h("p.broken", { role: "alert" });
  const submit = async (values) => {
    const failure = await apply(values);
    if (failure) error.replaceChildren(mark("failed", failure));
    else dialog.close();
  };
  const dialog = h("dialog", { "aria-label": title, onclose: () => dialog.remove() },
    h("h2", title), h("p.off", text),
    form(submit, fields(), error, h("div.tools", h("button.main", verb),
      h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"))));
  document.body.append(dialog);
  dialog.showModal();
}

// Returns the message of the error, if there is one.
async function attempt(change) {
  const { failure, report, response } = await exchange(change);
  refreshAfterChange();
  if (failure) return failure;
  notice(report, change.command);
  change.then?.(response);
  return null;
}

async function exchange({ path, method = "POST", body, done, unchanged = done }) {
  if (pending.has(path)) return { failure: "The agent has not answered the last request yet." };
  pending.add(path);
  try {
    const response = await request(method, path, { body });
    const warnings = (await response.json().catch(() => null))?.warnings ?? [];
    const report = [response.headers.has("X-Unchanged") ? unchanged : done,
      warnings.map((warning) => h("div", mark("warning", sentence(withLocalTime(warning)))))];
    return { report, response };
  } catch ({ status, message }) {
    return { failure: status ? message : `${message} The change may have been made.` };
  } finally {
    pending.delete(path);
  }
}
