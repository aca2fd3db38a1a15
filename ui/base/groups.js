// Groups: the jobs from the same section of the same file on several hosts. The agent counts them.

import { query } from "./api.js";
import { h, joined } from "./dom.js";
import { jobLink } from "./text.js";

const LINKS_MAX = 24;

/**
 * A link to the list of the jobs of a group.
 * @param {string} name
 * @returns {Element}
 */
export const groupLink = (name) => h("a.name", { href: `#/jobs${query({ group: name })}` }, name);

/**
 * The link for an item of a grouped list, which is a group if it has a number of `jobs`.
 * @param {{job_name: string, jobs?: number}} item
 * @returns {Element}
 */
export const itemLink = ({ job_name: name, jobs }) => (jobs ? groupLink(name) : jobLink(name));

/**
 * The names of the jobs of a group on some nodes.
 * @param {{name: string}} group
 * @param {string[]} nodes
 * @returns {string[]}
 */
export const namesIn = ({ name }, nodes) => nodes.map((node) => `${name}.${node}`);

/**
 * The jobs that a row of the list of jobs stands for, with the keys that decide a scope.
 * @param {object} job
 * @returns {object[]}
 */
export const jobsOfRow = ({ group, ...job }) => group?.parts.flatMap(({ nodes }) => nodes)
  .map((node) => ({ ...job, name: `${group.name}.${node}`, tags: { node } })) ?? [job];

/**
 * Links to the first of some jobs.
 * @param {string[]} names
 * @returns {Element}
 */
export const jobLinks = (names) => h("p.hosts", joined(names.slice(0, LINKS_MAX).map(jobLink), " "),
  names.length > LINKS_MAX && ` and ${names.length - LINKS_MAX} more`);
