// The tables of problems on the page "Now". They show `triage` from the summary, in which the agent
// has already decided the rows, their order, and which row is a consequence of which.

import { callbackButton } from "../actions/callbacks.js";
import { button } from "../actions/dialog.js";
import {
  acknowledgeAction, actionOn, killButton, rerunButton, runButton,
} from "../actions/jobs.js";
import { rerunAction, rerunUndoneButton } from "../actions/reruns.js";
import { path, query } from "../base/api.js";
import { differences } from "../base/changes.js";
import { facts, h, joined, srOnly } from "../base/dom.js";
import { groupLink, jobLinks, namesIn } from "../base/groups.js";
import { callsAddress, receiverLink } from "../base/receivers.js";
import { SCOPE_KEYS, hasSeveralRoles, may } from "../base/roles.js";
import { mark } from "../base/states.js";
import {
  brief, count, jobLink, nodeLink, runPath, sentence, time, withCommands, withLinks, withLocalTime,
} from "../base/text.js";
import { nodeRemedies, remedyLines, runAddress, stateLine } from "./problems.js";
import { clipped, expandableTable, lookups, splitName } from "./rows.js";
import { briefCause } from "./run-table.js";

const TIMES = {
  Since: (row) => row.since,
  Until: (row) => row.until ?? row.expected_until,
  Ended: (row) => row.ended_at,
};

/**
 * @typedef {object} TriageList
 * @property {(triage: object) => void} poll fetches the jobs, runs and versions that the rows show
 * @property {(rows: object[], cause?: string, when?: string) => Element} table `cause` and `when`
 *   are column headings; `when` is a key of TIMES, and also chooses the time that is shown
 */

/** @returns {TriageList} */
export function triageList() {
  const opened = new Set();
  const read = lookups();
  const rowOf = (row, when) => {
    const job = read.of(jobAddress(row)) ?? { name: row.job_name };
    const run = read.of(runOf(row));
    return {
      key: keyOf(row),
      name: row.name,
      cells: (row.callbacks ? callbackCells : cellsOf)(row, TIMES[when](row), job, run),
      details: () => (row.callbacks ? callbackDetails(row, run)
        : detailsOf(row, job, run, read.of(versionsAddress(row)))),
    };
  };
  return {
    poll({ open, retrying = [], silenced, ended }) {
      const all = [...open, ...retrying, ...silenced, ...ended];
      const detailed = all.filter((row) => opened.has(keyOf(row)));
      const quoted = all.filter((row) => !row.author && !row.callbacks);
      // The buttons of a row depend on the role. If the user has several, their scopes decide which
      // one applies, so each job is fetched.
      const jobs = hasSeveralRoles() ? all : detailed;
      read.poll([
        ...detailed.map(runOf), ...detailed.map(versionsAddress),
        ...quoted.map(runOf), ...jobs.map(jobAddress),
      ]);
    },
    table: (rows, cause = "Cause", when = "Since") => expandableTable(
      ["State", "Name", cause, "Hosts", when, "Times", srOnly("Actions")],
      rows.flatMap((row) => [rowOf(row, when), ...(when === "Since" ? stoppedRows(row) : [])]),
      opened),
  };
}

const keyOf = ({ id, until, ended_at: end }) => `${id} ${end ?? until}`;
const runOf = (row) => hasOutput(row) && runAddress(row.job_name, row.execution_id);
const versionsAddress = (row) =>
  row.state === "failing" && `${path("jobs", row.job_name, "versions")}?masked&_end=1`;
const jobAddress = (row) =>
  row.states && `${path("jobs", row.job_name)}?fields=${SCOPE_KEYS},note,params,parent_job`;

const jobsOf = (row) =>
  (row.kind === "group" ? namesIn(row, row.nodes) : row.job_names ?? [row.job_name]);

function cellsOf(row, moment, job, run) {
  // The other nodes may have other causes. A group has a row for each.
  const isOneOfMany = row.kind === "job" && row.state === "failing" && row.nodes?.length > 1;
  const where = isOneOfMany && `${row.states[0].node_name}: `;
  const cause = row.author ? remarkOf(row) : [where, briefCause(row.cause, run)];
  // Only a row about a present problem of a job has `states`. Any other row gets a link only if its
  // run was found: the history may have dropped the run of an incident that has ended.
  const href = !row.author && (row.states || run) && evidenceOf(row);
  return [
    mark(row.state),
    clipped(row.depth && h(`span.follows.depth-${row.depth}`, srOnly("Consequence: ")),
      splitName(nameOf(row))),
    clipped(href && row.cause ? h("a.cause", { href }, cause) : cause),
    hostsOf(row),
    brief(moment),
    row.count && `${row.count.toLocaleString("en")}${row.more ? "+" : ""}`,
    (row.states || row.can_rerun) && actionsOf(row, job),
  ];
}

// They are no problems of their own, so they have no buttons.
const stoppedRows = (row) => (row.stopped_jobs ?? []).map(({ job_names: all, nodes, more }, at) => {
  const link = row.kind === "group" ? groupLink : jobLink;
  const links = () => [joined(all.map(link), ", "), more && " and others"];
  return {
    key: `${keyOf(row)} stops ${at}`,
    name: all.join(", "),
    cells: [
      mark("stopped"),
      clipped(h(`span.follows.depth-${(row.depth ?? 0) + 1}`, srOnly("Consequence: ")), links()),
      clipped(`waits for ${row.name}`), hostsOf({ nodes }), false, false, false,
    ],
    details: () => facts([["Jobs", links()], ["Hosts", nodes?.join(", ")]]),
  };
});

function callbackCells(row, moment) {
  const { callbacks: set, name } = row;
  const cause = h("a.cause", { href: callsAddress(set) }, withLocalTime(row.cause));
  return [
    mark(row.state),
    clipped(splitName(set.receiver ? receiverLink(set.receiver) : h("span.name", name))),
    clipped(cause, row.author && [": ", remarkOf(row)]),
    false,
    brief(moment),
    false,
    h("div.actions", { role: "group", "aria-label": `Actions for ${row.cause} of ${name}` },
      h("span", row.can_rerun && callbackButton("Rerun", set)),
      h("span", row.can_acknowledge && callbackButton("Acknowledge", set)),
      h("span", set.can_delete && callbackButton("Delete", set))),
  ];
}

function callbackDetails({ callbacks: set, job_names: names = [], job_name: first, states }, run) {
  const all = h("a", { href: callsAddress(set) }, `Show ${count(set.count, "callback")}`);
  return facts([
    ["Receiver", set.receiver],
    ["Callbacks", [names.length > 0 && jobLinks(names), h("p", all)]],
    ["Example", states?.map((state) => stateLine(state, run, first))],
  ]);
}

function nameOf({ kind, name, job_name: job, nodes }) {
  if (kind === "node" && nodes.length === 1) return nodeLink(name);
  if (name === job) return jobLink(name);
  if (kind === "group") return groupLink(name);
  return kind === "node" ? h("a.name", { href: "#/nodes" }, name) : h("span.name", name);
}

const remarkOf = ({ author, note }) =>
  [note ? withLinks(note) : "No reason", " ", h("small", `by ${author}`)];

const hasOutput = ({ state, execution_id: id }) =>
  Boolean(id) && !["missed", "late", "blocked"].includes(state);

// The address of the page that says most about the cause: the run, or else the explanation.
function evidenceOf(row) {
  if (hasOutput(row)) return runPath({ job_name: row.job_name, id: row.execution_id });
  return `#${path("jobs", row.job_name)}${query({ why: row.states[0].scheduled_for }) || "?why"}`;
}

function hostsOf({ nodes = [], group_jobs: hosts, states }) {
  if (states?.[0].nodes_in_all) return count(states[0].nodes_in_all, "host");
  if (nodes.length < 2) return nodes.length > 0 && clipped(nodes[0]);
  const all = hosts ?? states?.[0].nodes;
  return h("span", { title: nodes.join(", ") },
    all >= nodes.length ? `${nodes.length} of ${all}` : count(nodes.length, "host"));
}

function actionsOf(row, job) {
  const names = jobsOf(row);
  const rerun = () => (names.length > 1 ? button(rerunAction(names)) : rerunUndoneButton(job));
  return h("div.actions", { role: "group", "aria-label": `Actions for ${row.name}` },
    h("span", row.can_rerun && may("run", job) && rerun()),
    h("span", row.can_acknowledge && may("write", job) && button(acknowledgeAction(names))),
    h("span", row.states && may("write", job)
      && button(actionOn(row.until ? "unsilence" : "silence", names))));
}

function detailsOf(row, job, run, versions) {
  const { kind, states, nodes = [], job_name: first } = row;
  const names = jobsOf(row).filter(Boolean);
  const areMany = names.length > 1;
  const commands = kind === "job" ? remedyLines(row.remedies) : [];
  const change = versions?.find(({ current }) => current)?.since_success;
  return facts([
    ["Recipient", kind === "notification" && row.name],
    [areMany ? "Jobs" : "Job", names.length > 0 && jobLinks(names)],
    ["Hosts", kind !== "group" && (!states || nodes.length > 1) && nodes.join(", ")],
    ["Cause", states?.map((state) => stateLine(state, run, areMany && first))
      ?? (run ? briefCause(row.cause, run) : withCommands(row.cause ?? ""))],
    ["Progress", row.progress && withCommands(
      [row.progress.text, row.progress.advice].filter(Boolean).map(sentence).join(" "))],
    ["Changed", change && [time(change.time), differences(change.changes)]],
    ["Since", !states && time(row.since)],
    [row.until ? "Silenced" : "Reason", row.author && h("p", remarkOf(row))],
    ["Note", job.note && h("p.note", withLinks(job.note))],
    ["Next step", states ? h("div.tools", remediesOf(row, job, run))
      : withCommands(row.advice ?? "")],
    ["Commands", commands.length > 0 && commands],
  ]);
}

function remediesOf(row, job, run) {
  const { kind, state, name } = row;
  // A child job gets no button: it would run without the work of its parent, and then again after
  // the parent has succeeded.
  const canRun = kind === "job" && state === "late" && job.parent_job === "";
  const canRerunLost = row.remedies?.some((remedy) => remedy.kind === "rerun_lost");
  return [
    h("a.button", { href: evidenceOf(row) }, hasOutput(row) ? "Output" : "Explain"),
    kind !== "jobs" && h("a.button", { href: `#/runs${query({ job: name })}` }, "Runs"),
    nodeRemedies(row.states[0], job),
    state === "long" && run && killButton(run, job),
    state === "lost" && canRerunLost && run && rerunButton(job, run),
    canRun && runButton(job),
  ];
}
