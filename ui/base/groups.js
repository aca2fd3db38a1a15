// Groups: the jobs from the same section of the same file on several hosts. The agent counts them.

import { query } from "./api.js";
import { h, joined } from "./dom.js";
import { mark } from "./states.js";
import { count, jobLink } from "./text.js";

/** A line names so few hosts, and counts more. */
const NAMED_MAX = 1;
/** To so many jobs it has a link when it is open. */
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
 * The names of the jobs in some parts of a group.
 * @param {{name: string}} group
 * @param {object[]} parts
 * @returns {string[]}
 */
export const namesIn = ({ name }, parts) =>
  parts.flatMap(({ nodes }) => nodes.map((node) => `${name}.${node}`));

/**
 * The jobs that a row of the list of jobs stands for, with the keys that decide a scope.
 * @param {object} job
 * @returns {object[]}
 */
export const jobsOfRow = ({ group, ...job }) => group?.parts.flatMap(({ nodes }) => nodes)
  .map((node) => ({ ...job, name: `${group.name}.${node}`, tags: { node } })) ?? [job];

/**
 * One line for the hosts of a group that have the same cause. It opens to show them.
 * @param {object} group
 * @param {object} part
 * @param {import("./dom.js").Child} [cause] that of its first job
 * @param {import("./dom.js").Child} [more] what else is known of that job
 * @returns {Element}
 */
export function partLine(group, part, cause, more) {
  const { state, nodes, job_name: first } = part;
  const hosts = nodes.length > NAMED_MAX ? count(nodes.length, "host") : nodes.join(", ");
  return h("details.part", { key: first },
    h("summary", mark(state), ` on ${hosts}`, part.silenced_until && ", silenced",
      cause && [": ", h("span.cause", cause)]),
    h("p.hosts", joined(namesIn(group, [part]).slice(0, LINKS_MAX).map(jobLink), " "),
      nodes.length > LINKS_MAX && [` and ${nodes.length - LINKS_MAX} more of `,
        groupLink(group.name)]),
    more && h("p.off", `${first}: `, more));
}
