// Requests the data of Now while the browser still loads the rest of the page.

import { filterText } from "../base/filter.js";
import { readSummary } from "./title.js";

let summary = ["", "#/"].includes(location.hash.split("?")[0]) ? readSummary(filterText()) : null;
// The view shows an error.
summary?.catch(() => {});

/** @returns {?Promise<object>} only the first time */
export function takePrefetched() {
  const taken = summary;
  summary = null;
  return taken;
}
