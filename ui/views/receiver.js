// One receiver: whether it keeps up with its callbacks, and what it has answered.

import { callbackButton } from "../actions/callbacks.js";
import { get, now, query } from "../base/api.js";
import { card, facts, h, srOnly, table } from "../base/dom.js";
import { callsAddress, receiverName } from "../base/receivers.js";
import { banner, mark } from "../base/states.js";
import { count, jobLink, moment, quote, runPath, sentence, span, time } from "../base/text.js";

/** The label of each stage that has a figure. */
const STAGES = {
  waiting: "Waiting", running: "Open", retrying: "Retrying", failed: "Failed", missed: "Missed",
};

/**
 * @param {string} receiver its scheme, host and port
 * @returns {import("../shell/page.js").View}
 */
export function receiverView(receiver) {
  const find = (items) => items.find((item) => item.receiver === receiver);
  return {
    title: receiverName(receiver),
    parents: [["Callbacks", callsAddress({})]],
    command: `bellwether jobs --receiver ${quote(receiver)}`,
    isLive: ({ item }) => Boolean(item?.oldest),
    // The agent keeps the numbers of all receivers anyway, but tells only those of the first ones.
    load: async () => ({
      item: find(await get("/receivers")) ?? (await get(`/receivers${query({ receiver })}`))[0],
    }),
    tools: ({ item }) => item && h("a.button", { href: callsAddress({ receiver }) }, "All calls"),
    render: ({ item }) => (item ? [
      verdict(item),
      h("div.card", { key: "facts" }, facts(figures(item), "figures"), facts(details(item))),
      item.responses.length > 0 && card("Responses", null, responseTable(item)),
    ] : banner("idle", h("b", "No callback to this receiver is stored."),
      " An ephemeral callback is deleted when it has been delivered.")),
  };
}

function verdict({ stages, queued, oldest, acknowledged = 0 }) {
  const behind = queued + stages.retrying;
  const undone = stages.failed + stages.missed - acknowledged;
  const lost = undone > 0 && `${count(undone, "call")} ended without being delivered.`;
  if (behind > 0) {
    const age = span(Math.max(0, now() - moment(oldest)), 1);
    const text = `${count(behind, "call")} overdue, the oldest by ${age}.`;
    return banner("warning", h("b", text), " ", lost);
  }
  const calm = "No call waits beyond its time.";
  if (lost) return banner("failed", h("b", lost), " ", calm);
  return banner("fine", h("b", calm),
    acknowledged > 0 && ` Acknowledged: ${count(acknowledged, "undelivered call")}.`);
}

function figures({ receiver, stages, queued }) {
  const figure = ([stage, label]) => {
    const number = stages[stage].toLocaleString("en");
    return [label, [
      stages[stage] > 0 ? h("a", { href: callsAddress({ receiver, stage }) }, number) : number,
      stage === "waiting" && queued > 0 && h("small", `, ${queued.toLocaleString("en")} due`),
    ]];
  };
  return Object.entries(STAGES).map(figure);
}

const details = ({ receiver, oldest, next, last_error: error }) => [
  ["Receiver", receiver],
  ["Oldest", time(oldest)],
  ["Next due", time(next)],
  ["Last error", error && [
    h("a", { href: runPath({ job_name: error.job_name, id: error.execution_id }) },
      sentence(error.reason)),
    h("br"), jobLink(error.job_name), " ", time(error.at),
  ]],
];

function responseTable({ receiver, responses }) {
  const row = ({ stage, http_status: status, count: number, acknowledged = 0 }) => {
    const set = { receiver, stage, http_status: status ?? "none", count: number };
    const response = status ? `Status ${status}` : "No response";
    const undone = acknowledged ? { ...set, state: "failing", count: number - acknowledged } : set;
    return [
      `${stage} ${status}`, mark(undone.count ? stage : "acknowledged"), h("b", response),
      [h("a.listed", { href: callsAddress(set) }, count(number, "callback")),
        acknowledged > 0 && undone.count > 0 && h("small.below", `${acknowledged} acknowledged`)],
      h("div.tools", { role: "group", "aria-label": `Actions for ${stage}, ${response}` },
        undone.count > 0 && callbackButton("Rerun", undone),
        undone.count > 0 && stage === "failed" && callbackButton("Acknowledge", undone),
        callbackButton("Delete", set)),
    ];
  };
  return table(["State", "Last response", "Calls", srOnly("Actions")], responses.map(row));
}
