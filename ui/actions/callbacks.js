// The actions on the callbacks that a row stands for. They are looked up when a button is pressed.

import { get, query } from "../base/api.js";
import { callbackFilter, selectorWords, selectors } from "../base/filter.js";
import { may } from "../base/roles.js";
import { count, quote } from "../base/text.js";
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
 * @param {{receiver?: string, stage?: string, http_status?: string, state?: string}} set
 * @returns {Element | false}
 */
export function callbackButton(verb, set) {
  const [actionFor, right, command] = ACTIONS[verb];
  const filter = callbackFilter(set);
  const refine = async () => {
    // A server that would ignore the filters refuses the key stage.
    const wanted = { ...selectors(filter), state: set.state, fields: "name,stage" };
    const jobs = await get(`/jobs${query({ ...wanted, _end: SELECTED_MAX })}`);
    if (!jobs.length) throw refusal("None of these callbacks is left");
    if (jobs.total > SELECTED_MAX) {
      throw refusal(`The page changes at most ${SELECTED_MAX} jobs at once. For these `
        + `${count(jobs.total, "callback")}, use the command`);
    }
    const action = actionFor(jobs.map(({ name }) => name));
    return await action.refine?.() ?? action;
  };
  const words = selectorWords(filter).map(quote).join(" ");
  return may(right) && button(
    { verb, title: `${verb} ${filter}`, refine, command: () => `bellwether ${command} ${words}` });
}

const refusal = (message) => Object.assign(new Error(message), { status: 400 });
