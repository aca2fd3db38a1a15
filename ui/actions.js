// Buttons and dialogs that change something.

import { request } from "./api.js";
import { form, h } from "./dom.js";
import { draw, notice, refreshAfterChange } from "./page.js";
import { mark } from "./states.js";

/**
 * @typedef {object} Change
 * @property {string} path of the API
 * @property {string} [method] POST by default
 * @property {object} [body]
 * @property {string} command what does the same in a terminal
 * @property {string} done the message after a success
 * @property {(response: Response) => void} [then] is called after a success
 */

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
 * A button that asks for the details of a change in a dialog. After an error the dialog stays.
 * @param {string} verb the label of the button
 * @param {{title: string, text: string, fields: () => Element[]}} content
 * @param {(values: object) => Change} changeFor gets the values of the fields
 * @returns {Element}
 */
export function dialogAction(verb, { title, text, fields }, changeFor) {
  const show = () => {
    const error = h("p.broken", { role: "alert" });
    const submit = async (values) => {
      const failure = await attempt(changeFor(values));
      if (failure) error.replaceChildren(mark("failed", failure));
      else dialog.close();
    };
    const dialog = h("dialog", { "aria-label": title, onclose: () => dialog.remove() },
      h("h2", title), h("p.off", text),
      form(submit, fields(), error, h("div.tools", h("button.main", verb),
        h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"))));
    document.body.append(dialog);
    dialog.showModal();
  };
  return h("button", { key: verb, onclick: show, "aria-haspopup": "dialog" }, verb);
}

// Returns the message of the error, if there is one.
async function attempt({ path, method = "POST", body, command, done, then }) {
  if (pending.has(path)) return "The agent has not answered the last request yet.";
  pending.add(path);
  let response;
  try {
    response = await request(method, path, { body });
  } catch ({ status, message }) {
    return status ? message : `${message} The change may have been made.`;
  } finally {
    pending.delete(path);
    refreshAfterChange();
  }
  notice(done, command);
  then?.(response);
  return null;
}
