// The cluster: its nodes and voters, what runs where, held locks, and what is suspended.

import { pauseButton } from "../actions/cluster.js";
import { forgetButton } from "../actions/jobs.js";
import { get, getOptional, query } from "../base/api.js";
import { card, h, joined, srOnly, table } from "../base/dom.js";
import { mayForAll } from "../base/roles.js";
import { OPEN_STATES, banner, mark } from "../base/states.js";
import { count, jobLink, nodeLink, runPath, sentence, time } from "../base/text.js";
import { healthLine, nodeProblems, readHealth } from "../parts/health.js";
import { nodeButtons, stateOfNode, statusOf, tagsOf, voteOf } from "../parts/nodes.js";
import { pages } from "../parts/pagination.js";
import { stateOf } from "../parts/run-table.js";
import { background } from "../shell/page.js";

const PAGE_SIZE = 50;
const OPEN_RUNS_MAX = 200;
/** How many runs are named for a node or a lock. */
const RUNS_SHOWN = 4;
const SUSPENSIONS_SHOWN = 20;
const SUSPENSIONS_MAX_AGE_MS = 30_000;

/**
 * @param {{start?: string}} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function clusterView({ start }) {
  const first = Math.max(0, Number(start) || 0);
  const suspensions = background(() => get(`/suspensions?_end=${SUSPENSIONS_SHOWN}`));
  return {
    title: "Cluster",
    command: "bellwether nodes",
    async load() {
      const [nodes, health, runs, locks] = await Promise.all([
        get("/members?cluster&_sort=Name"),
        readHealth(),
        getOptional(`/busy?_end=${OPEN_RUNS_MAX}&fields=id,job_name,node_name,state,`
          + "unknown_since,still_running,activity"),
        mayForAll("read") && getOptional("/locks"),
      ]);
      suspensions.poll(SUSPENSIONS_MAX_AGE_MS);
      return { nodes, health, runs, locks };
    },
    tools({ nodes, health }, agent) {
      const number = (status) => nodes.filter((node) => statusOf(node) === status).length;
      const counts = { alive: number("alive"), failed: number("failed"), away: number("away") };
      const drained = nodes.filter((node) => node.drained && statusOf(node) !== "left").length;
      return healthLine(agent, { ...counts, drained }, health);
    },
    render: ({ nodes, health, runs, locks }, agent) => [
      nodeProblems(agent, health),
      health.voters?.warnings.map((warning) => banner("warning", sentence(warning))),
      health.voters?.under_way
        && banner("waiting", `The voters are changing to ${health.voters.wanted.join(", ")}.`),
      card("Nodes", null, nodeTable(nodes.slice(first, first + PAGE_SIZE), health.voters, runs)),
      (nodes.length > PAGE_SIZE || first > 0)
        && pages(nodes.length, first, PAGE_SIZE, "node", (page) => `#/nodes${query(page)}`),
      locks && lockCard(locks, runs),
      suspensions.value?.length > 0 && suspensionCard(suspensions.value),
      mayForAll("write") && agent.paused !== "true"
        && card("Schedules", null, h("div.card-body", pauseButton())),
    ],
  };
}

const nodeTable = (nodes, voters, runs) => table(
  ["State", "Node", "Role", "Vote", "Open runs", "Tags", "Last seen", "Version", srOnly("Actions")],
  nodes.map((node) => [
    node.id,
    stateOfNode(node),
    [nodeLink(node.Name), h("small.below", node.Addr)],
    h("span.whole", node.role),
    h("span.whole", voteOf(node, voters)),
    runsOn(node.Name, runs),
    tagsOf(node),
    time(node.last_seen),
    [h("span.whole", node.version), node.tzdata && h("small.below", `tzdata ${node.tzdata}`)],
    h("div.tools", nodeButtons(node, voters)),
  ]));

function runsOn(node, all) {
  if (!all) return h("span.off", "unknown");
  const runs = all.filter((run) => run.node_name === node);
  const hasMore = runs.length > RUNS_SHOWN || all.total > all.length;
  if (!runs.length && !hasMore) return h("span.off", "none");
  const href = `#/runs${query({ node, state: OPEN_STATES })}`;
  const links = runs.slice(0, RUNS_SHOWN).map((run) =>
    [runLink(run.job_name, run.id), stateOf(run) !== "running" && h("small", stateOf(run))]);
  return joined([...links, hasMore && h("a", { href }, "all…")], ", ");
}

const runLink = (job, id) => h("a.listed", { href: runPath({ job_name: job, id }) }, job);

const lockCard = (locks, runs) => card("Held locks", null, locks.length
  ? table(["Lock", "Scope", "Slots in use", "Held by", "Since", "Waiting", srOnly("Actions")],
    locks.map((lock) => [
      `${lock.name} ${lock.node}`,
      h("span.name", lock.name),
      lock.node ? `node ${lock.node}` : lock.scope,
      `${lock.holders.length} of ${lock.slots}`,
      someOf(lock.holders, lock.holders.length),
      time(lock.holders[0].since),
      lock.waiting ? someOf(lock.waiters ?? [], lock.waiting) : h("span.off", "none"),
      forgetHolder(lock, runs),
    ]))
  : h("p.empty", "No lock is held."));

function someOf(runs, total) {
  const links = runs.slice(0, RUNS_SHOWN).map(({ job, run }) => runLink(job, run));
  return joined([...links, total > links.length && `${count(total, "run")} in all`], ", ");
}

function forgetHolder({ holders }, runs) {
  const lost = runs?.find((one) => one.unknown_since && holders.some(({ run }) => run === one.id));
  return lost && forgetButton(lost, undefined, "Forget the holder");
}

const suspensionCard = (suspensions) => card("Disabled and silenced jobs",
  suspensions.total > suspensions.length
    && h("span.off", `${suspensions.length} of ${suspensions.total.toLocaleString("en")}`),
  table(["State", "Job", "Since", "Until", "By", "Reason"], suspensions.map((one) => [
    `${one.kind} ${one.job} ${one.since}`,
    one.kind === "planned" ? mark("silenced", "silence planned") : mark(one.kind),
    jobLink(one.job), time(one.since), time(one.until), one.author, one.note,
  ])));
