// The filters by set and metadata above the list of jobs. Each shows how many of its jobs fail.

import { parameter, remember } from "./address.js";
import { get } from "./api.js";
import { h } from "./dom.js";
import { background, draw } from "./page.js";
import { mark } from "./states.js";
import { count } from "./text.js";

const MAX_AGE_MS = 30_000;
/** How many keys, and values of each, are shown before the filters are unfolded. */
const FOLDED_KEYS = 3;
const FOLDED_VALUES = 6;

// Each filter opens a new view. The counts outlive it, so that the page does not jump.
const counts = background(() => get("/metadata"));

/**
 * @param {object} chosen the parameters such as metadata[team] in the address
 * @param {(changed: object) => string} address makes the address with other parameters
 * @returns {{poll: () => void, render: () => Element | false}}
 */
export function metadataFilters(chosen, address) {
  let isUnfolded = parameter("filters") === "all";
  const toggle = () => {
    isUnfolded = !isUnfolded;
    remember({ filters: isUnfolded && "all" });
    draw();
  };
  const render = () => {
    const keys = withChosen(counts.value?.keys ?? [], chosen);
    const isFoldable = keys.length > FOLDED_KEYS
      || keys.some(({ values }) => values.length > FOLDED_VALUES);
    const shown = keys.filter((one, at) => isUnfolded || at < FOLDED_KEYS || one.chosen);
    return keys.length > 0 && h("nav.facets", { key: "facets", "aria-label": "Sets and metadata" },
      shown.map((one) => facet(one, address, isUnfolded)),
      isFoldable && h("button.plain", { onclick: toggle, "aria-expanded": String(isUnfolded) },
        isUnfolded ? "Fewer filters" : "More filters"));
  };
  return { poll: () => counts.poll(MAX_AGE_MS), render };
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
  const chip = ({ value, jobs, failing }) => h("a.chip", {
    key: value,
    href: address({ [`metadata[${key}]`]: value === chosen ? "" : value }),
    "aria-current": value === chosen && "true",
  }, h("span", value), " ", jobs && h("small", count(jobs, "job")), " ",
  failing > 0 && mark("failed", `${failing.toLocaleString("en")} failing`));
  // An address cannot have an empty filter.
  const shown = values.filter(({ value }, at) =>
    value && (isUnfolded || at < FOLDED_VALUES || value === chosen));
  return h("div.facet", { key, role: "group", "aria-label": key },
    h("span.off", key === "set" ? "Set" : key),
    h("div", shown.map(chip),
      isUnfolded && hasMore && h("small", `Search for ${key}=… for others`)));
}
