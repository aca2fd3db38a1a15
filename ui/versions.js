// The versions of a job, with their differences and a way back to each.

import { parameter, remember } from "./address.js";
import { get, getOptional, path } from "./api.js";
import { differences } from "./changes.js";
import { card, h, joined } from "./dom.js";
import { rollbackButton } from "./job-actions.js";
import { background, draw } from "./page.js";
import { time } from "./text.js";

/** How many versions are shown before the list is unfolded. */
const FOLDED_MAX = 4;

/**
 * The versions of the job `name`. `loadOfDeleted` says whether a job that does not exist has any.
 * @param {string} name
 * @returns {{
 *   poll: (job: object) => void,
 *   loadOfDeleted: () => Promise<boolean>,
 *   restoreButton: () => Element | false,
 *   render: (job: object) => Element,
 * }}
 */
export function versionList(name) {
  const address = path("jobs", name, "versions");
  const versions = background(() => get(address));
  let isUnfolded = parameter("versions") === "all";
  const toggle = () => {
    isUnfolded = !isUnfolded;
    remember({ versions: isUnfolded && "all" });
    draw();
  };
  return {
    poll: (job) => versions.poll(Infinity, job.version),
    async loadOfDeleted() {
      versions.value = await getOptional(address);
      return versions.value?.length > 0;
    },
    restoreButton() {
      const last = versions.value.find(({ deleted }) => !deleted);
      return Boolean(last) && rollbackButton({ name }, last.version);
    },
    render(job) {
      const all = versions.value ?? [];
      const shown = isUnfolded ? all : all.slice(0, FOLDED_MAX);
      return card("Versions", null,
        versions.error && h("p.empty", versions.error.message),
        h("ol.versions", shown.map((version, at) => versionItem(job, version, all[at + 1]))),
        all.length > FOLDED_MAX && h("div.card-foot", h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${all.length - FOLDED_MAX} older`)));
    },
  };
}

const versionItem = (job, version, before) => h("li", { key: version.version },
  h("div.version-head",
    h("div", joined([
      h("b", `Version ${version.version}`),
      version.current && h("span.chip", "current"),
      h("span.off", time(version.time), version.author && ` by ${version.author}`),
    ], " ")),
    wayBack(job, version, before)),
  contentOf(version, before));

function contentOf({ deleted, changes }, before) {
  if (deleted) return h("p.off", "The job was deleted.");
  if (!changes) return h("p.off", "The oldest version that is kept.");
  if (before?.deleted) return [h("p.off", "The job was created again."), differences(changes)];
  return changes.length ? differences(changes) : h("p.off", "No key has changed.");
}

function wayBack(job, { version, current, deleted }, before) {
  if (deleted) return false;
  if (!current) {
    return rollbackButton(job, version, job.version ? "Roll back to this" : "Restore this");
  }
  return before && !before.deleted && rollbackButton(job, before.version, "Undo this change");
}
