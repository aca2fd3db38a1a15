// The versions of a job, with their differences and a way back to each.

import { action } from "./actions.js";
import { get, getOptional, path } from "./api.js";
import { differences } from "./changes.js";
import { card, h, joined } from "./dom.js";
import { background, draw } from "./page.js";
import { mayDefine } from "./roles.js";
import { time } from "./text.js";

/** How many versions are shown before the list is unfolded. */
const FOLDED_MAX = 4;

/**
 * The versions of the job `name`. `loadOfDeleted` says whether a job that does not exist has any.
 * @param {string} name
 * @returns {{
 *   poll: (job: object) => void,
 *   loadOfDeleted: () => Promise<boolean>,
 *   render: (job: object) => Element,
 * }}
 */
export function versionList(name) {
  const address = path("jobs", name, "versions");
  const versions = background(() => get(address));
  let isUnfolded = false;
  const toggle = () => {
    isUnfolded = !isUnfolded;
    draw();
  };
  return {
    poll: (job) => versions.poll(Infinity, job.version),
    async loadOfDeleted() {
      versions.value = await getOptional(address);
      return versions.value?.length > 0;
    },
    render(job) {
      const all = versions.value ?? [];
      const shown = isUnfolded ? all : all.slice(0, FOLDED_MAX);
      return card("Versions", null,
        versions.error && h("p.empty", versions.error.message),
        h("ol.versions", shown.map((version) => versionItem(job, version))),
        all.length > FOLDED_MAX && h("div.card-foot", h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${all.length - FOLDED_MAX} older`)));
    },
  };
}

const versionItem = (job, version) => h("li", { key: version.version },
  h("div.version-head",
    h("div", joined([
      h("b", `Version ${version.version}`),
      version.current && h("span.chip", "current"),
      h("span.off", time(version.time), version.author && ` by ${version.author}`),
    ], " ")),
    !version.current && !version.deleted && rollbackButton(job, version.version)),
  contentOf(version));

function contentOf({ deleted, changes }) {
  if (deleted) return h("p.off", "The job was deleted.");
  if (!changes) return h("p.off", "The oldest version that is kept.");
  return changes.length ? differences(changes) : h("p.off", "No key has changed.");
}

const rollbackButton = (job, version) => mayDefine(job) && action("Roll back to this", {
  path: path("jobs", job.name, "rollback"),
  body: { version },
  command: `bellwether job rollback ${job.name} ${version}`,
  done: `${job.name} has the definition of version ${version} again.`,
}, { question: `Roll back to version ${version}?` });
