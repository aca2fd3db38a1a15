// Shows one view at a time and keeps it up to date.

import { get, now, query } from "../base/api.js";
import { $, h, joined, update } from "../base/dom.js";
import { carriedText } from "../base/filter.js";
import { banner } from "../base/states.js";
import { short } from "../base/text.js";
import { doubtIdentity, showIdentity, signInForm } from "./caller.js";
import { recallScroll, restoreScroll } from "./scroll.js";
import { countProblems, setTitle } from "./title.js";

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

// The wanted view, and what is on the screen: a view, its data, and when they were read.
let view = null;
let shown = {};
let timer = 0;
// Counts the refreshes, so that a slow one cannot overwrite a later one.
let lastRefresh = 0;
// Counts the changes that this page has made.
let changes = 0;
let drawTimer = 0;
let pauseBanner = null;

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
  let needsToken = false;
  carryFilter();
  $("progress").hidden = Boolean(isByTimer);
  try {
    await showIdentity();
    const [{ agent }, data] = await Promise.all([get(""), requested.load()]);
    const pause = agent.paused === "true" && await pauseBanner();
    if (number !== lastRefresh) return;
    update($("trouble"), [!agent.leader && !view.verdict && leaderless(), pause]);
    $("main").classList.toggle("stale", !agent.leader);
    $("main").classList.remove("unread");
    show(data, agent, isByTimer);
    countProblems();
  } catch (failure) {
    // Other errors are bugs in the page. What it still shows must not look current.
    if (failure.status === undefined) {
      showFailure(new Error(`The page has an error: ${failure.message}`));
      throw failure;
    }
    needsToken = failure.status === 401;
    if (number === lastRefresh) showFailure(failure);
  } finally {
    if (number === lastRefresh) {
      $("progress").hidden = true;
      const hasTrouble = $("trouble").firstChild || $("main").matches(".stale");
      const waitMs = hasTrouble || isLive() ? LIVE_MS : QUIET_MS;
      // The agent would lock out a browser that keeps sending a wrong token.
      if (!document.hidden && !needsToken) timer = setTimeout(() => refresh(true), waitMs);
    }
  }
}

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
 * @param {(key: any) => Promise<any>} load
 * @returns {{value: any, error: ?Error, poll: (maxAgeMs: number, key?: any) => void}}
 */
export function background(load) {
  let last = null;
  const part = { value: null, error: null };
  part.poll = async (maxAgeMs, key) => {
    const isCurrent = last && last.key === key && last.changes === changes;
    if (isCurrent && (last.isPending || (!part.error && Date.now() - last.at < maxAgeMs))) return;
    const attempt = { key, changes, at: Date.now(), isPending: true };
    last = attempt;
    const { value = part.value, reason = null } = (await Promise.allSettled([load(key)]))[0];
    attempt.isPending = false;
    if (last !== attempt) return;
    if (reason && reason.status === undefined) throw reason;
    Object.assign(part, { value, error: reason });
    drawSoon();
  };
  return part;
}

// A list asks for many parts at once, and must not be drawn for each.
function drawSoon() {
  if (drawTimer) return;
  drawTimer = setTimeout(() => {
    drawTimer = 0;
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
  shown = { view, data, agent, at: now() };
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

function showFailure(failure) {
  doubtIdentity();
  // After a mistake in a filter, the old view stays, because it has the field to correct.
  if (shown.view !== view && (failure.status !== 400 || !shown.view)) {
    shown = {};
    clear();
    $("main").append(heading());
  }
  $("main").classList.add("stale", "unread");
  update($("trouble"), [
    failure.status === 401 ? signInForm(failure, () => refresh()) : complaint(failure),
  ]);
  if (failure.isSignedOff) update($("caller"), []);
  $("trouble").querySelector("input")?.focus();
}

const leaderless = () => banner("lost", h("b", `${NO_LEADER}.`), ` ${WITHOUT_LEADER} `,
  h("a", { href: "#/nodes" }, "Show the nodes"));

function otherServers({ name, servers = "" } = {}) {
  const others = servers.split(/, ?/).filter((server) => server && server !== name);
  return others.length > 0 && ` Try the dashboard of ${others.join(" or ")}.`;
}

const complaint = ({ message, status, isSignedOff }) => banner("lost", h("b", message),
  shown.view === view && ` Last updated: ${short(shown.at)}.`,
  status === 0 && otherServers(shown.agent), " ",
  isSignedOff ? h("button", { onclick: () => location.reload() }, "Sign on again")
    : h("button", { onclick: () => refresh() }, "Retry"));

document.addEventListener("visibilitychange", () => {
  if (document.hidden) clearTimeout(timer);
  else refresh(true);
});
// Durations advance between two responses.
setInterval(() => {
  if (!document.hidden && isLive()) draw(true);
}, TICK_MS);
