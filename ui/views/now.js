// The first view: the verdict, problems, open runs, the timeline, and what is due.

import { undrainButton } from "../actions/cluster.js";
import { get, getOptional, path, query } from "../base/api.js";
import { card, h } from "../base/dom.js";
import {
  callbackFilter, filterText, hasCallbackFilter, selectors, withFilter,
} from "../base/filter.js";
import { OPEN_STATES, UNDONE_STATES, banner, icon } from "../base/states.js";
import { count, sentence, short, withCommands } from "../base/text.js";
import { filterBox, filteredCommand, showAllLink } from "../parts/filter-box.js";
import { healthLine, leaderProblems, nodeProblems, readHealth } from "../parts/health.js";
import { planCard } from "../parts/plan.js";
import { folded } from "../parts/problems.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";
import { timeline } from "../parts/timeline.js";
import { triageList } from "../parts/triage.js";
import { noJobs } from "../parts/welcome.js";
import { NO_LEADER, background, draw } from "../shell/page.js";
import { readSummary } from "../shell/title.js";

const HEALTH_MAX_AGE_MS = 10_000;
const OPEN_RUNS_SHOWN = 5;
/** The first frame has only the rows that fill a screen. */
const FIRST_ROWS = 20;
/** The time that the browser gets to paint them, before the other rows and requests follow. */
const PAINT_MS = 100;

/**
 * @param {Promise<object>} firstSummary
 * @returns {import("../shell/page.js").View}
 */
export function nowView(firstSummary) {
  const unread = [firstSummary];
  // A failure must not outlast its cause, such as a missing token.
  firstSummary.catch(() => { unread.length = 0; });
  const problems = triageList();
  const lanes = timeline();
  const upcoming = planCard();
  const filter = filterText();
  const health = background(readHealth);
  const ofJobs = background(readOpenRunsOfJobs);
  const pollParts = (summary) => {
    if (summary.open_runs > OPEN_RUNS_SHOWN && !hasCallbackFilter(filter)) {
      ofJobs.poll(hasOpenCalls(summary, ofJobs.value) ? 0 : HEALTH_MAX_AGE_MS);
    }
    problems.poll(summary.triage);
    health.poll(HEALTH_MAX_AGE_MS, `${summary.leader} ${summary.nodes_alive}`);
    if (summary.jobs) {
      upcoming.poll();
      lanes.poll(summary.jobs);
    }
  };
  let rowsMax = FIRST_ROWS;
  const complete = (summary) => {
    pollParts(summary);
    if (rowsMax === Infinity) return;
    rowsMax = Infinity;
    if (summary.triage.open.length > FIRST_ROWS) draw();
  };
  return {
    title: "Now",
    command: filteredCommand("bellwether status"),
    isLive: (summary) => summary.open_runs > 0,
    async load() {
      const first = unread.pop();
      const summary = await (first ?? readSummary(filter));
      if (!first) complete(summary);
      return summary;
    },
    verdict: (summary, agent) => verdict(summary, agent, filter),
    tools: (summary, agent) => [
      healthLine(agent, nodeCounts(summary), health.value, summary),
      (summary.jobs > 0 || filter) && filterBox(),
    ],
    render(summary, agent) {
      if (rowsMax === FIRST_ROWS) {
        requestAnimationFrame(() => setTimeout(complete, PAINT_MS, summary));
      }
      return [
        filter && h("p.filtered", summary.jobs ? `Only the ${count(summary.jobs, "job")} with `
          : "No job has ", h("code", filter), ". ", showAllLink()),
        agent.leader ? nodeProblems(agent, health.value, true)
          : leaderProblems(agent, health.value),
        folded((summary.drained ?? []).map(drainBanner), "drained node"),
        lists(summary.triage, problems, rowsMax),
        !summary.standing_problems.some(({ kind }) => kind === "recipient_unreachable")
          && summary.notify_warnings?.map((text) =>
            banner("warning", withCommands(sentence(text)))),
        !summary.jobs && !filter && noJobs(),
        summary.open_runs > 0 && openRuns(summary, ofJobs.value),
        summary.jobs > 0 && [lanes.render(), upcoming.render()],
      ];
    },
  };
}

function verdict({ triage, jobs }, agent, filter) {
  if (!agent.leader) return [icon("failed"), h("span", { role: "alert" }, NO_LEADER)];
  if (filter && !jobs && !triage.open.length) return [icon("warning"), "No job matches"];
  return (jobs > 0 || triage.open.length > 0)
    && [icon(triage.open.length ? "failed" : "fine"), triage.verdict];
}

// One without an end is easily forgotten, and its misses raise alerts.
const drainBanner = ({ node_name: name, until }) => banner(until ? "drained" : "warning",
  h("p", h("b", `${name} is drained ${until ? `until ${short(until)}` : "without an end"}.`),
    " It gets no new runs. ", h("a", { href: `#${path("nodes", name)}` }, "Show its jobs")),
  undrainButton(name));

function nodeCounts({ nodes_alive: alive, nodes_failed: failed, triage, leader, ...summary }) {
  const drained = summary.drained?.length;
  if (!leader) return { alive, failed, drained, away: 0 };
  const number = (rows, wanted) =>
    rows.filter(({ state }) => state === wanted).flatMap(({ nodes }) => nodes).length;
  const away = number(triage.silenced, "away");
  return { alive, away, drained, failed: away ? number(triage.open, "no_response") : failed };
}

function lists(triage, { table }, rowsMax) {
  const { open, retrying = [], silenced, ended } = triage;
  const hasHeld = silenced.some((row) => row.states && !row.until);
  const more = (number, href) => number > 0
    && h("div.card-foot", h("a", { href }, `${number.toLocaleString("en")} more`));
  const calm = (title, ...content) =>
    h("section.calm", { key: title }, h("h2", title), h("div.card.triage", content));
  return [
    open.length > 0 && h("div.card.triage.problems", { key: "open" },
      table(open.slice(0, rowsMax)),
      more(triage.omitted, withFilter("jobs", { state: "attention" }))),
    retrying.length > 0 && calm("Retrying", table(retrying)),
    silenced.length > 0 && calm("Silenced or expected",
      table(silenced, "Reason", "Until"),
      more(triage.omitted_silenced,
        withFilter("jobs", { state: hasHeld ? "attention" : "silenced" }))),
    ended.length > 0 && calm("Ended in the last 24 hours", table(ended, "Cause", "Ended"),
      more(triage.omitted_ended, withFilter("runs", { state: UNDONE_STATES, since: "24h" }))),
  ];
}

// False if no callback has an open run.
async function readOpenRunsOfJobs() {
  const busy = (more) => `/busy${query({ ...selectors(), ...more })}&${RUN_FIELDS}`;
  const calls = await getOptional(busy({ kind: "callback", _end: 1 }));
  const runs = calls?.total > 0 && await get(busy({ kind: "job", _end: OPEN_RUNS_SHOWN }));
  return runs && { runs, calls: calls.total };
}

const hasOpenCalls = (summary, ofJobs) => summary.open_runs > OPEN_RUNS_SHOWN && Boolean(ofJobs);

function openRuns(summary, ofJobs) {
  const { open, open_runs: total } = summary;
  const isFolded = hasOpenCalls(summary, ofJobs);
  const runs = isFolded ? ofJobs.runs : open.slice(0, OPEN_RUNS_SHOWN);
  const calls = withFilter("runs", { state: OPEN_STATES, q: callbackFilter({}) });
  return card("Open runs",
    h("a", { href: withFilter("runs", { state: OPEN_STATES }) },
      total > OPEN_RUNS_SHOWN ? `All ${count(total, "open run")}` : count(total, "open run")),
    runs.length > 0 && runTable(runs),
    isFolded && h("div.card-foot",
      h("a", { href: calls }, `${count(ofJobs.calls, "call")} open, queued or retrying`)));
}
