// The jobs that are selected for an action. They stay so across searches, filters and pages.

import { button } from "./actions.js";
import { h } from "./dom.js";
import { JOB_ACTIONS, actionOn } from "./job-actions.js";
import { draw, notice } from "./page.js";
import { may } from "./roles.js";
import { mark } from "./states.js";
import { count } from "./text.js";

/** Each job takes a request for its dry run, and one for its change. */
const SELECTED_MAX = 500;

const selected = new Set();

/**
 * The checkbox of a job.
 * @param {object} job
 * @returns {Element | false}
 */
export const selectBox = (job) => may("run", job)
  && box([job], { name: job.name, "aria-label": `Select ${job.name}` });

/**
 * The line above the list, with the number of selected jobs and what can be done to them.
 * @param {object[]} jobs those on the page, with the `total` of the list
 * @param {(end: number) => Promise<object[]>} readList
 * @returns {Element | false}
 */
export function selectionBar(jobs, readList) {
  const names = [...selected];
  const hidden = names.filter((name) => !jobs.some((job) => job.name === name)).length;
  const selectList = () => readList(SELECTED_MAX + 1)
    .then((all) => choose(all, true), ({ message }) => refuse(message));
  const clear = () => {
    selected.clear();
    draw();
  };
  const isOnePage = jobs.total <= jobs.length;
  return may("run") && h("div.tools.selected", { key: "selection" },
    jobs.length > 0 && h("label.option", box(jobs), isOnePage ? "Select all" : "Select this page"),
    !isOnePage && h("button.plain", { key: "list", onclick: selectList },
      `Select all ${count(jobs.total, "job")}`),
    names.length > 0 && [
      h("b", `${count(names.length, "job")} selected${hidden ? `, ${hidden} not shown` : ""}`),
      Object.entries(JOB_ACTIONS).map(([kind, { right }]) =>
        may(right) && button(actionOn(kind, names, (name) => selected.delete(name)))),
      h("button.plain", { key: "clear", onclick: clear }, "Clear"),
    ]);
}

const box = (jobs, attributes) => h("input.pick", {
  type: "checkbox",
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

const refuse = (message) => notice(mark("failed", message), "bellwether help silence");
