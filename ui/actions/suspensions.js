// Keeps an action on many jobs from ending or hiding a suspension or a silence of somebody else.

import { checkbox, h } from "../base/dom.js";
import { SECOND, listed, moment, short } from "../base/text.js";
import { preview, readJobs } from "./requests.js";

/** @typedef {import("./dialog.js").Action} Action */
/** @typedef {(job: object) => ?{reason: string, since?: string}} TermsOf */

const KEYS = "states,silence,planned_silences";
const NO_REASON = "No reason";
/** How many jobs a choice names. */
const NAMED_MAX = 5;
/** Suspensions without a reason come from one action if each follows the last within this time. */
const TOGETHER_MS = SECOND;

/** @type {TermsOf} */
export function suspensionOf({ states }) {
  const state = states.find(({ kind }) => kind === "disabled");
  return state && { reason: state.note ?? "", since: state.since };
}

/** @type {TermsOf} The planned silences end too. */
export function silenceOf({ states, planned_silences: planned = [] }) {
  const state = states.find((one) => one.state === "silenced");
  const plans = planned.map(({ since, note }) => `${note || "silence"} from ${short(since)}`);
  const reason = [state?.reason, ...plans].filter(Boolean).join("; ");
  return (state || reason) && { reason, since: state?.since };
}

/**
 * An action that suspends jobs. Where it extends a suspension, its reason follows the earlier one,
 * so that the job differs from the others when they are resumed.
 * @param {(names: string[]) => Action} actionFor
 * @param {string[]} names
 * @param {TermsOf} termsOf
 * @returns {Promise<Action>}
 */
export async function keepingReasons(actionFor, names, termsOf) {
  const action = actionFor(names);
  const jobs = (await readJobs(names, KEYS)).filter(termsOf);
  const earlier = new Map(jobs.map((job) => [job.name, termsOf(job).reason || NO_REASON]));
  const changes = (values) => action.changes(values).map((change) => {
    // A silence that is planned for later stands beside the present one.
    if (!earlier.has(change.subject) || !values.reason || values.from) return change;
    const reasons = new Set([...earlier.get(change.subject).split("; "), values.reason]);
    const [own] = actionFor([change.subject])
      .changes({ ...values, reason: [...reasons].join("; ") });
    return { ...change, body: own.body };
  });
  return { ...action, changes };
}

/**
 * An action that resumes jobs. If they have several suspensions, the user chooses which ones end.
 * @param {(names: string[]) => Action} actionFor
 * @param {string[]} names
 * @param {TermsOf} termsOf
 * @returns {Promise<Action>}
 */
export async function byReason(actionFor, names, termsOf) {
  const action = actionFor(names);
  // The conditions must be no newer than the reasons, even for a choice that is ticked much later.
  const tried = (await preview(action.changes({}))).filter(({ failure }) => !failure);
  const seen = new Map(tried.map(({ change, body }) => [change.subject, { seen: body.seen }]));
  const changesOf = (some) =>
    some.changes({}).map((change) => ({ ...change, saw: seen.get(change.subject) }));
  const batches = batchesOf((await readJobs(names, KEYS)).filter(termsOf), termsOf);
  if (batches.length < 2) return { ...action, changes: () => changesOf(action) };
  // If the newest is not also the commonest, either may be the one that is meant.
  const isClear = batches.every((batch) => batch.names.length <= batches[0].names.length);
  const choice = ({ reason, since, names }, at) => checkbox(`batch-${at}`,
    h("span", h("b", reason || NO_REASON), since > 0 && ` (since ${short(since)})`,
      `: ${listed(names.sort(), NAMED_MAX)}`), isClear && at === 0);
  const chosen = (values) => {
    const kept = batches.filter((_, at) => !values[`batch-${at}`]).flatMap((batch) => batch.names);
    const others = names.filter((name) => !kept.includes(name));
    return actionFor(Object.keys(values).length ? others : []);
  };
  return {
    verb: action.verb,
    title: `${action.verb} which jobs?`,
    text: "Their reasons differ. Jobs that are not ticked stay as they are.",
    fields: () => batches.map(choice),
    command: (values) => chosen(values).command({}),
    changes: (values) => changesOf(chosen(values)),
  };
}

// The jobs that were suspended together, the newest first.
function batchesOf(jobs, termsOf) {
  const all = jobs.map((job) => ({ name: job.name, ...termsOf(job) }))
    .map((one) => ({ ...one, since: moment(one.since) ?? 0 }));
  const batches = [];
  for (const { name, reason, since } of all.sort((one, other) => other.since - one.since)) {
    const batch = batches.find((known) =>
      known.reason === reason && (reason || known.since - since < TOGETHER_MS));
    if (batch) Object.assign(batch, { since, names: [...batch.names, name] });
    else batches.push({ reason, since, names: [name] });
  }
  return batches;
}
