// The versions of a job, with their differences and a way back to each.

import { button } from "../actions/dialog.js";
import { actionOn, rollbackButton } from "../actions/jobs.js";
import { parameter, remember } from "../base/address.js";
import { get, getOptional, path, query } from "../base/api.js";
import { MASK, differences } from "../base/changes.js";
import { card, h, joined } from "../base/dom.js";
import { may, mayDefine } from "../base/roles.js";
import { banner } from "../base/states.js";
import { time } from "../base/text.js";
import { background, draw, refresh } from "../shell/page.js";

/** How many versions are shown before the list is unfolded. */
const FOLDED_MAX = 4;
/** A rollback leaves these keys as they are. */
const DISABLING_KEYS = ["disabled", "disabled_reason", "disabled_until"];

/**
 * The versions of the job `name`. `loadOfDeleted` says whether a job that does not exist has any.
 * @param {string} name
 * @returns {{
 *   poll: (job: object) => void,
 *   loadOfDeleted: () => Promise<boolean>,
 *   isMasked: () => boolean,
 *   maskButton: (job: object) => Element | false,
 *   restoreButton: () => Element | false,
 *   lastEdit: (job: object) => Element | false,
 *   render: (job: object) => Element,
 * }}
 */
export function versionList(name) {
  // Not in the address: a link must not uncover secrets on the screen of a colleague.
  let isMasked = true;
  const address = () => path("jobs", name, "versions") + query({ masked: isMasked });
  const versions = background(() => get(address()));
  const list = () => (versions.value ?? []).map(isMasked ? (version) => version : unmasked);
  const toggleMask = () => {
    isMasked = !isMasked;
    refresh();
  };
  const maskButton = (job) => may("write", job)
    && h("button", { onclick: toggleMask }, `${isMasked ? "Show" : "Hide"} secret values`);
  let isUnfolded = parameter("versions") === "all";
  const toggle = () => {
    isUnfolded = !isUnfolded;
    remember({ versions: isUnfolded && "all" });
    draw();
  };
  return {
    poll: (job) => versions.poll(Infinity, `${job.version} ${job.last_success} ${isMasked}`),
    async loadOfDeleted() {
      versions.value = await getOptional(address());
      return versions.value?.length > 0;
    },
    isMasked: () => isMasked,
    maskButton,
    restoreButton() {
      const last = versions.value.find(({ deleted }) => !deleted);
      return Boolean(last) && rollbackButton({ name }, last.version);
    },
    lastEdit: (job) => lastEdit(job, list()),
    render(job) {
      const all = list();
      const shown = isUnfolded ? all : all.slice(0, FOLDED_MAX);
      const hasMask = !isMasked || JSON.stringify(shown.map((it) => it.changes)).includes(MASK);
      return card("Versions", hasMask && maskButton(job),
        versions.error && h("p.empty", versions.error.message),
        h("ol.versions", shown.map((version, at) => versionItem(version, all[at + 1],
          wayBack(job, all.slice(0, at + 1), all[at + 1])))),
        all.length > FOLDED_MAX && h("div.card-foot", h("button", { onclick: toggle },
          isUnfolded ? "Show fewer" : `Show ${all.length - FOLDED_MAX} older`)));
    },
  };
}

// The changes of a version are always masked. The definitions have the values.
function unmasked(version, at, all) {
  const valueIn = ({ definition } = {}, key, shown) => {
    const [, own, part] = key.match(/^([^.]*)\.?([^]*)$/);
    const whole = definition?.[own];
    const value = part ? whole?.[part] ?? part.split(".").reduce((it, name) => it?.[name], whole)
      : whole;
    return JSON.stringify(shown).includes(MASK) ? value ?? shown : shown;
  };
  const after = (former, changes) => changes?.map(({ key, old, new: now }) =>
    ({ key, old: valueIn(former, key, old), new: valueIn(version, key, now) }));
  const since = version.since_success;
  const succeeded = all.find((other) => other.version === since?.version);
  return {
    ...version,
    changes: after(all.slice(at + 1).find(({ deleted }) => !deleted), version.changes),
    since_success: since && { ...since, changes: after(succeeded, since.changes) },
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

const versionItem = (version, before, buttons) => h("li", { key: version.version },
  h("div.version-head",
    h("div", joined([
      h("b", `Version ${version.version}`),
      version.current && h("span.chip", "current"),
      h("span.off", time(version.time), version.author && ` by ${version.author}`),
    ], " ")),
    buttons),
  contentOf(version, before));

function contentOf({ deleted, changes }, before) {
  if (deleted) return h("p.off", "The job was deleted.");
  if (!changes) return h("p.off", "The oldest version that is kept.");
  if (before?.deleted) return [h("p.off", "The job was created again."), differences(changes)];
  return changes.length ? differences(changes) : h("p.off", "No key has changed.");
}

/** The buttons that undo `steps`, which are the newest versions. `before` precedes them. */
function wayBack(job, steps, before) {
  const { version, current, deleted } = steps.at(-1);
  if (deleted || job.isDone) return false;
  if (!job.version || steps.at(-2)?.deleted) return rollbackButton(job, version, "Restore this");
  if (!before || before.deleted) return false;
  const label = current ? "Undo this change" : "Undo from here on";
  const needsRollback = steps.some(({ changes }) =>
    !changes || changes.some(({ key }) => !DISABLING_KEYS.includes(key)));
  const needsSwitch = Boolean(before.definition.disabled) !== job.disabled && mayDefine(job);
  const action = actionOn(job.disabled ? "enable" : "disable", [job.name]);
  return [
    needsRollback && rollbackButton(job, before.version, label),
    needsSwitch && button(action, {}, needsRollback ? action.verb : label),
  ];
}
