// What will run in the next 24 hours, in the order of the clock.

import { path, query } from "../base/api.js";
import { card, h } from "../base/dom.js";
import { filterText, selectors, withFilter } from "../base/filter.js";
import { banner } from "../base/states.js";
import { count, ownZone, quote, short } from "../base/text.js";
import { filterBox, filteredCommand, showAllLink } from "../parts/filter-box.js";
import { pages } from "../parts/pagination.js";
import { PLAN_TITLE, dueTable, frequentTable, readPlan } from "../parts/plan.js";

/** How many jobs the view reads, which is the limit of the API. */
const JOBS_MAX = 1_000;
const PAGE_SIZE = 100;

/**
 * @param {{start?: string, node?: string}} parameters of the address
 * @returns {import("../shell/page.js").View}
 */
export function upcomingView({ start, node }) {
  const first = Math.max(0, Number(start) || 0);
  const address = (page) => withFilter("upcoming", { node, ...page });
  return {
    title: node ? `${PLAN_TITLE} on ${node}` : PLAN_TITLE,
    parents: [node ? [node, `#${path("nodes", node)}`] : ["Now", withFilter("")]],
    command: node ? `bellwether api ${quote(`/v1/upcoming${query({ node })}`)}`
      : filteredCommand("bellwether upcoming"),
    load: () => readPlan(JOBS_MAX, { node, ...selectors() }),
    tools: () => [h("span.off", `Times in ${ownZone}`), filterBox()],
    render: ({ dueTimes, frequent, total, cutAt }) => [
      cutAt && banner("warning", `The list ends at ${short(cutAt)}, after the first`,
        ` ${JOBS_MAX.toLocaleString("en")} of ${count(total, "job")}. `,
        h("a", { href: withFilter("jobs", { node, sort: "next" }) }, "All jobs by their next run")),
      h("div.card", !total && filterText()
        ? h("p.empty", "No job that matches the filter is due. ", showAllLink())
        : dueTable(dueTimes.slice(first, first + PAGE_SIZE), total)),
      pages(dueTimes.length, first, PAGE_SIZE, "due time", address),
      frequent.length > 0 && card("Frequent jobs", null, frequentTable(frequent)),
    ],
  };
}
