// One node: its state, its open runs, its next due times, its jobs and its last runs.

import { drainButton } from "../actions/cluster.js";
import { get, getOptional, query } from "../base/api.js";
import { card, facts, h, table } from "../base/dom.js";
import { mayForAll } from "../base/roles.js";
import { OPEN_STATES, banner, mark } from "../base/states.js";
import { count, jobLink, quote, time } from "../base/text.js";
import { scheduleOf } from "../parts/job-facts.js";
import { listedStates } from "../parts/job-status.js";
import { nodeButtons, stateOfNode, tagsOf, voteOf } from "../parts/nodes.js";
import { planCard } from "../parts/plan.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";

const JOBS_SHOWN = 20;
const RUNS_SHOWN = 10;
const OPEN_RUNS_SHOWN = 20;
const JOB_FIELDS = "name,parent_job,parent_on,status,states,last_outcome,next_run,timezone,zone,"
  + "schedule_text,standing_problems,stop,stage,stage_text";

/**
 * @param {string} name
 * @returns {import("../shell/page.js").View}
 */
export function nodeView(name) {
  const plan = planCard(name);
  const runsPath = (state, end) =>
    `/executions${query({ node: name, state, _end: end })}&${RUN_FIELDS}`;
  return {
    title: name,
    parents: [["Cluster", "#/nodes"]],
    command: `bellwether runs --node ${quote(name)}`,
    isLive: ({ open }) => open?.length > 0,
    async load() {
      const jobsPath = `/jobs${query({ node: name, grouped: true, _end: JOBS_SHOWN })}`;
      const [members, voters, jobs, runs, open] = await Promise.all([
        get("/members?cluster&_sort=Name"),
        getOptional("/voters"),
        getOptional(`${jobsPath}&fields=${JOB_FIELDS}`),
        get(runsPath("all", RUNS_SHOWN)),
        getOptional(runsPath(OPEN_STATES, OPEN_RUNS_SHOWN)),
      ]);
      if (jobs) plan.poll();
      // A node that has left keeps its name, even if another one has taken it.
      const named = members.filter((member) => member.Name === name);
      const node = named.find((member) => member.statusText !== "left") ?? named[0];
      return { node, voters, jobs, runs, open };
    },
    tools: ({ node, voters }) => node && [
      node.drained && node.statusText !== "left" && drainButton(name, node),
      nodeButtons(node, voters),
    ],
    render: ({ node, voters, jobs, runs, open }) => [
      node ? h("div.card", { key: "facts" }, facts(nodeFacts(node, voters), "figures"),
        facts([["Tags", tagsOf(node)]]))
        : banner("warning", h("b", "The cluster has no node of this name.")),
      node && open && openCard(name, open),
      node && jobs && [plan.render(), jobCard(name, jobs)],
      card(titled("Last runs"), h("a", { href: `#/runs${query({ node: name })}` }, "All runs"),
        runs.length ? runTable(runs)
          : empty("There are no runs.", "None of your jobs has run on this node.")),
    ],
  };
}

const nodeFacts = (node, voters) => [
  ["State", stateOfNode(node)],
  ["Role", node.role],
  ["Vote", voteOf(node, voters)],
  ["Address", node.Addr],
  ["Last seen", time(node.last_seen)],
  ["Version", node.version],
];

// A caller with a scope must not take the node for idle.
const titled = (title) => (mayForAll("read") ? title : `${title} of your jobs`);
const empty = (ofAll, ofOwn) => h("p.empty", mayForAll("read") ? ofAll : ofOwn);

// Whoever is to reboot the host waits for this list to be empty.
const openCard = (node, runs) => card(titled("Open runs"),
  runs.length === OPEN_RUNS_SHOWN
    && h("a", { href: `#/runs${query({ node, state: OPEN_STATES })}` }, "All open runs"),
  runs.length ? runTable(runs) : empty("No run is open on this node.",
    "None of your jobs has an open run on this node. Other jobs may have."));

const jobCard = (node, jobs) => card("Jobs that it may run",
  jobs.total > 0 && h("a", { href: `#/jobs${query({ node })}` },
    jobs.total > jobs.length ? `All ${count(jobs.total, "job")}` : count(jobs.total, "job")),
  jobs.length ? table(["State", "Name", "Schedule", "Next run"], jobs.map(jobRow))
    : empty("No job has this node.", "None of your jobs has this node."));

function jobRow(job) {
  const [worst] = listedStates(job);
  return [
    job.name, mark(worst.state, worst.text), jobLink(job.name), scheduleOf(job),
    time(job.next_run, job),
  ];
}
