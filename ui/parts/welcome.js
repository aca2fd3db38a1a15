// The first page of a new installation.

import { h } from "../base/dom.js";
import { may } from "../base/roles.js";

/**
 * What a view shows in place of jobs if there are none.
 * @returns {Element}
 */
export const noJobs = () => h("div.card.welcome", { key: "welcome" },
  h("h2", "There are no jobs yet"),
  may("write") ? [
    h("p", h("a.button.main", { href: "#/new" }, "Create a job")),
    h("p.off", "Or import a crontab: ", h("code.whole", "bellwether import crontab")),
  ] : h("p.off", "Jobs that you may see appear here."));
