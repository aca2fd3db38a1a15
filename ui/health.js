// The health of the cluster in one line.

import { getOptional, getReadiness } from "./api.js";
import { h, joined } from "./dom.js";
import { banner, mark } from "./states.js";
import { count, sentence, words } from "./text.js";

/**
 * Reads what `healthLine` needs besides the numbers of nodes.
 * @returns {Promise<{voters: ?object, readiness: ?object}>}
 */
export async function readHealth() {
  const [voters, readiness] = await Promise.all([getOptional("/voters"), getReadiness()]);
  return { voters, readiness };
}

/**
 * One line on the cluster. It says "healthy" only if all that it knows is in order.
 * @param {object} agent the node that serves the page
 * @param {{alive: number, failed: number}} nodes
 * @param {?{voters: ?object, readiness: ?object}} health null while it is unknown
 * @returns {Element}
 */
export function healthLine(agent, { alive, failed }, health) {
  const total = count(alive + failed, "node");
  return h("p.health", joined([
    verdict(agent, failed, health),
    h("a", { href: "#/nodes" }, failed ? `no response from ${failed} of ${total}` : total),
    agent.leader && h("span", `leader ${agent.leader}`),
    agent.leader && health?.voters && h("span", tolerance(health.voters)),
  ], " · "));
}

/**
 * What is wrong with the node that serves the page.
 * @param {object} agent
 * @param {?{readiness: ?object}} health
 * @returns {Element[]}
 */
export function nodeProblems(agent, health) {
  const { reasons = [], problems = [] } = health?.readiness ?? {};
  // The page has a message of its own for a missing leader.
  const unexplained = reasons.filter((reason) =>
    reason !== "no_leader" && !problems.some(({ code }) => code === reason));
  return [
    ...unexplained.map((reason) =>
      banner("failed", `${agent.name} is not ready: ${words(reason)}.`)),
    ...problems.map(({ code, message }) =>
      banner(reasons.includes(code) ? "failed" : "warning", sentence(message))),
  ];
}

function verdict(agent, failed, health) {
  if (!agent.leader) return mark("failed", "No leader");
  if (failed || health?.readiness?.ready === false) return mark("warning", "Cluster degraded");
  if (agent.paused === "true") return mark("paused", "Cluster paused");
  if (!health?.readiness || !health.voters) return mark("waiting", "Cluster");
  if (health.readiness.problems.length) return mark("warning", "Cluster has warnings");
  return mark("alive", "Cluster healthy");
}

const tolerance = ({ voters, tolerates }) => (tolerates
  ? `${tolerates} of ${count(voters.length, "voter")} may fail`
  : `${count(voters.length, "voter")}, none may fail`);
