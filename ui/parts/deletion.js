// What the audit log says of a job that the cluster no longer keeps.

import { query, request } from "../base/api.js";
import { h } from "../base/dom.js";
import { may } from "../base/roles.js";
import { banner } from "../base/states.js";
import { sentence, time } from "../base/text.js";

/**
 * @typedef {object} Deletion
 * @property {object} [entry] whose note says whether the job has succeeded
 * @property {string} [doubt] why a later deletion may be missing, as a clause about the log
 */

const FORBIDDEN = "you may not search it";

/**
 * Searches the log for the last deletion of a job, newest first.
 * @param {string} name
 * @returns {Promise<Deletion>}
 */
export async function readDeletion(name) {
  // A refused search would itself be an entry.
  if (!may("audit", { name })) return { doubt: FORBIDDEN };
  try {
    return await search(name);
  } catch (failure) {
    if (!failure.status) throw failure;
    if (failure.status === 403) return { doubt: FORBIDDEN };
    return { doubt: `the search has failed. ${failure.message}` };
  }
}

/**
 * Quotes the entry of a deletion.
 * @param {Deletion} deletion
 * @returns {Element}
 */
export function deletionBanner({ entry, doubt }) {
  const author = entry.user ? `by ${entry.user}` : "on request";
  return banner(entry.note ? "succeeded" : "disabled",
    h("b", "The audit log says that this job was deleted"), " ", time(entry.time),
    entry.note ? `: ${entry.note}.` : ` ${author}. An earlier or open run may have done its work.`,
    doubt && h("p", sentence(`the log may lack a later job of this name: ${doubt}`)));
}

/**
 * What to add to the error about an unknown job, if the search has found no entry.
 * @param {Deletion} deletion
 * @returns {string}
 */
export const withoutEntry = ({ doubt }) => sentence(doubt
  ? `if it has existed, only the audit log knows, but ${doubt}`
  : "the audit log has no such job either, as far back as it reaches");

async function search(job) {
  let doubt;
  let before = String(Number.MAX_SAFE_INTEGER);
  while (before) {
    const filter = query({ job, action: "delete", count: 1, before });
    const response = await request("GET", `/audit/changes${filter}`);
    if (Number(response.headers.get("X-Audit-Pending")) > 0) {
      doubt = "this server has not written its newest entries";
    }
    for (const line of (await response.text()).split("\n").filter(Boolean)) {
      const entry = JSON.parse(line);
      if (entry.action === "delete") return { entry, doubt };
      doubt = `some of its entries are ${entry.reason}`;
    }
    before = response.headers.get("X-Audit-Next");
  }
  return { doubt };
}
