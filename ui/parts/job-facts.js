// The definition of a job in words.

import { path, query } from "../base/api.js";
import { h, joined } from "../base/dom.js";
import { afterOf, count, full, short, withLinks, zoneOf } from "../base/text.js";

/**
 * When a job runs, in words.
 * @param {object} job
 * @returns {import("../base/dom.js").Child}
 */
export const scheduleOf = (job) => (job.parent_job
  ? [afterOf(job), h("a.listed", { href: `#${path("jobs", job.parent_job)}` }, job.parent_job)]
  : job.schedule_text?.split(", counted")[0].replace(/(?<=^once, at )\S+/, (at) => short(at)));

/**
 * What a job executes: its command, its unit, or its HTTP request.
 * @param {object} definition
 * @returns {Element}
 */
export function commandOf(definition) {
  const { executor, unit, executor_config: config = {}, command = config.command } = definition;
  const text = executor === "http" ? `${config.method || "GET"} ${config.url}` : command;
  return h("code.command", { tabindex: 0 }, unit ? `systemd unit ${unit}` : text);
}

/**
 * The values of parameters.
 * @param {Object<string, string>} [values]
 * @returns {Element[]}
 */
export const paramChips = (values) =>
  Object.entries(values ?? {}).map(([name, value]) => h("span.chip", `${name}=${value}`));

/**
 * When, where and as whom a job runs, and what else its definition says that is not a default.
 * @param {object} job
 * @returns {Array<[string, import("../base/dom.js").Child]>}
 */
export const jobFacts = (job) => [
  ["Schedule", [scheduleOf(job), !job.parent_job && h("small", h("code", job.schedule))]],
  ["Starts", job.starts_at && full(job.starts_at, zoneOf(job))],
  ["Expires", job.expires_at && full(job.expires_at, zoneOf(job))],
  ["User", job.run_as_user
    || h("span.off", job.unit ? "that of the unit" : "the default user of the node")],
  ["Nodes", nodesOf(job)],
  ["Rolling", job.rolling > 0 && `${count(job.rolling, "node")} at a time; a failure stops it`],
  ["Spread", job.spread && `each node starts at its own offset below ${job.spread}`],
  ["Parameters", Object.entries(job.params ?? {}).map(([name, { default: value }]) =>
    h("span.chip", value === undefined ? name : `${name}=${value}`))],
  ["Nothing to do", job.skip_codes?.length > 0 && `exit code ${job.skip_codes.join(", ")}`],
  ["Defined in", job.source_file && [
    h("code", job.source_file), ` on ${job.tags.node}`,
    h("small", "To change or delete the job, edit that file and reload the node."),
  ]],
  ["Limits", joined([
    job.timeout && `timeout ${job.timeout}`,
    job.retries > 0 && `up to ${count(job.retries + 1, "attempt")}`,
    job.concurrency !== "allow" && `concurrency ${job.concurrency}`,
    job.lock && ["lock ", h("a", { href: "#/nodes" }, job.lock)],
  ], " · ")],
  ["Display name", job.displayname],
  ["Owner", joined([job.owner, job.owner_email], " · ")],
  ["Metadata", Object.entries(job.metadata ?? {}).map(([key, value]) =>
    h("a.chip", { href: `#/jobs${query({ [`metadata[${key}]`]: value })}` }, `${key}=${value}`))],
  ["Note", job.note && h("span.note", withLinks(job.note))],
];

function nodesOf({ run_on: runOn, tags }) {
  const pairs = Object.entries(tags ?? {});
  // A value such as "web:2" asks for that many nodes.
  const hasCount = pairs.some(([, value]) => /:\d+$/.test(value));
  const amount = {
    any: "one node", all: hasCount ? "nodes" : "every node", parent: "those of the parent",
  }[runOn] ?? runOn;
  const chips = pairs.map((pair) => h("span.chip", pair.join("=")));
  return [amount, chips.length > 0 && " with ", chips];
}
