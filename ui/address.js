// The state of a view in its address, so that a link or a reload shows the same.

import { query } from "./api.js";

/**
 * All parameters of the address.
 * @returns {Object<string, string>}
 */
export const parameters = () =>
  Object.fromEntries(new URLSearchParams(location.hash.replace(/^[^?]*/, "")));

/**
 * @param {string} name
 * @returns {string} empty if the address has no such parameter
 */
export const parameter = (name) => parameters()[name] ?? "";

/**
 * Changes parameters without a new view or a new entry in the history. Empty ones are removed.
 * @param {object} changed
 */
export function remember(changed) {
  const view = location.hash.split("?")[0] || "#/";
  history.replaceState(history.state, "", view + query({ ...parameters(), ...changed }));
}
