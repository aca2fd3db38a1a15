// Finds the view for the address. Start reading here; page.js shows the views.

import { setToken } from "./api.js";
import { auditView } from "./audit.js";
import { clusterView } from "./cluster.js";
import { editView } from "./edit.js";
import { jobView } from "./job.js";
import { jobsView } from "./jobs.js";
import { enableShortcuts } from "./keys.js";
import { nowView } from "./now.js";
import { $, open } from "./page.js";
import { runView } from "./run.js";
import { runsView } from "./runs.js";

const THEMES = ["", "light", "dark"];

// The view for an address such as #/jobs/backup/runs/17-n1-1, or #/jobs?status=failing.
function viewOf(hash) {
  const [path, search] = hash.replace(/^#\/?/, "").split("?");
  const [kind, name, part, id] = path.split("/").map(decode);
  const parameters = Object.fromEntries(new URLSearchParams(search));
  if (kind === "new") return editView(null, parameters.from);
  if (kind === "runs") return runsView(parameters);
  if (kind === "nodes") return clusterView(parameters);
  if (kind === "audit") return auditView(parameters);
  if (kind !== "jobs") return nowView();
  if (!name) return jobsView(parameters);
  if (part === "edit") return editView(name);
  return id ? runView(name, id) : jobView(name, parameters.why);
}

// A link that was cut off may end in the middle of an escape.
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function route() {
  const token = location.hash.match(/^#t=(.+)/);
  if (token) {
    setToken(decode(token[1]));
    // The secret must not stay in the address, nor in the history.
    history.replaceState(null, "", "#/");
  }
  const [, kind = ""] = location.hash.split(/[/?]/);
  for (const link of document.querySelectorAll("header nav a")) {
    link.ariaCurrent = link.hash === `#/${kind === "new" ? "jobs" : kind}` ? "page" : null;
  }
  open(viewOf(location.hash));
}

function setTheme(theme) {
  localStorage.theme = theme;
  document.documentElement.style.colorScheme = theme;
  $("theme").textContent = `Theme: ${theme || "system"}`;
  $("theme").onclick = () => setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]);
}

// The footer shows the command for the view, or for the button under the pointer.
function showCommand({ target }) {
  const command = target.closest?.("[data-command]")?.dataset.command;
  $("button-command").textContent = command ?? "";
}

addEventListener("hashchange", route);
addEventListener("focusin", showCommand);
addEventListener("pointerover", showCommand);
enableShortcuts();
setTheme(localStorage.theme ?? "");
route();
