// The output of a run on the page: it follows a running job, and has a search and a download.

import { parameter, remember } from "../base/address.js";
import { brokenOff, get, token } from "../base/api.js";
import { h, lasting } from "../base/dom.js";
import { banner, isOpen, mark } from "../base/states.js";
import { count, size } from "../base/text.js";
import { notice } from "../shell/notice.js";
import { background, draw } from "../shell/page.js";
import { numberedNodes, tailNodes } from "./lines.js";
import { readLines, readNewer, readOlder, requestWhole, search } from "./reader.js";

/** So many lines are shown before and after a chosen one. */
const AROUND_LINES = 200;
const TYPING_MS = 300;
/** How long the browser may take to save a download. */
const SAVE_MS = 60_000;
/** So long a view waits for the output. The node that has it may be down. */
const PATIENCE_MS = 1_000;
/** A search reads the whole output. Before it is repeated, it rests so many times as long. */
const SEARCH_REST_FACTOR = 10;
const AT_END_TOLERANCE_PX = 20;

/**
 * @param {string} runPath the path of the run in the API
 * @returns {{follow: (run: object) => Promise<void>, render: () => Element}}
 */
export function outputPanel(runPath) {
  const path = `${runPath}/output`;
  const tail = outputTail(runPath);
  const finder = new Finder(path);
  const card = h("section.card.output-card", { key: "output" });
  const frame = lasting(card);
  const showEnd = () => {
    finder.close();
    tail.scrollToEnd();
  };
  let newest = null;
  const following = background(() => tail.follow(newest));
  return {
    async follow(run) {
      if (!run.node_name) return;
      newest = run;
      const patience = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS));
      await Promise.race([following.poll(0), patience]);
      // A run gets its size only when it ends.
      finder.follow(Math.max(run.output_bytes ?? 0, tail.end()));
    },
    render() {
      queueMicrotask(() => fitToWindow(card.querySelector(".output")));
      return frame(
        h("div.card-head", h("h2", "Output"), h("div.tools", finder.field(),
          button("Start", () => finder.showLine(1)), button("End", showEnd), downloadLink(path))),
        finder.render(),
        !finder.isActive() && tail.render());
    },
  };
}

// The end of the output, and as much before it as the user has asked for.
function outputTail(runPath) {
  const path = `${runPath}/output`;
  const box = outputBox("Output");
  let excerpt = null;
  let isComplete = false;
  let placeholder = "Loading…";
  let problem = "";

  const scrollToEnd = () => box.scrollTo(0, box.scrollHeight);
  const show = (next) => {
    if (next === excerpt) return;
    excerpt = next;
    box.replaceChildren(...tailNodes(new TextDecoder().decode(next.bytes), next.start === 0));
  };
  const follow = async (run) => {
    // What the user has scrolled to or selected does not move.
    const isSelected = !getSelection().isCollapsed && box.contains(getSelection().anchorNode);
    if (isComplete || !isAtEnd(box) || isSelected) return;
    try {
      const before = excerpt;
      const next = run.output_bytes || isOpen(run) ? await readNewer(path, before) : before;
      if (excerpt !== before) return;
      show(next);
      if (next !== before) scrollToEnd();
      [isComplete, problem] = [!isOpen(run), ""];
      placeholder = isComplete ? "No output." : "No output yet.";
    } catch (failure) {
      if (failure.status === undefined) throw failure;
      problem = failure.message;
      // The history has the last lines, even if the node is unreachable.
      if (!excerpt) box.replaceChildren(...tailNodes((await get(runPath)).output, false));
      if (failure.status === 0) throw failure;
    }
  };
  const showOlder = async () => {
    try {
      const older = await readOlder(path, excerpt);
      const fromEnd = box.scrollHeight - box.scrollTop;
      if (older) show(older);
      box.scrollTop = box.scrollHeight - fromEnd;
      problem = older ? "" : "The part before this is not kept. Start shows the beginning.";
    } catch ({ message }) {
      problem = message;
    }
    draw();
  };
  const render = () => {
    // The box shows its end as soon as it is on the page.
    if (!box.isConnected) queueMicrotask(scrollToEnd);
    return [
      problem && banner("warning", problem),
      excerpt?.start > 0 && h("div.card-foot", { key: "older" },
        button("Show earlier output", showOlder),
        h("span.off", `${size(excerpt.start)} before this`)),
      box.firstChild ? box : !problem && h("p.empty", placeholder),
    ];
  };
  return { follow, render, scrollToEnd, end: () => excerpt?.end ?? 0 };
}

/** Looks up lines in the whole output: those that match a text, or those around a number. */
class Finder {
  constructor(path) {
    this.path = path;
    this.wanted = parameter("find");
    this.line = /^\d+$/.test(parameter("line")) ? Number(parameter("line")) : 0;
    this.box = outputBox("Lines of the output");
    this.needsScroll = false;
    // What is in the box, and the request for what comes next.
    this.found = null;
    this.running = null;
    this.typingTimer = 0;
    this.outputBytes = 0;
    this.restsUntil = 0;
  }

  isActive() {
    return Boolean(this.found);
  }

  follow(outputBytes) {
    this.outputBytes = outputBytes;
    const { found } = this;
    const isOutdated = found && !found.line && !found.isCut && found.outputBytes !== outputBytes;
    if (!this.running) this.load();
    else if (isOutdated && Date.now() > this.restsUntil) this.load(0, true);
  }

  choose(wanted, line) {
    Object.assign(this, { wanted, line });
    remember({ find: wanted, line });
    this.running?.abort();
    this.restsUntil = Infinity;
    clearTimeout(this.typingTimer);
  }

  close() {
    document.getElementsByName("find")[0].value = "";
    this.choose("", 0);
    this.load();
  }

  /** Without a line, this returns to the matches. */
  async showLine(line) {
    const target = line || this.line;
    this.choose(this.wanted, line);
    await this.load(target);
    // The button that had the focus may be gone.
    if (document.activeElement === document.body) this.box.focus({ preventScroll: true });
  }

  async load(target = this.line, isRepeated = false) {
    const begunAt = Date.now();
    this.restsUntil = Infinity;
    this.running?.abort();
    this.running = new AbortController();
    const { path, wanted, line, outputBytes, running: { signal } } = this;
    const pattern = wanted ? new RegExp(wanted.replace(/[^\w\s]/g, "\\$&"), "i") : null;
    const reading = line
      ? readLines(path, { first: line - AROUND_LINES, last: line + AROUND_LINES, pattern }, signal)
      : pattern && search(path, pattern, signal);
    const result = reading && await reading.catch((error) => ({ error, lines: [] }));
    if (signal.aborted) return;
    this.restsUntil = Date.now() + SEARCH_REST_FACTOR * (Date.now() - begunAt);
    // What the user has scrolled to or selected does not move.
    const isSame = isRepeated && JSON.stringify(result?.lines) === JSON.stringify(this.found.lines);
    this.found = result && { ...result, line, outputBytes };
    if (!isSame) this.fill(result?.lines ?? [], pattern, target);
    this.needsScroll = !isRepeated;
    draw();
  }

  fill(lines, pattern, target) {
    const nodes = numberedNodes(lines, pattern);
    for (const [at, { number, isMatch }] of lines.entries()) {
      if (number === target) nodes[at].ariaCurrent = "true";
      if (!isMatch) continue;
      nodes[at].prepend(button("Show in context", () => this.showLine(number),
        { "aria-label": `Show in context: line ${number}` }));
    }
    this.box.replaceChildren(...nodes);
  }

  scrollToTarget() {
    const { box } = this;
    const line = box.querySelector("[aria-current]");
    const place = line?.querySelector("mark") ?? line;
    box.scrollTop = 0;
    if (place) {
      box.scrollTop = topOf(place) - topOf(box) - box.clientHeight / 3;
      box.scrollIntoView({ block: "nearest" });
    }
    this.needsScroll = false;
  }

  field() {
    const oninput = ({ target }) => {
      this.choose(target.value, 0);
      this.typingTimer = setTimeout(() => this.load(), TYPING_MS);
    };
    return h("input", {
      type: "search", name: "find", value: this.wanted, oninput, autocomplete: "off",
      "data-key": "/", "aria-label": "Search the output", placeholder: "Search the output",
    });
  }

  buttons({ line, lines, isCut, outputBytes }) {
    const first = lines[0]?.number;
    return [
      line && first > 1 && button("Earlier lines", () => this.showLine(first)),
      line && isCut && button("Later lines", () => this.showLine(lines.at(-1).number)),
      line && this.wanted && button("All matches", () => this.showLine(0)),
      !isCut && outputBytes !== this.outputBytes && this.restsUntil < Infinity
        && button(`${line ? "Show" : "Search"} the new output too`, () => this.load()),
    ];
  }

  render() {
    const { found } = this;
    if (this.needsScroll) queueMicrotask(() => this.scrollToTarget());
    return [
      h("div", { key: "status", role: "status" }, found && (found.error
        ? banner("warning", `The output could not be read. ${found.error.message} `,
          button("Retry", () => this.load()))
        : h("div.card-foot", h("span", verdictOf(found)), this.buttons(found)))),
      found?.lines.length > 0 && this.box,
    ];
  }
}

function verdictOf({ line, lines, matches, isCut, isPartial }) {
  const where = isPartial ? " in the parts that are kept, numbered as in the download" : "";
  if (line > (lines.at(-1)?.number ?? 0)) return `There is no line ${line}${where}`;
  if (line) return `Lines ${lines[0].number} to ${lines.at(-1).number}${where}`;
  if (!matches) return `No matching lines${isPartial ? " in the parts that are kept" : ""}`;
  return `${isCut ? "The first " : ""}${count(matches, "matching line")}${where}`;
}

const button = (label, onclick, more) => h("button", { key: label, onclick, ...more }, label);

const outputBox = (label) =>
  h("pre.output", { key: label, tabindex: 0, role: "region", "aria-label": label });

const topOf = (element) => element.getBoundingClientRect().top;

const isAtEnd = (box) => box.scrollTop + box.clientHeight > box.scrollHeight - AT_END_TOLERANCE_PX;

// The box gets the height that the parts above it leave.
function fitToWindow(box) {
  if (!box) return;
  const above = `${Math.round(topOf(box) + scrollY)}px`;
  if (above === box.style.getPropertyValue("--above")) return;
  const wasAtEnd = isAtEnd(box);
  box.style.setProperty("--above", above);
  if (wasAtEnd) box.scrollTop = box.scrollHeight;
}

// Such as backup-17-n1-1.txt for /jobs/backup/executions/17-n1-1/output.
function fileName(path) {
  const [, , job, , id] = path.split("/").map(decodeURIComponent);
  return `${job}-${id}.txt`;
}

const downloadLink = (path) => h("a.button",
  { href: `../v1${path}`, download: fileName(path), onclick: (event) => download(path, event) },
  "Download");

async function download(path, event) {
  // A link cannot send a token.
  if (!token()) return;
  event.preventDefault();
  try {
    const href = URL.createObjectURL(await (await requestWhole(path)).blob().catch(brokenOff));
    h("a", { href, download: fileName(path) }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
  } catch ({ message }) {
    notice(mark("failed", message), `bellwether api /v1${path}`);
  }
}
