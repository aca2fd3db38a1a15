// Receivers: the servers that callbacks are sent to. The agent counts the calls of each.

import { getOptional, path, query } from "./api.js";
import { h } from "./dom.js";
import { callbackFilter, hasCallbackFilter, selectors } from "./filter.js";

/**
 * The receivers that a view shows in place of its callbacks. There are none if its filter asks for
 * callbacks.
 * @param {object} period parameters of the API
 * @returns {Promise<object[]>}
 */
export async function readReceivers(period) {
  if (hasCallbackFilter()) return [];
  return await getOptional(`/receivers${query({ ...selectors(), ...period })}`) ?? [];
}

/**
 * The parameter for the jobs that such a view shows one by one.
 * @param {object[]} receivers
 * @returns {{kind?: string}}
 */
export const otherJobs = (receivers) => (receivers.length ? { kind: "job" } : {});

/**
 * A receiver for people.
 * @param {string} receiver is empty for all that have no item of their own
 * @returns {string}
 */
export const receiverName = (receiver) => receiver.replace(/^\w+:\/\//, "") || "other receivers";

/**
 * A link to the view of a receiver.
 * @param {string} receiver
 * @returns {Element}
 */
export function receiverLink(receiver) {
  const href = receiver ? `#${path("receivers", receiver)}` : callsAddress({});
  return h("a.name", { href }, receiverName(receiver));
}

/**
 * The address of the list of some callbacks.
 * @param {{receiver?: string, stage?: string, http_status?: string, state?: string}} set
 * @returns {string}
 */
export const callsAddress = (set) => `#/jobs${query({ q: callbackFilter(set), state: set.state })}`;
