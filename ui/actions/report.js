// The words for what the changes of an action would do, and for what they have done.

import { differences } from "../base/changes.js";
import { h } from "../base/dom.js";
import { mark } from "../base/states.js";
import { listed, sentence, withLocalTime } from "../base/text.js";
import { isSuccess } from "./runner.js";

/** With more changes than these, those with the same remarks share an entry. */
const REPORTED_MAX = 5;
/** The words for each outcome. If a job has several changes, the last outcome here counts. */
const OUTCOMES = {
  already: "already done", done: "done", unsent: "not sent", changed: "changed", failed: "failed",
};

/**
 * @param {import("./requests.js").Result[]} previews
 * @returns {Element[]}
 */
export function effectOf(previews) {
  const hasNames = previews.some(({ change }) => change.subject !== previews[0].change.subject);
  const entries = folded(previews, (preview) => remarksOn(preview, previews));
  return entries.map(({ remarks, names }) => h("div", hasNames && h("b.name", names), remarks));
}

/**
 * @param {import("./runner.js").End[]} ends
 * @returns {import("../base/dom.js").Child}
 */
export function reportOf(ends) {
  const outcomes = outcomesOf(ends);
  const areFew = ends.length <= REPORTED_MAX;
  const others = ends.filter((end) => !isSuccess(end) || (!areFew && end.outcome === "already"));
  return [
    outcomes.length > 1 && h("div", h("b", countsOf(outcomes))),
    folded(others, (end) => [reasonOf(end)].filter(Boolean))
      .map(({ remarks, names }) => h("div", names && `${names}: `, remarks)),
    (areFew || outcomes.length === 1) && ends.filter(isSuccess).map(successOf),
  ];
}

// Hundreds of callbacks have the same few remarks.
function folded(results, remarksOf) {
  const entries = new Map();
  for (const result of results) {
    const remarks = remarksOf(result);
    const text = remarks.map((remark) => remark.textContent).join("\n");
    const key = results.length > REPORTED_MAX ? text : `${result.change.subject} ${text}`;
    if (!text) continue;
    if (!entries.has(key)) entries.set(key, { remarks, subjects: new Set() });
    entries.get(key).subjects.add(result.change.subject);
  }
  return [...entries.values()].map(({ remarks, subjects }) =>
    ({ remarks, names: listed([...subjects], REPORTED_MAX) }));
}

function remarksOn({ change, failure, obstacle, awaited, isUnchanged, isDeferred, body }, all) {
  const { consequences = [], changes = [] } = body?.effect ?? {};
  const isOneOfMany = all.some((other) => other.change.subject !== change.subject);
  const startsParent = ({ change: { subject, job = subject }, failure: refusal }) =>
    job === body?.parent_job && !refusal;
  const isLeftAlone = () =>
    all.every((other) => other.change.subject !== change.subject || other.isUnchanged);
  const runsTwice = isOneOfMany && change.startsRun && !obstacle && !body?.disabled
    && body?.parent_on !== "failure" && all.some(startsParent);
  const after = runsTwice ? body.parent_job : awaited && nextSuccessOf(awaited);
  return [
    after && h("p", mark("warning", `It runs twice: now, and after ${after}.`)),
    failure && h("p", mark("failed", sentence(failure.message))),
    obstacle && h("p", mark("warning", sentence(obstacle))),
    isUnchanged && isLeftAlone() && h("p", "Nothing changes."),
    isDeferred && h("p", "It follows after its dependent jobs."),
    ...consequences.filter(({ hint }) => !hint).map(consequence),
    ...(body && change.foresee?.(body) || []).map((text) => h("p", text)),
    ...warningsIn(body),
    change.showsDifferences && changes.length > 0 && differences(changes),
  ].filter(Boolean);
}

const consequence = ({ kind, text }) =>
  h("p", kind === "lost" ? mark("warning", sentence(text)) : sentence(text));

const nextSuccessOf = ({ name, hasProblem }) => `the next success or rerun of ${name}, which `
  + (hasProblem ? "needs attention" : "has an open run");

const warningsIn = (body) => (body?.warnings ?? [])
  .map((warning) => h("p", mark("warning", sentence(withLocalTime(warning)))));

function outcomesOf(ends) {
  const order = Object.keys(OUTCOMES);
  const ranks = new Map();
  for (const { change: { subject }, outcome } of ends) {
    ranks.set(subject, Math.max(ranks.get(subject) ?? 0, order.indexOf(outcome)));
  }
  return [...ranks.values()].map((rank) => order[rank]);
}

function countsOf(outcomes) {
  const shown = ["done", "already", "changed", "failed"];
  if (outcomes.includes("unsent")) shown.push("unsent");
  const counted = (wanted) =>
    `${outcomes.filter((outcome) => outcome === wanted).length} ${OUTCOMES[wanted]}`;
  return `${shown.map(counted).join(", ")}.`;
}

function reasonOf({ outcome, failure, body }) {
  if (outcome === "failed") return mark("failed", failure.message);
  if (outcome === "unsent") return mark("cancelled", "Not sent.");
  if (outcome === "already") return body.warnings?.length > 0 && h("span", warningsIn(body));
  return mark("warning", failure?.status === 404
    ? "It is gone. If it is a callback, it may have been sent."
    : "It has changed in the meantime, and is left as it is.");
}

function successOf({ change: { done, unchanged = done }, isUnchanged, body }) {
  const message = isUnchanged ? unchanged : done;
  return h("div", typeof message === "function" ? message(body) : message, warningsIn(body));
}
