// The title of the tab. It counts the problems, also while the tab is hidden.

import { get, query } from "../base/api.js";
import { carriedText, selectors } from "../base/filter.js";

const MAX_AGE_MS = 20_000;

let viewTitle = "";
let badge = "";
let timer = 0;
let isInDoubt = false;

/** @param {string} title of the view */
export function setTitle(title) {
  viewTitle = title;
  const count = isInDoubt ? "?" : badge;
  document.title = `${count && `(${count}) `}${title} · bellwether`;
}

/** @param {boolean} isOutdated whether the count would mislead */
export function doubtCount(isOutdated) {
  if (isOutdated === isInDoubt) return;
  isInDoubt = isOutdated;
  setTitle(viewTitle);
}

/**
 * Reads the summary, and from then on keeps the title up to date.
 * @param {string} [filter]
 * @returns {Promise<object>}
 */
export async function readSummary(filter = carriedText()) {
  clearTimeout(timer);
  timer = setTimeout(countProblems, MAX_AGE_MS, true);
  try {
    const summary = await get(`/summary${query({ "without-next": true, ...selectors(filter) })}`);
    badge = filter && !summary.jobs ? "?" : badgeOf(summary);
    return summary;
  } catch (failure) {
    badge = "?";
    // The agent would lock out a browser that keeps sending a wrong token.
    if (failure.status === 401) {
      clearTimeout(timer);
      timer = 0;
    }
    throw failure;
  } finally {
    setTitle(viewTitle);
  }
}

/** @param {boolean} [isOutdated] whether a count from a moment ago will not do */
export function countProblems(isOutdated) {
  // The title shows the failure.
  if (isOutdated || !timer) readSummary().catch(() => {});
}

function badgeOf({ leader, triage, pause }) {
  if (!leader) return "?";
  const number = triage.omitted ? `${triage.open.length}+` : triage.open.length;
  return [number, pause?.paused && "paused"].filter(Boolean).join(", ");
}
