// The field for the filter of a view, and what the view says if that takes no job.

import { parameters } from "../base/address.js";
import { query } from "../base/api.js";
import { h } from "../base/dom.js";
import { filterText, selectorWords } from "../base/filter.js";
import { quote } from "../base/text.js";

/**
 * The field. Enter applies it, and so does emptying it.
 * @returns {Element}
 */
export function filterBox() {
  const onsubmit = (event) => {
    event.preventDefault();
    apply(event.target.elements.q.value);
  };
  const oninput = ({ target }) => {
    if (!target.value && filterText()) apply("");
  };
  return h("form.filter", { key: "filter", role: "search", onsubmit }, h("input", {
    type: "search", name: "q", value: filterText(), oninput, autocomplete: "off",
    autocapitalize: "none", "aria-label": "Filter the jobs", placeholder: "Filter: team=shop",
  }));
}

/**
 * A link to the same view without a filter.
 * @returns {Element}
 */
export const showAllLink = () => h("a", { href: addressWith("") }, "Show all jobs");

/**
 * A command with the selectors of the filter.
 * @param {string} command
 * @returns {string}
 */
export const filteredCommand = (command) => [command, ...selectorWords().map(quote)].join(" ");

function apply(text) {
  location.hash = addressWith(text.trim());
}

// A page of the old list means nothing in the new one.
function addressWith(q) {
  const kept = Object.entries(parameters())
    .filter(([name]) => !/^(start$|before$|metadata\[|tags\[)/.test(name));
  return (location.hash.split("?")[0] || "#/") + query({ ...Object.fromEntries(kept), q });
}
