// The state of a view in its address, so that a link or a reload shows the same.

const current = () => new URLSearchParams(location.hash.replace(/^[^?]*/, ""));

/**
 * All parameters of the address.
 * @returns {Object<string, string>}
 */
export const parameters = () => Object.fromEntries(current());

/**
 * @param {string} name
 * @returns {string} empty if the address has no such parameter
 */
export const parameter = (name) => current().get(name) ?? "";

/**
 * Changes parameters without a new view or a new entry in the history. Empty ones are removed.
 * @param {object} changed
 */
export function remember(changed) {
  const all = current();
  for (const [name, value] of Object.entries(changed)) {
    if (value) all.set(name, value);
    else all.delete(name);
  }
  const view = location.hash.split("?")[0] || "#/";
  history.replaceState(history.state, "", all.size ? `${view}?${all}` : view);
}
