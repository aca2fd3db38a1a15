// The actions on the callbacks that a row stands for. If the row has only a filter for them, they
// are looked up when a button is pressed.

import { get, query } from "../base/api.js";
import { callbackFilter, selectionCommand, selectors } from "../base/filter.js";
import { may } from "../base/roles.js";
import { button } from "./dialog.js";
import { SELECTED_MAX, acknowledgeAction, deleteAction } from "./jobs.js";
import { rerunAction } from "./reruns.js";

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
  if (set.names) return may(right) && button(actionFor(set.names));
  const filter = callbackFilter(set);
  const refine = async () => {
    const wanted = { ...selectors(filter), state: set.state, _end: SELECTED_MAX + 1 };
    const names = (await get(`/jobs${query(wanted)}&fields=name`)).map(({ name }) => name);
    if (!names.length) throw refusal("None of these callbacks is left");
    if (names.length > SELECTED_MAX) {
      throw refusal(`The page changes at most ${SELECTED_MAX} jobs at once. Use the command`);
    }
    const action = actionFor(names);
    const refined = await action.refine?.() ?? action;
    // Further calls may have failed since.
    return names.length > set.count
      ? { ...refined, title: `${refined.title}, although the row had ${set.count}` } : refined;
  };
  return may(right) && button({
    verb, title: `${verb} ${filter} ${set.state ?? ""}`, refine,
    command: () => selectionCommand(command, filter, set.state),
  });
}

const refusal = (message) => Object.assign(new Error(message), { status: 400 });
