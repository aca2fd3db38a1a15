// The present state of a job, with what is needed to act on it: causes, its note, and buttons.

import { button } from "../actions/dialog.js";
import { acknowledgeAction, silenceButton } from "../actions/jobs.js";
import { rerunUndoneButton } from "../actions/reruns.js";
import { getOptional, path } from "../base/api.js";
import { h } from "../base/dom.js";
import { may } from "../base/roles.js";
import { banner, isProblem, isUndone, outcomeOf, shownStates } from "../base/states.js";
import {
  away, count, runPath, sentence, short, stopText, withLinks, withLocalTime, zoneOf,
} from "../base/text.js";
import {
  causeOf, circumstancesOf, nodeRemedies, remedyLines, runAddress, statesUnknown,
} from "./problems.js";

const STATE_KEYS = "states,last_outcome,next_run,standing_problems,can_acknowledge,recipients,"
  + "stage_text,stop";

/**
 * Reads the keys of a job that change without a change of its definition.
 * @param {string} name
 * @param {string[]} [further] keys
 * @returns {Promise<object>} also has the run that has last failed, and the `remedies`
 */
export async function readStatus(name, further = []) {
  const present = await getOptional(`${path("jobs", name)}?fields=${[STATE_KEYS, ...further]}`);
  const states = present?.states ?? [];
  const failedId = states.find(({ state }) => state === "failing")?.execution_id;
  const [failure, preview] = await Promise.all([
    failedId && getOptional(runAddress(name, failedId)),
    states.some(isIncident) && getOptional(path("jobs", name, "rerun")),
  ]);
  return { ...present, failure, remedies: preview?.undone?.remedies };
}

/**
 * A banner for each state of a job, worst first.
 * @param {object} job with the keys of `readStatus`
 * @param {string} [shownRun] the id of a run whose cause the view has already
 * @returns {import("../base/dom.js").Child}
 */
export function statusBanners(job, shownRun) {
  if (!job.states) return statesUnknown();
  const { last_outcome: last, stop } = job;
  // A silence has a banner of its own, with its author.
  const states = shownStates(job).filter(({ state }) => state !== "silenced");
  const next = job.next_run && (!stop || stop.partial)
    && ` The next run is ${away(job.next_run)} (${short(job.next_run, zoneOf(job))}).`;
  const banners = states.map((one, at) => stateBanner(job, one, at === 0 && next, shownRun));
  if (stop) banners.push(stopBanner(stop));
  if (isUndone(job) || (job.stage === "succeeded" && !states.some(isProblem))) {
    banners.unshift(stageBanner(job));
  } else if (!states.length) {
    const text = last ? `Last outcome: ${outcomeOf(last)}` : !job.status && "It has not run yet";
    const state = (!stop && last?.outcome) || "idle";
    banners.push(banner(state, h("b", sentence(text || "idle")), next));
  }
  return [
    banners,
    job.silence && silenceBanner("Silenced", job.silence),
    job.planned_silences?.map((one) =>
      silenceBanner(`Silence planned from ${short(one.since)}`, one)),
  ];
}

/**
 * The stage of a one-off job with its cause.
 * @param {{stage: string, stage_text: string}} job
 * @returns {Element}
 */
export const stageBanner = ({ stage, stage_text: text }) => (stage === "succeeded"
  ? banner(stage, h("b", sentence(withLocalTime(text))))
  : banner(stage, h("b", sentence(stage).slice(0, -1)), `: ${withLocalTime(text)}.`));

/**
 * The states of a job for a list, worst first. There is at least one.
 * @param {object} job
 * @returns {Array<{state: string, text?: string, reason?: string}>}
 */
export function listedStates(job) {
  const states = shownStates(job);
  if (isUndone(job)) states.unshift({ state: job.stage, reason: job.stage_text });
  if (job.stop) states.push(stopState(job.stop));
  for (const { message, since } of job.standing_problems ?? []) {
    states.push({ state: "misconfigured", reason: message, since });
  }
  if (states.length) return states;
  // Nobody is alerted of a kill, but its work is undone.
  if (job.last_outcome?.outcome === "killed") return [{ state: "killed" }];
  // A job from a backup has a status, but no history.
  const hasRun = job.last_outcome || job.status || job.stage === "succeeded";
  return [hasRun ? { state: "fine" } : NOT_RUN];
}

/**
 * The state in a list of a job or a group that has such a stop.
 * @param {object} stop
 * @returns {{state: string, text: string, reason: string}}
 */
export function stopState(stop) {
  const state = stop.state === "drained" ? "drained" : "stopped";
  return { state, text: stop.partial ? `${state} in part` : state, reason: stopText(stop) };
}

/** The state of a job that has neither a problem nor a run. */
export const NOT_RUN = { state: "idle", text: "not run yet" };

/**
 * Whether `statusBanners` has a button that repeats undone work.
 * @param {object} job
 * @returns {boolean}
 */
export const offersRerun = (job) =>
  may("run", job) && (job.states ?? []).some((one) => canRerun(job, one));

/**
 * @param {object} job
 * @returns {Element | false}
 */
export const acknowledgeButton = (job) => may("write", job)
  && button(acknowledgeAction([job.name], { isDisabled: job.disabled }));

const isIncident = ({ state }) => ["failing", "lost", "missed"].includes(state);

const canRerun = ({ remedies }, one) => isIncident(one) && one.state !== "lost"
  && (remedies?.some(({ kind }) => kind === "rerun") ?? true);

function stateBanner(job, one, next, shownRun) {
  const { name, states } = job;
  const above = one.stopped_by;
  const success = one.state === "failing" && !(one.nodes > 1) && job.last_success
    && ` A run last succeeded ${away(job.last_success)}.`;
  const isWorst = one === shownStates(job).find(isProblem);
  const hasCause = one.reason && (!shownRun || one.execution_id !== shownRun);
  return banner(one.state,
    h("b", sentence(one.state).slice(0, -1)),
    circumstancesOf(one) && `: ${circumstancesOf(one)}`, ".", success, next,
    hasCause && h("p.cause", causeOf(one, job.failure), " ", one.execution_id
      && h("a", { href: runPath({ job_name: name, id: one.execution_id }) }, "Show the run"),
    above && h("a", { href: `#${path("jobs", above)}` }, `Show ${above}`)),
    isWorst && job.note && h("p.note", h("b", "Note: "), withLinks(job.note)),
    one === states.find(isIncident) && remedyLines(job.remedies),
    (isWorst || isIncident(one)) && h("div.tools", buttonsOf(job, one, isWorst, shownRun)));
}

function buttonsOf(job, one, isWorst, shownRun) {
  const label = one.state === "missed" ? `Rerun ${count(one.count ?? 1, "due time")}` : "Rerun";
  const attributes = { class: isWorst && "main", "data-key": shownRun && "r" };
  return [
    isWorst && nodeRemedies(one, job),
    canRerun(job, one) && rerunUndoneButton(job, { label, isLight: !job.silence, attributes }),
    (isIncident(one) || (isWorst && job.can_acknowledge)) && acknowledgeButton(job),
    isWorst && !job.silence && silenceButton(job, false),
  ];
}

const stopBanner = (stop) => banner("warning",
  h("b", `Its next run is ${stop.partial ? "on fewer nodes" : "stopped"}:`),
  ` ${stopText(stop)}. `, sentence(stop.effect), " ",
  h("a", { href: "#/nodes" }, "Show the nodes"));

const silenceBanner = (head, { until, author, note }) => banner("silenced",
  h("b", `${head} until ${short(until)}`), author && ` by ${author}`,
  note ? [": ", withLinks(note)] : ".");
