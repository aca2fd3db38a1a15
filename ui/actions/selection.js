// The jobs that are selected for an action. They stay so across the pages of one list.

import { parameters } from "../base/address.js";
import { h } from "../base/dom.js";
import { filterText, selectionCommand } from "../base/filter.js";
import { jobsOfRow } from "../base/groups.js";
import { may } from "../base/roles.js";
import { mark } from "../base/states.js";
import { count } from "../base/text.js";
import { notice } from "../shell/notice.js";
import { draw } from "../shell/page.js";
import { button } from "./dialog.js";
import { JOB_ACTIONS, SELECTED_MAX, acknowledgeAction, actionOn, deleteAction } from "./jobs.js";
import { rerunAction } from "./reruns.js";

const selected = new Set();
let list = null;

/**
 * Drops the selection if it was made in another list. Call it before the rows are drawn.
 * @param {?string} filter what tells the list from others; null while its rows are outdated
 */
export function selectIn(filter) {
  if (filter !== list) selected.clear();
  list = filter;
}

/**
 * The checkbox of a job, or of the group that it stands for.
 * @param {object} job
 * @returns {Element | false}
 */
export function selectBox(job) {
  const { name } = job.group ?? job;
  return may("run", job) && box(jobsOfRow(job), { name, "aria-label": `Select ${name}` });
}

/**
 * The line above the list, with the number of selected jobs and what can be done to them.
 * @param {object[]} rows those on the page, with the `total` of the list
 * @param {(end: number) => Promise<object[]>} readList
 * @returns {Element | false}
 */
export function selectionBar(rows, readList) {
  const jobs = rows.flatMap(jobsOfRow);
  const unselect = (name) => selected.delete(name);
  const names = [...selected];
  const hidden = names.filter((name) => !jobs.some((job) => job.name === name)).length;
  const own = list;
  const selectList = () => readList(SELECTED_MAX + 1)
    .then((all) => list === own && choose(all, true), ({ message }) => refuse(message));
  const clear = () => {
    selected.clear();
    draw();
  };
  const isOnePage = rows.total <= rows.length;
  return may("run") && h("div.tools.selected", { key: "selection" },
    jobs.length > 0 && h("label.option", box(jobs), isOnePage ? "Select all" : "Select this page"),
    !isOnePage && h("button.plain", { key: "list", disabled: list === null, onclick: selectList },
      `Select all ${jobs.length > rows.length ? "pages" : count(rows.total, "job")}`),
    !names.length && isOnePage && jobs.length > rows.length
      && h("span.off", `${count(jobs.length, "job")} in ${count(rows.length, "row")}`),
    names.length > 0 && [
      h("b", `${count(names.length, "job")} selected${hidden ? `, ${hidden} not shown` : ""}`),
      Object.entries(JOB_ACTIONS).map(([kind, { right }]) => may(right) && [
        button(actionOn(kind, names, unselect)),
        kind === "run" && button(rerunAction(names, unselect)),
      ]),
      may("write") && [
        button(acknowledgeAction(names, { then: unselect })),
        button(deleteAction(names, unselect, hidden), { class: "danger" }),
      ],
      h("button.plain", { key: "clear", onclick: clear }, "Clear"),
    ]);
}

const box = (jobs, attributes) => h("input.pick", {
  type: "checkbox",
  disabled: list === null,
  checked: selected.size > 0 && allowed(jobs).every((name) => selected.has(name)),
  onchange: ({ target }) => choose(jobs, target.checked),
  ...attributes,
});

const allowed = (jobs) => jobs.filter((job) => may("run", job)).map(({ name }) => name);

function choose(jobs, isSelected) {
  const names = allowed(jobs);
  const size = Math.max(jobs.length, new Set([...selected, ...names]).size);
  if (!isSelected) for (const name of names) selected.delete(name);
  else if (size <= SELECTED_MAX) for (const name of names) selected.add(name);
  else refuse(`At most ${SELECTED_MAX} jobs can be selected. Commands take any number.`);
  draw();
}

function refuse(message) {
  notice(mark("failed", message), selectionCommand("rerun", filterText(), parameters().state));
}
