// Finds the view for the address. Start reading here; shell/page.js shows the views.
//
// A module imports only from its own directory and from those before it:
//   base     the API client, elements, and the words for times and states
//   shell    what is around each view: its refresh, the caller, keys and messages
//   actions  the buttons that change something, and their dialog
//   parts    tables, plots and lists that views are made of
//   output   the output of a run
//   form     the form for a job
//   views    one module for each address

import { parameters as readParameters } from "./base/address.js";
import { setToken } from "./base/api.js";
import { $ } from "./base/dom.js";
import { filterText } from "./base/filter.js";
import { showIdentity } from "./shell/caller.js";
import { enableShortcuts } from "./shell/keys.js";
import { notice } from "./shell/notice.js";
import { open, setPauseBanner } from "./shell/page.js";
import { takePrefetched } from "./shell/prefetch.js";
import { readSummary } from "./shell/title.js";

// The first view does not wait for the modules of the others.
const MODULES = {
  now: () => import("./views/now.js"),
  jobs: () => import("./views/jobs.js"),
  job: () => import("./views/job.js"),
  run: () => import("./views/run.js"),
  runs: () => import("./views/runs.js"),
  upcoming: () => import("./views/upcoming.js"),
  cluster: () => import("./views/cluster.js"),
  node: () => import("./views/node.js"),
  receiver: () => import("./views/receiver.js"),
  audit: () => import("./views/audit.js"),
  edit: () => import("./form/view.js"),
};
/** So long the first view has the browser for itself. */
const SETTLE_MS = 500;
/** The views that have no link of their own in the header, and the link that stands for each. */
const SECTIONS = { new: "jobs", receivers: "jobs", upcoming: "" };
const THEMES = ["", "light", "dark"];

// The view for an address such as #/jobs/backup/runs/17-n1-1, or #/jobs?status=failing.
async function viewOf(hash) {
  const [path] = hash.replace(/^#\/?/, "").split("?");
  const [kind, name, part, id] = path.split("/").map(decode);
  const parameters = readParameters();
  if (kind === "new") return (await MODULES.edit()).editView(null, parameters.from);
  if (kind === "runs") return (await MODULES.runs()).runsView(parameters);
  if (kind === "upcoming") return (await MODULES.upcoming()).upcomingView(parameters);
  if (kind === "nodes" && name) return (await MODULES.node()).nodeView(name);
  if (kind === "nodes") return (await MODULES.cluster()).clusterView(parameters);
  if (kind === "receivers" && name) return (await MODULES.receiver()).receiverView(name);
  if (kind === "audit") return (await MODULES.audit()).auditView(parameters);
  if (kind !== "jobs") {
    // The request overlaps with the loading of modules. The view shows an error. Without the
    // identity it does not load yet, and this summary would be outdated when it does.
    const request = takePrefetched() ?? readSummary(filterText());
    const summary = Promise.all([request, showIdentity()]).then(([first]) => first);
    summary.catch(() => {});
    return (await MODULES.now()).nowView(summary);
  }
  if (!name) return (await MODULES.jobs()).jobsView(parameters);
  if (part === "edit") return (await MODULES.edit()).editView(name);
  if (id) return (await MODULES.run()).runView(name, id);
  return (await MODULES.job()).jobView(name, parameters.why);
}

// A link that was cut off may end in the middle of an escape.
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

async function route() {
  const token = location.hash.match(/^#t=(.+)/);
  if (token) {
    setToken(decode(token[1]));
    // The secret must not stay in the address, nor in the history.
    history.replaceState(null, "", "#/");
  }
  const [, kind = ""] = location.hash.split(/[/?]/);
  for (const link of document.querySelectorAll("header nav a")) {
    link.ariaCurrent = link.hash.split("?")[0] === `#/${SECTIONS[kind] ?? kind}` ? "page" : null;
  }
  const { hash } = location;
  // The request overlaps with the loading of modules. `open` shows an error.
  showIdentity().catch(() => {});
  const view = await viewOf(hash).catch((error) => {
    notice("A part of the dashboard could not be loaded. Reload the page.", "bellwether status");
    throw error;
  });
  if (hash === location.hash) await open(view);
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
setPauseBanner(async () => (await import("./actions/cluster.js")).pauseBanner());
setTheme(localStorage.theme ?? "");
// The other modules follow soon, while the agent is there and has the same version.
route().then(() => setTimeout(() => Object.values(MODULES).forEach((load) => load()), SETTLE_MS));
