// Shows one view at a time and keeps it up to date.
//
// A view is an object: `load` asks the API, and `render` makes elements of what that returned. The
// `command` shows the same in a terminal. If `isLive` returns true, the view is loaded again soon.

import { ask, get, now, setToken } from "./api.js";
import { form, h, input, update } from "./dom.js";
import { mark, short } from "./text.js";

const TICK_MS = 1_000;
const LIVE_MS = 2_000;
const QUIET_MS = 4_000;
const NOTICE_MS = 12_000;
const ROLES = ["read", "run", "write", "admin"];

export const $ = (id) => document.getElementById(id);

// The wanted view, and what is on the screen: a view, its data, and when they were read.
let view = null;
let shown = {};
let timer = 0;
// What the agent says about itself, the cluster, and the role of the caller.
let agent = {};

/** Whether the caller has this role, or a higher one. What it may not do is not on the page. */
export const may = (needed) => ROLES.indexOf(agent.role) >= ROLES.indexOf(needed);

/** Goes to another view. The old one stays on the screen until the new one has its data. */
export function open(next) {
  view = next;
  refresh();
}

const isLive = () => shown.view === view && view.isLive?.(shown.data);

/** Loads the data of the view, and schedules the next refresh. */
export async function refresh(isByTimer) {
  clearTimeout(timer);
  const asked = view;
  $("bar").hidden = false;
  try {
    ({ agent } = await get(""));
    const data = await asked.load(agent);
    const pause = agent.paused === "true" && await get("/pause");
    if (asked !== view) return;
    const isNew = shown.view !== asked;
    shown = { view: asked, data, at: now() };
    update($("trouble"), [!agent.leader && leaderless(), pause && paused(pause)]);
    if (isNew) $("main").replaceChildren();
    draw(isByTimer);
    if (isNew) arrive();
  } catch (refusal) {
    // Others are mistakes of the page.
    if (refusal.status === undefined) throw refusal;
    if (asked !== view) return;
    update($("trouble"), [refusal.status === 401 ? askToken(refusal) : complain(refusal)]);
  } finally {
    if (asked === view) {
      $("bar").hidden = true;
      const wait = $("trouble").firstChild || isLive() ? LIVE_MS : QUIET_MS;
      if (!document.hidden) timer = setTimeout(() => refresh(true), wait);
    }
  }
}

export function draw(isByTimer) {
  if (shown.view !== view) return;
  document.title = `${view.title} · bellwether`;
  $("command").textContent = view.command;
  update($("main"), [h("h1", { tabindex: -1 }, view.title), view.render(shown.data)], isByTimer);
}

// People with a screen reader or a keyboard begin where the new view begins.
function arrive() {
  scrollTo(0, 0);
  const first = !matchMedia("(pointer: coarse)").matches && $("main").querySelector("[data-first]");
  (first || $("main").firstChild).focus({ preventScroll: true });
}

const leaderless = () => h("p", mark("lost", "The cluster has no leader."),
  " Nothing starts meanwhile; what is due is caught up.");

const paused = ({ note, since }) => h("p",
  mark("paused", "All schedules are paused"), ` since ${short(since)}${note && `: ${note}`}`);

const complain = ({ message }) => h("p",
  mark("lost", message), shown.view === view && ` What you see is from ${short(shown.at)}.`, " ",
  h("button", { onclick: () => refresh() }, "Try again"));

function askToken({ message }) {
  const enter = ({ token }) => {
    setToken(token.trim());
    refresh();
  };
  return form(enter, message, input("token", "Token", "", { type: "password", autofocus: true }),
    h("button", "Continue"));
}

/** Says what has happened, with the command that does the same. Returns what takes it away. */
export function notice(text, command, more) {
  const close = () => note.remove();
  const note = h("p.notice", h("span", text), h("code", command), more,
    h("button", { "aria-label": "Close", onclick: close }, "×"));
  $("notices").append(note);
  setTimeout(close, NOTICE_MS);
  return close;
}

/** Sends a change, and says how it went. Returns the answer; null if it was refused. */
export async function send(command, done, path, { method = "POST", body } = {}) {
  try {
    const answer = await (await ask(method, path, { body })).json();
    notice(done, command);
    return answer;
  } catch (refusal) {
    notice(refusal.message, command);
    return null;
  } finally {
    refresh();
  }
}

// The confirmation that a button is waiting for.
let question = null;

/**
 * A button that sends a change. The foot of the page shows the command that does the same. If the
 * change cannot be undone, the button `asks` first. `then` gets the answer of the API.
 */
export function action(label, command, done, path, { asks, then, attributes, ...options } = {}) {
  const isAsked = asks && question === asks;
  const click = async ({ detail }) => {
    // The second click of a double click is no answer.
    if (detail > 1) return;
    question = isAsked ? null : asks;
    draw();
    if (question) return;
    const answer = await send(command, done, path, options);
    if (answer) then?.(answer);
  };
  const forget = () => {
    question = null;
    // The element may lose the focus because it is being removed.
    setTimeout(draw);
  };
  return h(isAsked ? "button.asks" : "button",
    { "data-command": command, onclick: click, onblur: isAsked && forget, ...attributes },
    isAsked ? `${asks} Yes` : label);
}

document.addEventListener("visibilitychange", () => {
  if (document.hidden) clearTimeout(timer);
  else refresh(true);
});
// Durations go on between two answers.
setInterval(() => {
  if (!document.hidden && isLive()) draw(true);
}, TICK_MS);
