// What the caller may do. The page leaves out the other actions; the agent enforces the rules.

import { get } from "./api.js";

// The roles that include each right.
const ROLES = {
  read: ["read", "audit", "run", "write", "admin"],
  audit: ["audit", "write", "admin"],
  run: ["run", "write", "admin"],
  write: ["write", "admin"],
  admin: ["admin"],
};

/** The keys of a job that decide whether it is in a scope. */
export const SCOPE_KEYS = "name,run_as_user,tags";

let identity = { name: "", roles: [] };

/**
 * Asks the agent who the caller is.
 * @returns {Promise<{name: string, login?: string, roles: object[]}>}
 */
export async function readIdentity() {
  identity = await get("/whoami");
  return identity;
}

/**
 * Whether the caller has a right for a job, or without `job` for some job.
 * @param {"run" | "write" | "admin"} right
 * @param {{name: string, run_as_user?: string, tags?: object}} [job]
 * @returns {boolean}
 */
export const may = (right, job) => identity.roles.some((role, at) =>
  // The first role decides what the caller sees, so each job on the page is in its scope.
  ROLES[right].includes(role.role) && (!job || at === 0 || isInScope(job, role)));

/** @returns {boolean} */
export const hasSeveralRoles = () => identity.roles.length > 1;

/**
 * Whether the caller can edit or delete a job. Nobody can if a file on a node defines it.
 * @param {{name: string, source_file?: string}} job
 * @returns {boolean}
 */
export const mayDefine = (job) => !job.source_file && may("write", job);

/**
 * Whether the caller has a right for what concerns all jobs.
 * @param {"read" | "audit" | "write" | "admin"} right
 * @returns {boolean}
 */
export const mayForAll = (right) => identity.roles.some(({ role, jobs, user, node, urls }) =>
  ROLES[right].includes(role) && !jobs?.length && !user && !node && !urls);

/**
 * Whether the caller may still do all that a former role has allowed.
 * @param {object} former
 * @returns {boolean}
 */
export const stillHas = (former) => identity.roles.some(({ role, jobs, user, node, urls }) =>
  ROLES[former.role].includes(role) && isAsWide(jobs, former.jobs) && isAsWide(urls, former.urls)
  && (!user || user === former.user) && (!node || node === former.node));

// An empty list is no limit.
const isAsWide = (limit = [], former = []) =>
  !limit.length || (former.length > 0 && former.every((item) => limit.includes(item)));

const isInScope = (job, { jobs: patterns, user, node }) =>
  (!patterns?.length || patterns.some((pattern) => matches(job.name, pattern)))
  && (!user || job.run_as_user === user)
  && (!node || job.tags?.node === node);

// In a pattern, `*` stands for any characters.
function matches(name, pattern) {
  const parts = pattern.split("*").map((part) => part.replace(/[^\w]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`).test(name);
}
