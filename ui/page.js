// Shows one view at a time and keeps it up to date.
//
// A view is an object: `load` queries the API, and `render` builds elements from the result. The
// `command` shows the same in a terminal. If `isLive` returns true, the view is loaded again soon.

import { get, now, request, setToken } from "./api.js";
import { form, h, input, update } from "./dom.js";
import { mark, short } from "./text.js";

const TICK_MS = 1_000;
const LIVE_MS = 2_000;
const QUIET_MS = 4_000;
const NOTICE_MS = 12_000;
// The roles that include each right.
const ROLES = {
  audit: ["audit", "write", "admin"],
  run: ["run", "write", "admin"],
  write: ["write", "admin"],
  admin: ["admin"],
};

export const $ = (id) => document.getElementById(id);

// The wanted view, and what is on the screen: a view, its data, and when they were read.
let view = null;
let shown = {};
let timer = 0;
// What the agent says about itself, the cluster, and the role of the caller.
let agent = {};
// The roles of the caller with their scopes; empty until they are read.
let roles = [];

const allows = (needed) => ({ role }) => ROLES[needed].includes(role);
const hasScope = ({ jobs, user, node }) => jobs?.length || user || node;

/** Whether the caller has this right for some jobs. What it may not do is not on the page. */
export const may = (needed) => roles.some(allows(needed));

/** The same for what concerns all jobs. */
export const mayForAll = (needed) => roles.filter((role) => !hasScope(role)).some(allows(needed));

async function readRoles() {
  try {
    return (await get("/whoami")).roles;
  } catch (failure) {
    // An older agent has one role for all jobs.
    if (failure.status === 404) return [{ role: agent.role }];
    throw failure;
  }
}

/** Goes to another view. The old one stays on the screen until the new one has its data. */
export function open(next) {
  view = next;
  refresh();
}

const isLive = () => shown.view === view && view.isLive?.(shown.data);

/** Loads the data of the view, and schedules the next refresh. */
export async function refresh(isByTimer) {
  clearTimeout(timer);
  const requested = view;
  $("bar").hidden = false;
  try {
    ({ agent } = await get(""));
    if (roles[0]?.role !== agent.role) roles = await readRoles();
    const data = await requested.load(agent);
    const pause = agent.paused === "true" && await get("/pause");
    if (requested !== view) return;
    const isNew = shown.view !== requested;
    shown = { view: requested, data, at: now() };
    update($("trouble"), [!agent.leader && leaderless(), pause && paused(pause)]);
    if (isNew) $("main").replaceChildren();
    draw(isByTimer);
    if (isNew) arrive();
  } catch (failure) {
    // Other errors are bugs in the page.
    if (failure.status === undefined) throw failure;
    if (requested !== view) return;
    update($("trouble"), [failure.status === 401 ? askToken(failure) : complain(failure)]);
  } finally {
    if (requested === view) {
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
  " No jobs start until one is elected; missed due times are then caught up.");

const paused = ({ note, since }) => h("p",
  mark("paused", "All schedules are paused"), ` since ${short(since)}${note && `: ${note}`}`);

const complain = ({ message }) => h("p",
  mark("lost", message), shown.view === view && ` Last updated: ${short(shown.at)}.`, " ",
  h("button", { onclick: () => refresh() }, "Retry"));

function askToken({ message }) {
  const enter = ({ token }) => {
    setToken(token.trim());
    roles = [];
    refresh();
  };
  return form(enter, message, input("token", "Token", "", { type: "password", autofocus: true }),
    h("button", "Continue"));
}

/** Shows a message with the equivalent command. Returns a function that dismisses it. */
export function notice(text, command, more) {
  const close = () => note.remove();
  const note = h("p.notice", h("span", text), h("code", command), more,
    h("button", { "aria-label": "Close", onclick: close }, "×"));
  $("notices").append(note);
  setTimeout(close, NOTICE_MS);
  return close;
}

/** Sends a change, and reports the result. Returns the response, or null after an error. */
export async function send(command, done, path, { method = "POST", body } = {}) {
  try {
    const response = await (await request(method, path, { body })).json();
    notice(done, command);
    return response;
  } catch (failure) {
    notice(failure.message, command);
    return null;
  } finally {
    refresh();
  }
}

// The confirmation that a button is waiting for.
let question = null;

/**
 * A button that sends a change. The footer shows the equivalent command. If the change cannot be
 * undone, the button `asks` first. `then` gets the response of the API.
 */
export function action(label, command, done, path, { asks, then, attributes, ...options } = {}) {
  const isAsked = asks && question === asks;
  const click = async ({ detail }) => {
    // The second click of a double click is not a confirmation.
    if (detail > 1) return;
    question = isAsked ? null : asks;
    draw();
    if (question) return;
    const response = await send(command, done, path, options);
    if (response) then?.(response);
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
// Durations advance between two responses.
setInterval(() => {
  if (!document.hidden && isLive()) draw(true);
}, TICK_MS);
