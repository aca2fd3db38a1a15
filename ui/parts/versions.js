// The versions of a job, with their differences and a way back to each.

import { rollbackButton } from "../actions/jobs.js";
import { parameter, remember } from "../base/address.js";
import { get, getOptional, path } from "../base/api.js";
import { differences } from "../base/changes.js";
import { card, h, joined } from "../base/dom.js";
import { banner } from "../base/states.js";
import { time } from "../base/text.js";
import { background, draw } from "../shell/page.js";

/** How many versions are shown before the list is unfolded. */
const FOLDED_MAX = 4;

/**
 * The versions of the job `name`. `loadOfDeleted` says whether a job that does not exist has any.
 * @param {string} name
 * @returns {{
 *   poll: (job: object) => void,
 *   loadOfDeleted: () => Promise<boolean>,
 *   restoreButton: () => Element | false,
 *   lastEdit: (job: object) => Element | false,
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
    poll: (job) => versions.poll(Infinity, `${job.version} ${job.last_success}`),
    async loadOfDeleted() {
      versions.value = await getOptional(address);
      return versions.value?.length > 0;
    },
    restoreButton() {
      const last = versions.value.find(({ deleted }) => !deleted);
      return Boolean(last) && rollbackButton({ name }, last.version);
    },
    lastEdit: (job) => lastEdit(job, versions.value ?? []),
    render(job) {
      const all = versions.value ?? [];
      const shown = isUnfolded ? all : all.slice(0, FOLDED_MAX);
      return card("Versions", null,
        versions.error && h("p.empty", versions.error.message),
        h("ol.versions", shown.map((version, at) =>
          versionItem(job, { ...version, isLast: all[at - 1]?.deleted }, all[at + 1]))),
        all.length > FOLDED_MAX && h("div.card-foot", h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${all.length - FOLDED_MAX} older`)));
    },
  };
}

// A change since the last success may be the cause of a failure. Any other is only mentioned.
function lastEdit(job, all) {
  const current = all.find((version) => version.current);
  const since = current?.since_success;
  const byWhom = ({ time: at, author }) => [time(at), author && ` by ${author}`, "."];
  if (since && job.states?.some(({ state }) => state === "failing")) {
    return banner("warning",
      h("b", "The job was changed since its last success."), " Last change: ", byWhom(since),
      differences(since.changes), h("div.tools", rollbackButton(job, since.version, "Roll back")));
  }
  return Boolean(current) && h("p.last-edit", "The job was last edited ", byWhom(current));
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

function wayBack(job, { version, current, deleted, isLast }, before) {
  if (deleted || job.isDone) return false;
  if (!job.version || isLast) return rollbackButton(job, version, "Restore this");
  if (!before || before.deleted) return false;
  return rollbackButton(job, before.version, current ? "Undo this change" : "Undo from here on");
}
