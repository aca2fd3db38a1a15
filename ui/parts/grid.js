// A chain or a roll as a table, with a column for each step. The agent decides rows and results.

import { button } from "../actions/dialog.js";
import { rerunAction } from "../actions/reruns.js";
import { path } from "../base/api.js";
import { card, h, joined } from "../base/dom.js";
import { may } from "../base/roles.js";
import { colourOf, mark } from "../base/states.js";
import {
  afterOf, count, nodeLink, runPath, time, withCommands, withLocalTime,
} from "../base/text.js";

/** A row with more hosts is folded. */
const HOSTS_UNFOLDED = 4;
const UNFINISHED = ["waiting", "queued", "running", "terminating"];

/**
 * @param {object} job with the key `grid`
 * @returns {?Element}
 */
export function gridCard(job) {
  if (!job.grid) return null;
  const { scheduled_for: due, steps, rows, more, further_nodes: further } = job.grid;
  const hasHosts = rows.length > 0;
  const line = (row, at) => h("tr", { key: row.nodes?.[0] },
    hasHosts && h("th.place", { scope: "row" }, hostsOf(row)),
    steps.map((step, column) => (step.cell
      ? at === 0 && cellOf(step, step.cell, { rowspan: rows.length || null, isWhole: true })
      : cellOf(step, row.cells[column], { isNamed: row.node_count > 1 }))));
  const foot = [
    ...steps.filter(({ job_name: name, can_rerun: can }) => can && may("run", { name }))
      .map(({ job_name: name }) => button(rerunAction([name]), {}, `Rerun ${name}`)),
    ...steps.map(({ advice }) => advice && h("span", withCommands(`${advice}.`))),
    further > 0 && h("span.off", `Not shown: ${count(further, "further host")}.`),
    more && h("span.off", "The chain has further jobs."),
  ].filter(Boolean);
  return card(steps.length > 1 ? "Chain" : "Roll", due && h("span.off", "due ", time(due, job)),
    h("div.grid", { role: "group", "aria-label": "Results of the steps", tabindex: 0 },
      h("table",
        h("thead", h("tr", hasHosts && h("th.place", { scope: "col" }, "Hosts"),
          steps.map((step) => headOf(step, job)))),
        h("tbody", (hasHosts ? rows : [{}]).map(line)))),
    foot.length > 0 && h("div.card-foot", foot));
}

/**
 * Whether a grid is likely to change soon.
 * @param {{steps: object[], rows: object[]}} [grid]
 * @returns {boolean}
 */
export const isUnderWay = ({ steps = [], rows = [] } = {}) =>
  [...steps.map(({ cell }) => cell), ...rows.flatMap(({ cells }) => cells)]
    .some((cell) => UNFINISHED.includes(cell?.state));

function headOf(step, job) {
  const { job_name: name, parent_job: parent, rolling } = step;
  const isHere = name === job.name;
  return h("th", { scope: "col", key: name },
    h("a.name", { href: `#${path("jobs", name)}`, "aria-current": isHere && "page" }, name),
    h("small.below", joined(
      [parent && afterOf(step) + parent, rolling && `${rolling} at a time`], ", ")));
}

function hostsOf({ nodes, node_count: all }) {
  const links = joined(nodes.map(nodeLink), " ");
  if (all <= HOSTS_UNFOLDED) return links;
  return h("details", h("summary", count(all, "host")),
    h("div", links, all > nodes.length && ` and ${all - nodes.length} more`));
}

// The run and the reason are those of one host, which `isNamed` if the row does not tell it.
function cellOf({ job_name: name }, cell, { rowspan, isWhole, isNamed = isWhole }) {
  if (!cell) return h("td", { key: name });
  const { state, execution_id: id, node_name: node, reason } = cell;
  const remark = reason ? [isNamed && node && `${node}: `, withLocalTime(reason)]
    : isWhole && node && `on ${node}`;
  return h("td", { key: name, rowspan, class: colourOf(state) },
    id ? h("a", { href: runPath({ job_name: name, id }) }, mark(state)) : mark(state),
    remark && h("small.below", remark));
}
