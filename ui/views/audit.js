// The audit log, newest first. The URL has the filters, so it can be kept or sent.

import { brokenOff, query, request } from "../base/api.js";
import { differences } from "../base/changes.js";
import { choices, form, h, input, joined, select, table } from "../base/dom.js";
import { banner, mark } from "../base/states.js";
import { count, full, jobLink, options, ownZone, sentence, time, words } from "../base/text.js";
import { inOwnZone, periodFields, trimmed } from "./runs.js";

const PAGE_SIZE = 50;
/** One request searches only a part of the log. A page makes at most so many. */
const REQUESTS_MAX = 8;
/** An entry with more changed keys is folded. */
const CHANGES_UNFOLDED_MAX = 3;
const JOB_ACTIONS = [
  "create", "change", "rollback", "enable", "disable", "silence", "unsilence", "delete",
  "clear_history", "clear_versions", "acknowledge",
];
const CLUSTER_ACTIONS = [
  "forget", "restore", "pause", "unpause", "drain", "undrain", "remove_node", "change_voters",
  "join", "change_node", "leave", "recover",
];
const LOGS = {
  changes: { label: "Changes", actions: [...JOB_ACTIONS, ...CLUSTER_ACTIONS] },
  runs: { label: "Runs and kills", actions: ["run", "rerun", "kill"] },
  refusals: { label: "Refusals", actions: [], isOwn: true },
  node: {
    label: "Node and access",
    actions: ["start", "stop", "grant", "revoke", "backup", "transfer", "leave"],
    isOwn: true,
  },
};

/**
 * @param {object} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function auditView(parameters) {
  const { log: wanted, before, who, job, action, since, until } = trimmed(parameters);
  const log = Object.hasOwn(LOGS, wanted) ? wanted : "changes";
  const filters = { who, job, action, since, until };
  const address = (changed) => `#/audit${query({ log, ...filters, ...changed })}`;
  const actions = LOGS[log].actions.map((name) => [name, words(name)]);
  let page = null;
  return {
    title: "Audit",
    command: inOwnZone(`bellwether audit${options({ log, user: who, job, action, since, until })}`,
      since, until),
    async load() {
      // Each refusal would be an entry in the log.
      if (page?.mistake) return page;
      try {
        // A search is costly, so it is repeated only if the log has grown.
        const { last } = await readEntries(log, { job, before: 1, count: 1 });
        if (!page || (page.last !== last && !before)) {
          page = { ...await readPage(log, filters, before ?? Number.MAX_SAFE_INTEGER), last };
        }
      } catch (failure) {
        if (![400, 403].includes(failure.status) || failure.isSignedOff) throw failure;
        page = { entries: [], mistake: failure.message };
      }
      return page;
    },
    tools: () => choices("Logs", Object.entries(LOGS).map(([name, { label }]) =>
      [label, address({ log: name, action: "" }), name === log])),
    render: ({ entries, next, mistake }, { name: node }) => [
      form((values) => { location.hash = address(values); },
        input("who", "User or address", who), input("job", "Job", job),
        actions.length > 0 && select("action", "Action", [["", "Any"], ...actions], action),
        periodFields(since, until), h("button", "Filter")),
      LOGS[log].isOwn
        && h("p.off", `Each node has its own entries. These are those of ${node}.`),
      mistake && banner("warning", sentence(mistake)),
      !mistake && h("div.card", entries.length ? entryTable(entries) : h("p.empty",
        next ? "No matching entries in this part of the log." : "No matching entries.",
        job && " The filter takes the full name of one job. For a group, add a host: NAME.HOST.")),
      h("nav.tools", { "aria-label": "Pages" },
        before && h("a.button", { key: "newest", href: address({}) }, "Newest"),
        next && h("a.button", { key: "older", href: address({ before: next }) }, "Older")),
    ],
  };
}

async function readPage(log, filters, before) {
  const timezone = (filters.since || filters.until) && ownZone;
  const entries = [];
  let next = before;
  for (let sent = 0; next && sent < REQUESTS_MAX && entries.length < PAGE_SIZE; sent += 1) {
    const part = await readEntries(log,
      { ...filters, timezone, before: next, count: PAGE_SIZE - entries.length });
    entries.push(...part.entries);
    next = part.next;
  }
  return { entries, next };
}

async function readEntries(log, parameters) {
  const response = await request("GET", `/audit/${log}${query(parameters)}`);
  const lines = (await response.text().catch(brokenOff)).split("\n").filter(Boolean);
  return {
    entries: lines.map((line) => JSON.parse(line)),
    next: response.headers.get("X-Audit-Next"),
    last: response.headers.get("X-Audit-Last"),
  };
}

const entryTable = (entries) => table(["Action", "Object", "Time", "User", "Details"],
  entries.map((entry) => [
    entry.number,
    entry.action === "gap" ? mark("warning", "gap") : h("span.whole", words(entry.action)),
    objectOf(entry),
    time(entry.time),
    entry.action !== "gap"
      && [entry.user || "anonymous", sourceOf(entry) && h("small.below", sourceOf(entry))],
    detailsOf(entry),
  ]));

const sourceOf = ({ login, via, from }) =>
  (login && `for ${login}`) || (via && `via ${via}`) || from;

function objectOf({ action, name, request: refused }) {
  if (refused) return [h("code", refused), name && h("small.below", name)];
  return name && ([...JOB_ACTIONS, "run", "rerun"].includes(action) ? jobLink(name) : name);
}

function detailsOf(entry) {
  const { action, changes = [], status, count: times, reason } = entry;
  if (action === "gap") return `${times.toLocaleString("en")} missing: ${reason}`;
  if (status) {
    return [`Status ${status}${times > 1 ? `, ${count(times, "time")}` : ""}`,
      reason && h("small.below", reason)];
  }
  const remarks = joined([
    entry.rolled_back_to && `to version ${entry.rolled_back_to}`,
    entry.scheduled_for
      && `${action === "silence" ? "from" : "due at"} ${full(entry.scheduled_for)}`,
    entry.until && `until ${full(entry.until)}`,
    entry.since && `with its due times since ${full(entry.since)}`,
    entry.params && Object.entries(entry.params).map((pair) => pair.join("=")).join(" "),
    entry.force && `despite a ${entry.force.replace("_", " ")}`,
    entry.kill && "and its processes",
    entry.note,
  ], " · ");
  if (changes.length <= CHANGES_UNFOLDED_MAX) {
    return [remarks, changes.length > 0 && differences(changes)];
  }
  return [remarks, h("details", h("summary", count(changes.length, "key")), differences(changes))];
}
