// The health of the cluster in one line.

import { getOptional, getReadiness } from "../base/api.js";
import { h, joined } from "../base/dom.js";
import { withFilter } from "../base/filter.js";
import { banner, mark } from "../base/states.js";
import { count, listed, sentence, withCommands, words } from "../base/text.js";
import { WITHOUT_LEADER } from "../shell/page.js";

/** The problems of /ready about other nodes. Without a token, they have no names. */
const ABOUT_NODES = ["node_failed", "node_impaired"];
/** The warnings of a node that the list of standing problems repeats. */
const STANDING = ["job_file_invalid", "timer_active", "standing_problem"];
const NAMES_SHOWN = 5;
/** For each condition: what is said of one node and of several, and the next step. */
const CONDITIONS = {
  no_response: ["does not respond", "do not respond",
    "Start the agent there, or remove a node that will not return."],
  disk_full: ["has a full disk", "have a full disk", "Free space for the data directory."],
  disk_low: ["has a nearly full disk", "have a nearly full disk",
    "Free space for the data directory."],
  no_launcher: ["has no launcher", "have no launcher", "Start bellwether-launcher there."],
};
const RESTORE_MAJORITY =
  "Start the agent there. If most voters are lost for good, see: bellwether help cluster recover";

/**
 * Reads what `healthLine` and `nodeProblems` need besides the numbers of nodes.
 * @returns {Promise<{voters: ?object, readiness: ?object, members: ?object[]}>}
 */
export async function readHealth() {
  const [voters, readiness] = await Promise.all([getOptional("/voters"), getReadiness()]);
  const isNeeded = readiness?.problems?.some(({ code }) => ABOUT_NODES.includes(code));
  const members = isNeeded ? await getOptional("/members?cluster&_sort=Name") : null;
  if (members?.some((node) => node.expected_absence) && !members.some(causeOf)) {
    readiness.problems = readiness.problems.filter(({ code }) => !ABOUT_NODES.includes(code));
  }
  return { voters, readiness, members };
}

/**
 * One line on the cluster. It says "healthy" only if all that it knows is in order.
 * @param {object} agent the node that serves the page
 * @param {{alive: number, failed: number, away: number, drained: number}} nodes
 * @param {?{voters: ?object, readiness: ?object}} health null while it is unknown
 * @param {{jobs: number, disabled_jobs?: number}} [summary]
 * @returns {Element}
 */
export function healthLine(agent, { alive, failed, away, drained }, health, summary) {
  const total = count(alive + failed + away, "node");
  return h("p.health", joined([
    verdict(agent, { failed, drained }, health),
    h("a", { href: "#/nodes" }, failed || away ? `${alive} of ${total}` : total),
    summary?.jobs > 0 && h("a", { href: withFilter("jobs") }, count(summary.jobs, "job")),
    summary?.disabled_jobs > 0
      && h("a", { href: withFilter("jobs", { disabled: true }) },
        `${summary.disabled_jobs} disabled`),
    !summary && agent.leader && health?.voters && alive + failed + away > 1
      && h("span", tolerance(health.voters)),
  ], " · "));
}

/**
 * What is wrong with the node that serves the page, and with the others.
 * @param {object} agent
 * @param {?{readiness: ?object, members: ?object[]}} health
 * @param {boolean} [hasList] whether the view lists other nodes and standing problems
 * @returns {Element[]}
 */
export const nodeProblems = (agent, health, hasList) =>
  problemsOf(agent, health, hasList).map((problem) => banner(...problem));

/**
 * One banner with what a missing leader means, and with all `nodeProblems` that may explain it.
 * @param {object} agent
 * @param {?object} health
 * @returns {Element}
 */
export const leaderProblems = (agent, health) => banner("lost", WITHOUT_LEADER,
  problemsOf(agent, health).map(([, ...text]) => h("p.cause", text)));

// Each has its state, and then its text.
function problemsOf(agent, health, hasList) {
  const { reasons = [], problems = [] } = health?.readiness ?? {};
  // The page has a message of its own for a missing leader.
  const unexplained = reasons.filter((reason) =>
    reason !== "no_leader" && !problems.some(({ code }) => code === reason));
  const others = conditions(agent, health?.members ?? []);
  const hasDead = health?.members?.some((node) => causeOf(node) === "no_response");
  const own = problems.filter(({ code }) => !(others.length && ABOUT_NODES.includes(code))
    && !(hasDead && code === "no_leader")
    && !(hasList && STANDING.includes(code)));
  return [
    ...unexplained.map((reason) => ["failed", `${agent.name} is not ready: ${words(reason)}.`]),
    ...(hasList ? [] : others),
    ...own.map(({ code, message }) =>
      [reasons.includes(code) ? "failed" : "warning", withCommands(sentence(message))]),
  ];
}

function causeOf({ statusText: status, condition, expected_absence: isExpected }) {
  if (status === "failed") return !isExpected && "no_response";
  return status === "alive" && condition?.cause;
}

function conditions(agent, members) {
  return Object.entries(CONDITIONS).flatMap(([cause, [one, several, step]]) => {
    const names = members.filter((node) => causeOf(node) === cause && node.Name !== agent.name)
      .map((node) => node.Name);
    if (!names.length) return [];
    const isFatal = cause === "no_response" && !agent.leader;
    const what = `${listed(names, NAMES_SHOWN)} ${names.length === 1 ? one : several}.`;
    return [["warning", h("b", what), " ",
      isFatal ? withCommands(RESTORE_MAJORITY) : step, " ",
      !location.hash.startsWith("#/nodes") && h("a", { href: "#/nodes" }, "Show the nodes")]];
  });
}

function verdict(agent, { failed, drained }, health) {
  if (!agent.leader) return mark("failed", "No leader");
  if (failed || health?.readiness?.ready === false) return mark("warning", "Cluster degraded");
  if (agent.paused === "true") return mark("paused", "Cluster paused");
  if (drained) return mark("drained", `${count(drained, "node")} drained`);
  if (!health?.readiness || !health.voters) return mark("waiting", "Cluster");
  if (health.readiness.problems.length) return mark("warning", "Cluster has warnings");
  return mark("alive", "Cluster healthy");
}

const tolerance = ({ tolerates }) =>
  `survives ${tolerates ? `the loss of ${count(tolerates, "server")}` : "no further loss"}`;
