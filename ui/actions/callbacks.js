// The actions on the callbacks that a row stands for. They are looked up when a button is pressed.

import { get, query } from "../base/api.js";
import { callbackFilter, selectionCommand, selectors } from "../base/filter.js";
import { may } from "../base/roles.js";
import { button } from "./dialog.js";
import { SELECTED_MAX, acknowledgeAction, deleteAction } from "./jobs.js";
import { rerunAction } from "./reruns.js";

/** With so many callbacks in a list, it may be incomplete, and the action is refused. */
const READ_MAX = 10_000;
/** The function that makes each action, the right that it needs, and its command. */
const ACTIONS = {
  Rerun: [rerunAction, "run", "rerun"],
  Acknowledge: [acknowledgeAction, "write", "ack --reason TEXT"],
  Delete: [deleteAction, "write", "job delete"],
};

/**
 * @param {"Rerun" | "Acknowledge" | "Delete"} verb
 * @param {object} set the key `callbacks` of a row, or the like
 * @returns {Element | false}
 */
export function callbackButton(verb, set) {
  const [actionFor, right, command] = ACTIONS[verb];
  const filter = callbackFilter(set);
  const refine = async () => {
    const names = await readNames(filter, set);
    if (!names.length) throw refusal("None of these callbacks is left");
    if (names.length > SELECTED_MAX) {
      throw refusal(`The page changes at most ${SELECTED_MAX} jobs at once. Use the command`);
    }
    const action = actionFor(names);
    const refined = await action.refine?.() ?? action;
    // Further calls may have failed since, or a row for another cause may have the same filter.
    return names.length > set.count
      ? { ...refined, title: `${refined.title}, although the row had ${set.count}` } : refined;
  };
  return may(right) && button({
    verb, title: `${verb} ${filter} ${set.state ?? ""}`, refine,
    command: () => selectionCommand(command, filter, set.state),
  });
}

async function readNames(filter, { state, except_state: otherState }) {
  // A server that would ignore the filters refuses the key stage.
  const wanted = { ...selectors(filter), fields: "name,stage", _end: READ_MAX };
  const read = async (one) =>
    (await get(`/jobs${query({ ...wanted, state: one })}`)).map(({ name }) => name);
  const names = await read(state);
  if (!otherState || names.length === READ_MAX) return names;
  const others = new Set(await read(otherState));
  return others.size === READ_MAX ? [...others] : names.filter((name) => !others.has(name));
}

const refusal = (message) => Object.assign(new Error(message), { status: 400 });
