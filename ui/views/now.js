// The first view: health, problems, open runs, the timeline, and what is due.

import { card, h } from "../base/dom.js";
import { itemLink } from "../base/groups.js";
import { OPEN_STATES, banner } from "../base/states.js";
import { count, sentence, time } from "../base/text.js";
import { healthLine, nodeProblems, readHealth } from "../parts/health.js";
import { problemList, standingProblems, undelivered } from "../parts/problems.js";
import { runTable } from "../parts/run-table.js";
import { timeline } from "../parts/timeline.js";
import { noJobs } from "../parts/welcome.js";
import { background } from "../shell/page.js";
import { readSummary } from "../shell/title.js";
import { upcomingCard } from "./upcoming.js";

const HEALTH_MAX_AGE_MS = 10_000;
const OPEN_RUNS_SHOWN = 5;

/**
 * @param {Promise<object>} firstSummary
 * @returns {import("../shell/page.js").View}
 */
export function nowView(firstSummary) {
  const unread = [firstSummary];
  // A failure must not outlast its cause, such as a missing token.
  firstSummary.catch(() => { unread.length = 0; });
  const problems = problemList();
  const lanes = timeline();
  const upcoming = upcomingCard();
  const health = background(readHealth);
  const pollParts = (summary) => {
    problems.poll(summary);
    health.poll(HEALTH_MAX_AGE_MS, `${summary.leader} ${summary.nodes_alive}`);
    if (summary.jobs) {
      upcoming.poll();
      lanes.poll(summary.jobs);
    }
  };
  return {
    title: "Now",
    command: "bellwether status",
    isLive: (summary) => summary.open_runs > 0,
    async load() {
      const first = unread.pop();
      const summary = await (first ?? readSummary());
      // Many requests would delay the first frame.
      if (first) requestAnimationFrame(() => setTimeout(pollParts, 0, summary));
      else pollParts(summary);
      return summary;
    },
    tools: (summary, agent) => healthLine(agent,
      { alive: summary.nodes_alive, failed: summary.nodes_failed },
      health.error ? null : health.value, summary),
    render: (summary, agent) => [
      nodeProblems(agent, health.value, Boolean(summary.standing_problems)),
      standingProblems(summary),
      !summary.standing_problems?.some(({ kind }) => kind === "recipient_unreachable")
        && summary.notify_warnings?.map((warning) => banner("warning", sentence(warning))),
      undelivered(summary),
      !summary.jobs ? noJobs()
        : problems.render(summary)
          || !summary.standing_problems?.length && allClear(agent, summary.jobs, upcoming.first()),
      summary.open_runs > 0 && openRuns(summary),
      summary.jobs > 0 && [lanes.render(), upcoming.render()],
    ],
  };
}

// Without a leader, nobody knows whether something has failed.
const allClear = (agent, jobs, next) => agent.leader && banner("succeeded",
  h("b", "No job needs attention."), " ", h("a", { href: "#/jobs" }, count(jobs, "job")), ".",
  next && [" Next: ", itemLink(next), " ", time(next.next)]);

const openRuns = ({ open, open_runs: total }) => card("Open runs",
  h("a", { href: `#/runs?state=${OPEN_STATES}` },
    total > OPEN_RUNS_SHOWN ? `All ${count(total, "open run")}` : count(total, "open run")),
  runTable(open.slice(0, OPEN_RUNS_SHOWN)));
