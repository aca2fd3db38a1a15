// The output of a run on the page: it follows a running job, and has a search and a download.

import { brokenOff, get, token } from "./api.js";
import { h, lasting, update } from "./dom.js";
import { readNewer, readOlder, requestWhole, search } from "./output-reader.js";
import { draw, notice } from "./page.js";
import { isOpen } from "./run-table.js";
import { banner, mark } from "./states.js";
import { colouredLines, plainLines } from "./terminal.js";
import { count, size } from "./text.js";

/** More lines than these get no numbers, and more coloured parts no colours. */
const ELEMENTS_MAX = 800;
/** A search shows so much of a line around its first match. */
const FOUND_LINE_MAX_CHARS = 1_000;
const HIGHLIGHTS_MAX = 5;
const TYPING_MS = 300;
/** How long the browser may take to save a download. */
const SAVE_MS = 60_000;
const AT_END_TOLERANCE_PX = 20;

/**
 * @param {string} runPath the path of the run in the API
 * @returns {{follow: (run: object) => Promise<void>, render: () => Element}}
 */
export function outputPanel(runPath) {
  const path = `${runPath}/output`;
  const tail = outputTail(runPath);
  const finder = outputSearch(path);
  const frame = lasting(h("section.card", { key: "output" }));
  return {
    async follow(run) {
      if (run.node_name) await tail.follow(run);
      finder.noteSize(run.output_bytes);
    },
    render: () => frame(
      h("div.card-head", h("h2", "Output"), h("div.tools", finder.field(), downloadLink(path))),
      finder.results(),
      !finder.isActive() && tail.render()),
  };
}

// The end of the output, and as much before it as the user has asked for.
function outputTail(runPath) {
  const path = `${runPath}/output`;
  const box = outputBox("Output");
  let excerpt = null;
  let isComplete = false;
  let problem = "";

  const show = (next) => {
    if (next === excerpt) return;
    excerpt = next;
    update(box, textNodes(new TextDecoder().decode(next.bytes), next.start === 0));
  };
  const follow = async (run) => {
    // What the user has scrolled to or selected does not move.
    const isAtEnd = box.scrollTop + box.clientHeight > box.scrollHeight - AT_END_TOLERANCE_PX;
    const isSelected = !getSelection().isCollapsed && box.contains(getSelection().anchorNode);
    if (isComplete || !isAtEnd || isSelected) return;
    try {
      const before = excerpt;
      const next = run.output_bytes || isOpen(run) ? await readNewer(path, before) : before;
      if (excerpt !== before) return;
      show(next);
      if (next !== before) box.scrollTo(0, box.scrollHeight);
      [isComplete, problem] = [!isOpen(run), ""];
    } catch (failure) {
      if (failure.status === undefined) throw failure;
      problem = failure.message;
      // The history has the last lines, even if the node is unreachable.
      if (!excerpt) update(box, textNodes((await get(runPath)).output, false));
    }
  };
  const showOlder = async () => {
    try {
      const older = await readOlder(path, excerpt);
      const fromEnd = box.scrollHeight - box.scrollTop;
      if (older) show(older);
      box.scrollTop = box.scrollHeight - fromEnd;
      problem = older ? "" : "The part before this is not kept. The download has the beginning.";
    } catch ({ message }) {
      problem = message;
    }
    draw();
  };
  const render = () => {
    // The box shows its end as soon as it is on the page.
    if (!box.isConnected) queueMicrotask(() => box.scrollTo(0, box.scrollHeight));
    return [
      problem && banner("warning", problem),
      excerpt?.start > 0 && h("div.card-foot", { key: "older" },
        h("button", { onclick: showOlder }, "Show earlier output"),
        h("span.off", `${size(excerpt.start)} before this`)),
      box.firstChild ? box : !problem && h("p.empty", isComplete ? "No output." : "No output yet."),
    ];
  };
  return { follow, render };
}

// The search box, and the lines that it finds in the whole output.
function outputSearch(path) {
  let wanted = "";
  let found = null;
  let typingTimer = 0;
  let running = null;
  let outputBytes = 0;

  const start = async () => {
    running?.abort();
    running = new AbortController();
    const { signal } = running;
    const pattern = new RegExp(`(${wanted.replace(/[^\w\s]/g, "\\$&")})`, "i");
    const searchedBytes = outputBytes;
    const result = wanted && await search(path, pattern, signal).catch((error) => ({ error }));
    if (signal.aborted) return;
    found = result && { ...result, pattern, searchedBytes };
    draw();
  };
  const type = ({ target }) => {
    wanted = target.value;
    clearTimeout(typingTimer);
    typingTimer = setTimeout(start, TYPING_MS);
  };
  const results = () => h("div", { key: "results" },
    h("div", { role: "status" }, found && (found.error
      ? banner("warning", `The search failed. ${found.error.message}`)
      : h("div.card-foot", h("span", verdictOf(found)), found.searchedBytes !== outputBytes
        && h("button", { onclick: start }, "Search the new output too")))),
    found?.matches > 0 && outputBox("Matching lines", found.lines.map((line) =>
      foundLine(line, found.pattern))));
  return {
    noteSize(bytes) { outputBytes = bytes; },
    isActive: () => Boolean(found),
    field: () => h("input", {
      type: "search", name: "find", oninput: type, autocomplete: "off", "data-key": "/",
      "aria-label": "Search the output", placeholder: "Search the output",
    }),
    results,
  };
}

const outputBox = (label, ...children) =>
  h("pre.output", { key: label, tabindex: 0, role: "region", "aria-label": label }, children);

function textNodes(text, isFromStart) {
  const lines = colouredLines(text);
  const hasColours = lines.flat().filter(({ colour }) => colour).length <= ELEMENTS_MAX;
  const nodeOf = ({ text, colour }) => (colour && hasColours ? h(`span.${colour}`, text) : text);
  if (isFromStart && lines.length <= ELEMENTS_MAX) {
    return lines.map((parts, at) =>
      h("span.line", { "data-number": at + 1 }, parts.map(nodeOf), "\n"));
  }
  if (!hasColours) return [h("span.lines", `${plainLines(text).join("\n")}\n`)];
  // Neighbouring texts become one node, of which a browser can lay out any amount.
  const nodes = [""];
  for (const node of lines.flatMap((parts) => [...parts.map(nodeOf), "\n"])) {
    if (typeof node === "string") nodes[nodes.length - 1] += node;
    else nodes.push(node, "");
  }
  return lines.length ? [h("span.lines", nodes)] : [];
}

function verdictOf({ matches, isCut, isPartial }) {
  const lines = matches ? count(matches, "matching line") : "No matching lines";
  return `${isCut ? "The first " : ""}${lines}${isPartial ? " in the parts that are kept" : ""}`;
}

function foundLine({ text, number, isAfterGap }, pattern) {
  const from = Math.max(0, text.search(pattern) - FOUND_LINE_MAX_CHARS / 2);
  const to = from + FOUND_LINE_MAX_CHARS;
  const shown = `${from ? "…" : ""}${text.slice(from, to)}${text.length > to ? "…" : ""}`;
  const parts = shown.split(pattern)
    .map((part, at) => (at % 2 && at < 2 * HIGHLIGHTS_MAX ? h("mark", part) : part));
  return h(`span.line${isAfterGap ? ".after-gap" : ""}`, { "data-number": number }, parts, "\n");
}

const downloadLink = (path) => h("a.button",
  { href: `../v1${path}`, download: "output.txt", onclick: (event) => download(path, event) },
  "Download");

async function download(path, event) {
  // A link cannot send a token.
  if (!token()) return;
  event.preventDefault();
  try {
    const href = URL.createObjectURL(await (await requestWhole(path)).blob().catch(brokenOff));
    h("a", { href, download: "output.txt" }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
  } catch ({ message }) {
    notice(mark("failed", message), `bellwether api /v1${path}`);
  }
}
