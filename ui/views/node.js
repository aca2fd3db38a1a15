// One node: its state, its next due times, its jobs and its last runs.

import { drainButton } from "../actions/cluster.js";
import { get, getOptional, getRuns, query } from "../base/api.js";
import { card, facts, h, table } from "../base/dom.js";
import { banner, isOpen, mark } from "../base/states.js";
import { count, jobLink, quote, time } from "../base/text.js";
import { scheduleOf } from "../parts/job-facts.js";
import { listedStates } from "../parts/job-status.js";
import { nodeButtons, stateOfNode, tagsOf, voteOf } from "../parts/nodes.js";
import { planCard } from "../parts/plan.js";
import { RUN_FIELDS, runTable } from "../parts/run-table.js";

const JOBS_SHOWN = 20;
const RUNS_SHOWN = 10;
const JOB_FIELDS = "name,parent_job,status,states,last_outcome,next_run,timezone,zone,"
  + "schedule_text,standing_problems,drain";

/**
 * @param {string} name
 * @returns {import("../shell/page.js").View}
 */
export function nodeView(name) {
  const plan = planCard(name);
  return {
    title: name,
    parents: [["Cluster", "#/nodes"]],
    command: `bellwether runs --node ${quote(name)}`,
    isLive: ({ runs }) => runs.some(isOpen),
    async load() {
      const jobsPath = `/jobs${query({ node: name, grouped: true, _end: JOBS_SHOWN })}`;
      const runsPath = `/executions${query({ node: name, state: "all", _end: RUNS_SHOWN })}`;
      const [members, voters, jobs, runs] = await Promise.all([
        get("/members?cluster&_sort=Name"),
        getOptional("/voters"),
        // A leader of version 0.5 refuses the key drain. It would ignore the node.
        getOptional(`${jobsPath}&fields=${JOB_FIELDS}`),
        getRuns(`${runsPath}&${RUN_FIELDS}`),
      ]);
      if (jobs) plan.poll();
      // A node that has left keeps its name, even if another one has taken it.
      const named = members.filter((member) => member.Name === name);
      const node = named.find((member) => member.statusText !== "left") ?? named[0];
      return { node, voters, jobs, runs };
    },
    tools: ({ node, voters }) => node && [
      node.drained && node.statusText !== "left" && drainButton(name, "Change the end"),
      nodeButtons(node, voters),
    ],
    render: ({ node, voters, jobs, runs }) => [
      node ? h("div.card", { key: "facts" }, facts(nodeFacts(node, voters), "figures"),
        facts([["Tags", tagsOf(node)]]))
        : banner("warning", h("b", "The cluster has no node of this name.")),
      node && jobs && [plan.render(), jobCard(name, jobs)],
      card("Last runs", h("a", { href: `#/runs${query({ node: name })}` }, "All runs"),
        runs.length ? runTable(runs) : h("p.empty", "There are no runs.")),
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

const jobCard = (node, jobs) => card("Jobs that it may run",
  jobs.total > 0 && h("a", { href: `#/jobs${query({ node })}` },
    jobs.total > jobs.length ? `All ${count(jobs.total, "job")}` : count(jobs.total, "job")),
  jobs.length ? table(["State", "Name", "Schedule", "Next run"], jobs.map(jobRow))
    : h("p.empty", "No job has this node."));

function jobRow(job) {
  const [worst] = listedStates(job);
  return [
    job.name, mark(worst.state, worst.text), jobLink(job.name), scheduleOf(job),
    time(job.next_run, job),
  ];
}
