// Finds the view for the address, and handles keys. Start reading here; page.js shows the views.

import { setToken } from "./api.js";
import { editView } from "./edit.js";
import { jobView } from "./job.js";
import { jobsView } from "./jobs.js";
import { nodesView } from "./nodes.js";
import { nowView } from "./now.js";
import { $, open } from "./page.js";
import { runView } from "./run.js";
import { runsView } from "./runs.js";

const THEMES = ["", "light", "dark"];

/** The view for an address such as #/jobs/backup/runs/17-n1-1, or #/jobs?status=failed. */
function viewOf(hash) {
  const [path, search] = hash.replace(/^#\/?/, "").split("?");
  const [kind, name, part, id] = path.split("/").map(decodeURIComponent);
  const filters = Object.fromEntries(new URLSearchParams(search));
  if (kind === "new") return editView(null, filters.from);
  if (kind === "runs") return runsView(filters);
  if (kind === "nodes") return nodesView();
  if (kind !== "jobs") return nowView();
  if (!name) return jobsView(filters);
  if (part === "edit") return editView(name);
  return id ? runView(name, id) : jobView(name, filters.why);
}

function route() {
  const token = location.hash.match(/^#t=(.+)/);
  if (token) {
    setToken(decodeURIComponent(token[1]));
    // The secret must not stay in the address, nor in the history.
    history.replaceState(null, "", "#/");
  }
  const [, kind] = location.hash.split(/[/?]/);
  for (const link of document.querySelectorAll("header nav a")) {
    link.ariaCurrent = link.hash.slice(2) === (kind ?? "") ? "page" : null;
  }
  open(viewOf(location.hash));
}

function setTheme(theme) {
  localStorage.theme = theme;
  document.documentElement.style.colorScheme = theme;
  $("theme").textContent = `Theme: ${theme || "system"}`;
}

// The footer shows the command for the view, or for the button under the pointer.
function showCommand(event) {
  const command = event.target.closest?.("[data-command]")?.dataset.command;
  if (command) $("command").textContent = command;
}

// A shortcut only activates a link or a button, so no action requires one.
let before = "";
function press(event) {
  const { key, target } = event;
  const isTyped = target.matches("input:not([type=checkbox]), select, textarea");
  if (isTyped || !$("single").checked || event.ctrlKey || event.altKey || event.metaKey) return;
  const found = document.querySelector(`[data-key="${CSS.escape(before + key)}"]`);
  before = key === "g" ? key : "";
  if (found) {
    event.preventDefault();
    found.focus();
    found.click();
  } else if (key === "/") location.hash = "#/jobs";
  else if (key === "j" || key === "k") {
    const rows = [...document.querySelectorAll("tbody tr")];
    const at = rows.indexOf(target.closest("tr")) + (key === "j" ? 1 : -1);
    rows[Math.max(0, at)]?.querySelector("a")?.focus();
  }
}

addEventListener("hashchange", route);
addEventListener("keydown", press);
addEventListener("focusin", showCommand);
addEventListener("pointerover", showCommand);
$("help").onclick = () => $("keys").showModal();
$("single").checked = localStorage.keys !== "off";
$("single").onchange = ({ target }) => { localStorage.keys = target.checked ? "on" : "off"; };
const theme = () => localStorage.theme ?? "";
$("theme").onclick = () => setTheme(THEMES[(THEMES.indexOf(theme()) + 1) % THEMES.length]);
setTheme(theme());
route();
