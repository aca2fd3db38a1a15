// Keeps what was typed into the forms of this tab until it is saved or discarded.

import { h, joined } from "../base/dom.js";
import { notice } from "./notice.js";

const PREFIX = "draft ";

// The drafts for which the storage had no room. They last until the page is reloaded.
const unstored = new Map();

/**
 * @param {string} address of the form, such as "#/new"
 * @returns {?object}
 */
export const readDraft = (address) =>
  unstored.get(address) ?? JSON.parse(sessionStorage.getItem(PREFIX + address));

/**
 * @param {string} address
 * @param {{title: string}} draft any JSON, with the title of the form
 */
export function keepDraft(address, draft) {
  dropDraft(address);
  try {
    sessionStorage.setItem(PREFIX + address, JSON.stringify(draft));
  } catch {
    unstored.set(address, draft);
  }
}

/** @param {string} address */
export function dropDraft(address) {
  unstored.delete(address);
  sessionStorage.removeItem(PREFIX + address);
}

/** Discards all drafts of this tab. */
export const dropDrafts = () => draftAddresses().forEach(dropDraft);

function draftAddresses() {
  const keys = Object.keys(sessionStorage).filter((key) => key.startsWith(PREFIX));
  return [...keys.map((key) => key.slice(PREFIX.length)), ...unstored.keys()];
}

addEventListener("beforeunload", (event) => {
  const addresses = draftAddresses();
  if (addresses.length > 0) event.preventDefault();
  // The browser's question does not say where the input is.
  const links = addresses.filter((href) => href !== location.hash)
    .map((href) => h("a.listed", { href }, readDraft(href).title));
  if (links.length > 0) notice(["Not saved yet: ", joined(links, ", ")], "", { stays: true });
});
