// The message in the footer that says what an action has done.

import { $, h } from "../base/dom.js";

/** How long a message stays on the page. */
const NOTICE_MS = 12_000;

/**
 * Shows a message with the equivalent command, in place of the one before.
 * @param {import("../base/dom.js").Child} text
 * @param {string} command
 * @param {{stays?: boolean}} [options] whether it stays until it is closed or replaced
 */
export function notice(text, command, { stays } = {}) {
  const close = () => message.remove();
  const message = h("div.notice", h("div", { tabindex: 0 }, h("div", text), h("code", command)),
    h("button.plain", { "aria-label": "Close", onclick: close }, "×"));
  $("notices").replaceChildren(message);
  if (!stays) setTimeout(close, NOTICE_MS);
}
