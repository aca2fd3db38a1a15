// Shows one view at a time and keeps it up to date, or else marks it as outdated.

import { NO_RESPONSE, forgetResponses, get, now, query } from "../base/api.js";
import { $, h, joined, update } from "../base/dom.js";
import { carriedText } from "../base/filter.js";
import { banner } from "../base/states.js";
import { short } from "../base/text.js";
import {
  checkIdentity, doubtIdentity, showIdentity, signInForm, takeEndOfToken,
} from "./caller.js";
import { recallScroll, restoreScroll } from "./scroll.js";
import { countProblems, doubtCount, setTitle } from "./title.js";

/**
 * @typedef {object} View
 * @property {string} title
 * @property {string} command what shows the same in a terminal
 * @property {() => Promise<any>} load queries the API
 * @property {(data: any, agent: object) => any} render builds elements from the result of `load`
 *   and the state of the node that serves the page
 * @property {(data: any, agent: object) => any} [tools] builds the buttons beside the title
 * @property {(data: any) => any} [lead] builds what a narrow screen has before those buttons
 * @property {(data: any, agent: object) => any} [verdict] replaces the title while the agent
 *   responds; a view that has one reports a missing leader itself
 * @property {(data: any) => boolean} [isLive] whether the view is to be loaded again soon
 * @property {Array<[string, string]>} [parents] the title and the address of the views above it
 */

export const NO_LEADER = "This server reaches no leader";
export const WITHOUT_LEADER = "Without a leader no jobs start; the key catchup of each job says"
  + " what runs afterwards. This page may lack recent changes.";

const TICK_MS = 1_000;
const LIVE_MS = 2_000;
const QUIET_MS = 4_000;
const GATHER_MS = 30;
/** A view is marked after so long without a response. A later response still counts. */
const PATIENCE_MS = 5_000;
/** How often each tab, also a hidden one, asks whether its caller has kept all rights. */
const CALLER_MS = 3_000;
const REFUSING = [401, 403, 429];

// The wanted view, and what is on the screen: a view with its data and their time, or a title.
let view = null;
let shown = {};
let timer = 0;
// Why the last request has failed, and since when one waits: for the view, and for the caller.
const ofView = { error: null, askedAt: null };
const ofCaller = { error: null, askedAt: null };
// The parts in the background have the same keys. Each maps to the last refresh that wanted it.
const parts = new Map();
// Counts the refreshes, so that a slow one cannot overwrite a later one.
let lastRefresh = 0;
// Counts the changes that this page has made.
let changes = 0;
let drawTimer = 0;
let pauseBanner = null;
const pauseBox = h("div", { key: "pause" });

/**
 * Sets what is shown above each view while all schedules are paused.
 * @param {() => Promise<Element | false>} make
 */
export function setPauseBanner(make) {
  pauseBanner = make;
}

/**
 * Goes to another view. The old one stays on the screen until the new one has its data.
 * @param {View} next
 * @returns {Promise<void>}
 */
export function open(next) {
  view = next;
  recallScroll();
  return refresh();
}

/**
 * Loads the data of the view, and schedules the next refresh.
 * @param {boolean} [isByTimer]
 */
export async function refresh(isByTimer) {
  clearTimeout(timer);
  const number = ++lastRefresh;
  const requested = view;
  ofView.askedAt ??= performance.now();
  setTimeout(showAge, PATIENCE_MS);
  carryFilter();
  $("progress").hidden = Boolean(isByTimer);
  try {
    await showIdentity();
    const [{ agent }, data] = await Promise.all([get(""), requested.load()]);
    const pause = agent.paused === "true" && await pauseBanner();
    if (number !== lastRefresh) return;
    update(pauseBox, [pause]);
    show(data, agent, isByTimer);
    endRefresh(null);
    countProblems();
  } catch (failure) {
    // Other errors are bugs in the page. What it still shows must not look current.
    if (failure.status === undefined) {
      endRefresh(new Error(`The page has an error: ${failure.message}`));
      throw failure;
    }
    if (number === lastRefresh) endRefresh(failure);
  }
}

function endRefresh(error) {
  for (const [part, number] of parts) if (number < lastRefresh) parts.delete(part);
  lastRefresh += 1;
  Object.assign(ofView, { error, askedAt: null });
  if (error) doubtIdentity();
  showAge();
  $("trouble").querySelector("input")?.focus();
  $("progress").hidden = true;
  const hasTrouble = $("trouble").firstChild || $("main").matches(".stale");
  clearTimeout(timer);
  if (document.hidden || needsToken()) return;
  timer = setTimeout(() => refresh(true), hasTrouble || isLive() ? LIVE_MS : QUIET_MS);
}

// The agent would lock out a browser that keeps sending a wrong token.
const needsToken = () => ofView.error?.status === 401;

/** Loads everything again, also what `background` would keep for longer. */
export function refreshAfterChange() {
  changes += 1;
  countProblems(true);
  refresh();
}

/**
 * Renders the view again from the data that it has.
 * @param {boolean} [isByTimer]
 */
export function draw(isByTimer) {
  if (shown.view !== view) return;
  const { data, agent } = shown;
  const head = heading(view.tools?.(data, agent), view.verdict?.(data, agent), view.lead?.(data));
  update($("main"), [head, view.render(data, agent)], isByTimer);
  $("command").textContent = view.command;
  restoreScroll();
}

/**
 * A part of a view that is costly or less urgent, so that the view does not wait for it. `poll`
 * starts `load` if the `value` is older than `maxAgeMs`, or if `key` differs from the last one.
 * The view is marked while a part fails or is late.
 * @param {(key: any) => Promise<any>} load
 * @returns {{value: any, error: ?Error, poll: (maxAgeMs: number, key?: any) => Promise<void>}}
 */
export function background(load) {
  let last = null;
  const part = { value: null, error: null, askedAt: null };
  part.poll = async (maxAgeMs, key) => {
    parts.set(part, lastRefresh);
    const isCurrent = last && last.key === key && last.changes === changes;
    if (isCurrent && (last.isPending || (!part.error && Date.now() - last.at < maxAgeMs))) return;
    const attempt = { key, changes, at: Date.now(), isPending: true };
    last = attempt;
    part.askedAt ??= performance.now();
    const { value = part.value, reason = null } = (await Promise.allSettled([load(key)]))[0];
    attempt.isPending = false;
    if (last !== attempt) return;
    Object.assign(part, { value, error: reason, askedAt: null });
    if (reason && reason.status === undefined) throw reason;
    drawSoon();
  };
  return part;
}

// A list asks for many parts at once, and must not be drawn for each.
function drawSoon() {
  if (drawTimer) return;
  drawTimer = setTimeout(() => {
    drawTimer = 0;
    showAge();
    draw(true);
  }, GATHER_MS);
}

function carryFilter() {
  for (const link of document.querySelectorAll("header [data-filtered]")) {
    link.hash = link.hash.split("?")[0] + query({ q: carriedText() });
  }
}

const isLive = () => shown.view === view && view.isLive?.(shown.data);

function show(data, agent, isByTimer) {
  const isNew = shown.view !== view;
  shown = { view, data, agent, at: Date.now() };
  if (isNew) clear();
  draw(isByTimer);
  if (!isNew) return;
  // People with a screen reader or a keyboard begin where the new view begins.
  const first = !matchMedia("(pointer: coarse)").matches && $("main").querySelector("[data-first]");
  (first || $("main").querySelector("h1")).focus({ preventScroll: true });
}

function clear() {
  setTitle(view.title);
  $("command").textContent = view.command;
  $("main").replaceChildren();
  scrollTo(0, 0);
}

const heading = (tools, verdict, lead) => h("div.heading", { key: "heading" },
  h("div",
    view.parents && h("nav.parents", { "aria-label": "Breadcrumb" },
      joined(view.parents.map(([title, href]) => h("a", { href }, title)), " / ")),
    h("h1", { tabindex: -1 }, verdict && h("span.verdict", verdict), h("span", view.title))),
  lead && h("div.lead", { key: "lead" }, lead),
  tools && h("div.tools", { key: "tools" }, tools));

// Decides what stands above the view, and whether the view may call anything healthy.
function showAge() {
  if (!view) return;
  const failure = failureOf(ofView);
  if (isRefusal(failure)) dropCallersData(failure);
  // After a mistake in a filter, the old view stays, because it has the field to correct.
  else if (failure && shown.view !== view && (failure.status !== 400 || !shown.view)) showTitle();
  const isLeaderless = Boolean(shown.agent && !shown.agent.leader);
  const ofPart = !isLeaderless && [...parts.keys()].map(failureOf).find(isOutage);
  // A tab that was hidden, or has slept, is old without any fault of the agent.
  const isOld = !document.hidden && Date.now() - shown.at > QUIET_MS + PATIENCE_MS;
  const isUnread = Boolean(failure || ofPart || isOld);
  $("main").classList.toggle("unread", isUnread);
  $("main").classList.toggle("stale", isUnread || isLeaderless);
  // A hidden tab does not refresh its view.
  doubtCount(isRefusal(failure)
    || isOutage(document.hidden ? failureOf(ofCaller) : failure ?? ofPart));
  update($("trouble"), needsToken() ? [signInForm(failure, retry)] : [
    failure ? complaint(failure) : ofPart && partComplaint(ofPart),
    !failure && isLeaderless && !shown.view.verdict && leaderless(),
    !failure && pauseBox.firstChild && pauseBox,
  ]);
}

function failureOf({ error, askedAt }) {
  const isLate = askedAt !== null && performance.now() - askedAt >= PATIENCE_MS;
  return error ?? (isLate ? { status: 0, message: NO_RESPONSE } : null);
}

const isRefusal = (error) => REFUSING.includes(error?.status);
const isOutage = (error) => Boolean(error) && !(error.status >= 400 && error.status < 500);

function showTitle() {
  if (shown.titleOf === view) return;
  shown = { titleOf: view };
  clear();
  $("main").append(heading());
}

// The view stays in memory, so that the same person finds a form as it was.
function dropCallersData({ isSignedOff }) {
  showTitle();
  forgetResponses();
  pauseBox.replaceChildren();
  for (const dialog of document.querySelectorAll("dialog[open]:not(#keys)")) dialog.close();
  for (const id of ["notices", "button-command"]) $(id).replaceChildren();
  if (!isSignedOff && !needsToken()) return;
  $("caller").replaceChildren();
  $("audit-link").hidden = true;
}

async function watchCaller() {
  ofCaller.askedAt = performance.now();
  const error = needsToken() ? null : await checkIdentity().catch((failure) => failure);
  Object.assign(ofCaller, { error, askedAt: null });
  setTimeout(watchCaller, CALLER_MS);
  if (isRefusal(error)) endRefresh(error);
}

function retry() {
  doubtIdentity();
  refresh();
}

const leaderless = () => banner("lost", h("b", `${NO_LEADER}.`), ` ${WITHOUT_LEADER} `,
  h("a", { href: "#/nodes" }, "Show the nodes"));

function otherServers({ name, servers = "" } = {}) {
  const others = servers.split(/, ?/).filter((server) => server && server !== name);
  return others.length > 0 && ` Try the dashboard of ${others.join(" or ")}.`;
}

const complaint = ({ message, status, isSignedOff }) => banner("lost",
  h("p", h("b", message),
    shown.view === view && ` Last updated: ${short(shown.at + now() - Date.now())}.`,
    status === 0 && otherServers(shown.agent)),
  isSignedOff ? h("button", { onclick: () => location.reload() }, "Sign on again")
    : h("button", { onclick: retry }, "Retry"));

// The output of a run may wait for another node.
const partComplaint = ({ message, status }) => banner("lost",
  h("b", "A part of this view is not up to date."), " ",
  status === 0 ? "It gets no response." : message);

function tick() {
  const end = takeEndOfToken();
  if (end) endRefresh(end);
  showAge();
  // Durations advance between two responses, and "now" must not stay for ever.
  if (!document.hidden && (isLive() || $("main").matches(".unread"))) draw(true);
}

document.addEventListener("visibilitychange", () => {
  clearTimeout(timer);
  if (document.hidden || !view) return;
  tick();
  doubtIdentity();
  refresh(true);
});
// Timers of a hidden tab may be a minute late, but this event is not.
addEventListener("storage", tick);
new ResizeObserver(() => {
  document.documentElement.style.setProperty("--trouble", `${$("trouble").offsetHeight}px`);
}).observe($("trouble"));
setInterval(tick, TICK_MS);
setTimeout(watchCaller, CALLER_MS);
