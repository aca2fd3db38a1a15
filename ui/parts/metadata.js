// The filters by set and metadata above the list of jobs. Each counts its jobs that are not fine.

import { parameter, remember } from "../base/address.js";
import { get } from "../base/api.js";
import { h } from "../base/dom.js";
import { mark } from "../base/states.js";
import { count } from "../base/text.js";
import { background, draw } from "../shell/page.js";

const MAX_AGE_MS = 30_000;

// Each filter opens a new view. The counts outlive it, so that the page does not jump.
const counts = background(() => get("/metadata"));

/**
 * @param {object} chosen the parameters such as metadata[team] in the address
 * @param {(changed: object) => string} address makes the address with other parameters
 * @returns {{poll: () => void, button: () => Element, render: (states: Element[]) => Element}}
 *   `states` are further filters. Until the button is pressed, only the chosen ones are shown.
 */
export function metadataFilters(chosen, address) {
  let isUnfolded = parameter("filters") === "all";
  const toggle = () => {
    isUnfolded = !isUnfolded;
    remember({ filters: isUnfolded && "all" });
    draw();
  };
  const render = (states) => {
    const keys = withChosen(counts.value?.keys ?? [], chosen);
    const shown = keys.filter((one) => isUnfolded || one.chosen);
    const shownStates = states.filter((link) => isUnfolded || link.ariaCurrent);
    return h("nav.facets", { key: "facets", "aria-label": "More filters" },
      shownStates.length > 0 && h("div.facet", { key: " ", role: "group", "aria-label": "State" },
        h("span.off", "State"), h("div", shownStates)),
      shown.map((one) => facet(one, address, isUnfolded)));
  };
  const button = () => h("button.plain", { onclick: toggle, "aria-expanded": String(isUnfolded) },
    isUnfolded ? "Fewer filters" : "More filters");
  return { poll: () => counts.poll(MAX_AGE_MS), button, render };
}

// A filter in the address must be on the page even if the agent does not list it.
function withChosen(listed, chosen) {
  const keys = new Map(listed.map((one) => [one.key, one]));
  for (const [parameter, value] of Object.entries(chosen)) {
    const key = parameter.match(/^metadata\[(.*)\]$/)?.[1];
    if (key === undefined) continue;
    const { values = [], ...rest } = keys.get(key) ?? {};
    const unlisted = values.some((one) => one.value === value) ? [] : [{ value }];
    keys.set(key, { ...rest, key, chosen: value, values: [...unlisted, ...values] });
  }
  return [...keys.values()];
}

function facet({ key, values, chosen, more_values: hasMore }, address, isUnfolded) {
  const chip = ({ value, jobs, ...counts }) => h("a.chip", {
    key: value,
    href: address({ [`metadata[${key}]`]: value === chosen ? "" : value }),
    "aria-current": value === chosen && "true",
  }, h("span", value), " ", jobs && h("small", count(jobs, "job")),
  ["failing", "missed", "disabled"].map((state) => counts[state] > 0
    && [" ", mark(state, `${counts[state].toLocaleString("en")} ${state}`)]));
  // An address cannot have an empty filter.
  const shown = values.filter(({ value }) => value && (isUnfolded || value === chosen));
  return h("div.facet", { key, role: "group", "aria-label": key },
    h("span.off", key === "set" ? "Set" : key),
    h("div", shown.map(chip),
      isUnfolded && hasMore && h("small", `Search for ${key}=… for others`)));
}
