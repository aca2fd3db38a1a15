// Merges two changes of the same definition, part by part.

import { MERGED_KEYS, fieldAt, isSame } from "./fields.js";

/**
 * @typedef {object} Part A value that one side has changed, or both. Null if it is missing.
 * @property {string} path Such as "env.PATH" or "executor_config.headers.accept".
 * @property {any} base
 * @property {any} mine
 * @property {any} theirs
 * @property {boolean} isConflict Whether both have changed it, in different ways.
 */

const OBJECT = {
  split: (object) => new Map(Object.entries(object ?? {})),
  join: Object.fromEntries,
};

/**
 * The definition with both changes, and the parts that they are about.
 * @param {{base: object, mine: object, theirs: object}} definitions
 * @param {(path: string) => boolean} [keepsMine] Decides a conflict.
 * @returns {{definition: object, parts: Part[]}}
 */
export function merged(definitions, keepsMine = () => true) {
  const parts = [];
  const decide = (part) => {
    parts.push(part);
    return part.isConflict && !keepsMine(part.path) ? part.theirs : part.mine;
  };
  return { definition: mergedAt("", definitions, decide), parts };
}

function mergedAt(path, { base = null, mine = null, theirs = null }, decide) {
  const isMine = !isSame(base, mine);
  const isTheirs = !isSame(base, theirs);
  if (!isMine && !isTheirs) return theirs;
  const shape = shapeAt(path);
  let both;
  if (shape) {
    const sides = [base, mine, theirs].map(shape.split);
    const names = new Set(sides.toReversed().flatMap((side) => [...side.keys()]));
    const entries = [...names].map((name) => {
      const [base, mine, theirs] = sides.map((side) => side.get(name));
      return [name, mergedAt(path ? `${path}.${name}` : name, { base, mine, theirs }, decide)];
    });
    both = shape.join(entries.filter(([, value]) => value !== null));
  } else {
    const isConflict = isMine && isTheirs && !isSame(mine ?? "", theirs ?? "");
    both = decide({ path, base, mine, theirs, isConflict });
  }
  // Splitting and joining may change the order and the spelling.
  if (!isMine) return theirs;
  return isTheirs ? both : mine;
}

function shapeAt(path) {
  if (path === "" || path === "processors" || MERGED_KEYS.includes(path)) return OBJECT;
  const field = fieldAt(path);
  return field?.path === path && field.control.parts;
}
