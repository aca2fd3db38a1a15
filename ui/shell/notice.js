// The message in the footer that says what an action has done.

import { $, h } from "../base/dom.js";

/** How long a message stays on the page. */
const NOTICE_MS = 12_000;
/** An action may open the view of its result so soon after its message. */
const RESULT_MS = 2_000;

let shownAt = 0;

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
  shownAt = Date.now();
  if (!stays) setTimeout(close, NOTICE_MS);
}

// A message belongs to the view in which it was shown.
addEventListener("hashchange", () => {
  if (Date.now() - shownAt > RESULT_MS) $("notices").replaceChildren();
});
