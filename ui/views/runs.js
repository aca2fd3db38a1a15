// The runs of all jobs, newest first. The URL has the filters, so it can be kept or sent.

import { get, getRuns, query } from "../base/api.js";
import { choices, form, h, input, joined } from "../base/dom.js";
import { FAILED_STATES, OPEN_STATES, UNDONE_STATES, banner, isOpen } from "../base/states.js";
import { count, options, ownZone, quote, sentence } from "../base/text.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";
import { draw } from "../shell/page.js";

const PAGE_SIZE = 50;
const SUGGESTED_MAX = 10;
const STATES = [
  ["All", "all"],
  ["Failed", UNDONE_STATES],
  ["Not started", "missed,skipped"],
  ["Succeeded", "succeeded"],
  ["Open", OPEN_STATES],
];
const STATE_OPTIONS = { all: "", [FAILED_STATES]: " --failed", [OPEN_STATES]: " --state open" };

/**
 * @param {object} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function runsView({ state = "all", before, job, node, since, until }) {
  const filters = { state, job, node, since, until };
  const address = (changed) => `#/runs${query({ ...filters, ...changed })}`;
  // The group of the newest run on the page. Newer ones wait until the user asks for them.
  let newest = null;
  const showNewer = () => {
    newest = null;
    draw();
  };
  const selection = options({ node, since, until }) + (STATE_OPTIONS[state] ?? options({ state }));
  const timezone = (since || until) && ownZone;
  return {
    title: "Runs",
    command: inOwnZone(`bellwether runs${job ? ` ${quote(job)}` : ""}${selection}`, since, until),
    isLive: ({ runs }) => runs.some(isOpen),
    load: () => getRuns(
      `/executions${query({ ...filters, timezone, before, _end: PAGE_SIZE })}&${RUN_FIELDS}`)
      .then((runs) => ({ runs }), (failure) => explainMistake(failure, job)),
    tools: () => choices("States", STATES.map(([label, value]) =>
      [label, address({ state: value }), value === state])),
    render({ runs, mistake, similar }) {
      if (!runs.some((run) => run.group <= newest)) newest = null;
      newest ??= runs.length ? Math.max(...runs.map((run) => run.group)) : null;
      const shown = runs.filter((run) => run.group <= newest);
      const waiting = runs.length - shown.length;
      return [
        form((values) => { location.hash = address(values); },
          input("job", "Job", job), input("node", "Node", node), periodFields(since, until),
          h("button", "Filter"),
          h("span", { "aria-live": "polite" }, waiting > 0 && h("button.main",
            { type: "button", onclick: showNewer }, `Show ${count(waiting, "new run")}`))),
        mistake && banner("warning", sentence(mistake), similar.length > 0 && [" Jobs with that",
          " in their name: ", joined(similar.map(({ name }) =>
            h("a", { href: address({ job: name }) }, name)), ", "),
          similar.total > similar.length && ` and ${similar.total - similar.length} more`]),
        !mistake
          && h("div.card", runs.length ? runTable(shown) : h("p.empty", "No matching runs.")),
        h("nav.tools", { "aria-label": "Pages" },
          before && h("a.button", { key: "newest", href: address({}) }, "Newest"),
          runs.length === PAGE_SIZE
            && h("a.button", { key: "older", href: address({ before: runs.at(-1).id }) }, "Older")),
      ];
    },
  };
}

/**
 * A command that reads the times of a filter in the zone of the browser, as the page does.
 * @param {string} command
 * @param {string} [since]
 * @param {string} [until]
 * @returns {string}
 */
export const inOwnZone = (command, since, until) =>
  (since || until ? `TZ=${ownZone} ${command}` : command);

/**
 * The fields of a filter by time.
 * @param {string} [since]
 * @param {string} [until]
 * @returns {Element[]}
 */
export const periodFields = (since, until) => [
  input("since", "Since", since, { placeholder: "yesterday 22:00" }),
  input("until", "Until", until, { placeholder: "2h" }),
];

// A mistake in a filter is shown below its field, where it can be corrected.
async function explainMistake(failure, job) {
  if (![400, 404].includes(failure.status)) throw failure;
  const similar = failure.status === 404 && job
    ? await get(`/jobs${query({ q: job, fields: "name", _end: SUGGESTED_MAX })}`) : [];
  return { runs: [], mistake: failure.message, similar };
}
