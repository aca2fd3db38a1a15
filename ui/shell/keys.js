// Keyboard shortcuts. Each only activates a link or a button, so no action requires one.

import { $ } from "../base/dom.js";

// The key before this one, if that begins a shortcut of two keys.
let prefix = "";

/** Starts to handle the keys, unless the user has turned that off. */
export function enableShortcuts() {
  $("help").onclick = () => $("keys").showModal();
  $("shortcuts").checked = localStorage.keys !== "off";
  $("shortcuts").onchange = ({ target }) => { localStorage.keys = target.checked ? "on" : "off"; };
  addEventListener("keydown", press);
}

function press(event) {
  const { key, target } = event;
  const isTyped = target.matches("input:not([type=checkbox]), select, textarea, dialog, dialog *");
  const hasModifier = event.ctrlKey || event.altKey || event.metaKey;
  if (isTyped || hasModifier || event.repeat && key !== "j" && key !== "k") return;
  if (!$("shortcuts").checked || document.querySelector("dialog[open]")) return;
  const control = document.querySelector(`[data-key="${CSS.escape(prefix + key)}"]:not([hidden])`);
  prefix = key === "g" ? key : "";
  if (control) {
    event.preventDefault();
    control.focus();
    control.click();
  } else if (key === "/") {
    event.preventDefault();
    goToSearch();
  } else if (key === "j" || key === "k") moveFocus(target, key === "j" ? 1 : -1);
}

function goToSearch() {
  const jobs = document.querySelector("[data-key=gj]").hash;
  const observer = new MutationObserver(() => {
    const box = document.querySelector(".search");
    if (box || location.hash !== jobs) observer.disconnect();
    box?.focus();
  });
  location.hash = jobs;
  observer.observe($("main"), { childList: true });
}

function moveFocus(from, step) {
  const rows = [...document.querySelectorAll(".steady > :has(a)")];
  const at = rows.findIndex((row) => row.contains(from));
  rows[Math.max(0, at + step)]?.querySelector("a").focus();
}
