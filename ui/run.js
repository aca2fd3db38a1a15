// One run: how it ended, and what it printed. Only a part of the output is on the page, so that a
// run may print any amount.

import { get, path, request, token } from "./api.js";
import { h, visible } from "./dom.js";
import { duration, isOpen, killButton, reasonOf } from "./runs.js";
import { full, mark, runPath, span } from "./text.js";

const MIB = 1024 * 1024;

export function runView(name, id) {
  const all = path("jobs", name, "executions");
  const own = all + path(id);
  const output = followOutput(own);
  let others = [];
  let state = "";
  return {
    title: `${name}, run ${id}`,
    command: `bellwether output ${id}`,
    isLive: isOpen,
    load: async () => {
      const run = await get(`${own}?output_size_limit=0`);
      if (run.state !== state) {
        others = await get(`${all}?_end=50&fields=id,job_name,usual_ms`);
        state = run.state;
      }
      await output.follow(run);
      return { usual_ms: others[0]?.usual_ms, ...run };
    },
    render: (run) => [
      h("p", mark(run.state), reasonOf(run) && `: ${reasonOf(run)}`),
      h("div.tools", h("a.button", { href: `#${path("jobs", name)}` }, "Job"),
        neighbours(run, others), h("span.last", killButton(run))),
      facts(run),
      output.render(),
    ],
  };
}

function facts(run) {
  const rows = [
    ["Duration", duration(run)],
    ["Node", run.node_name],
    ["Due", full(run.scheduled_for)],
    ["Started", full(run.started_at)],
    ["Trigger", run.trigger],
    ["Exit code", run.exit_code?.toString()],
    ["Signal", run.signal],
    ["CPU time", run.cpu_ms > 0 && span(run.cpu_ms)],
    ["Memory", run.max_rss_bytes && `${Math.ceil(run.max_rss_bytes / MIB)} MiB`],
  ];
  return h("dl", rows.filter(([, value]) => value)
    .map(([term, value]) => h("div", h("dt", term), h("dd", value))));
}

function neighbours(run, others) {
  const at = others.findIndex((other) => other.id === run.id);
  if (at < 0) return null;
  const link = (other, text) => other && h("a.button", { href: runPath(other) }, text);
  return [link(others[at + 1], "Previous run"), link(others[at - 1], "Next run")];
}

/** How many bytes are read at once. */
const PIECE = 65_536;
/** With more bytes or coloured parts than these, the page begins anew with the last piece. */
const SHOWN_MAX = 8 * PIECE;
const PARTS_MAX = 1_000;
const DOWNLOAD_TIMEOUT_MS = 3_600_000;
/** How long the browser may take to save a download. */
const SAVE_MS = 60_000;
const NEWLINE = 0x0a;

/** Follows the output of the run at `path` of the API. */
function followOutput(path) {
  const box = h("pre", { key: path, tabindex: 0, "aria-label": "Output" });
  // Which bytes are on the page, and the colour after them.
  let start = 0;
  let end = 0;
  let colour = "";
  let isOver = false;
  let problem = "";

  /** Adds a range of the output, at the end or before the others. Returns whether it was all. */
  const add = async (range, isBefore) => {
    const headers = { Range: `bytes=${range}` };
    const response = await request("GET", `${path}/output`, { headers });
    const from = Number(response.headers.get("Content-Range")?.match(/\d+/) ?? 0);
    const bytes = new Uint8Array(await response.arrayBuffer());
    // One byte may be there already. Otherwise the piece begins with a whole line.
    let cut = 0;
    if (from === end - 1) cut = 1;
    else if (from > 0) cut = bytes.indexOf(NEWLINE) + 1;
    const text = new TextDecoder().decode(bytes.subarray(cut));
    const piece = new DocumentFragment();
    const height = box.scrollHeight;
    const last = paint(piece, text, isBefore ? "" : colour);
    if (isBefore || !end) start = from + cut;
    if (isBefore) {
      box.prepend(piece);
      box.scrollTop += box.scrollHeight - height;
    } else {
      box.append(piece);
      end = from + bytes.length;
      colour = last;
      // The box may not be on the page yet.
      requestAnimationFrame(() => box.scrollTo(0, box.scrollHeight));
    }
    box.normalize();
    return bytes.length < PIECE;
  };
  const addEnd = () => {
    box.replaceChildren();
    end = 0;
    return add(`-${PIECE}`);
  };
  const save = async (event) => {
    // A link cannot send a token.
    if (!token()) return;
    event.preventDefault();
    const response = await request("GET", `${path}/output`, { timeout: DOWNLOAD_TIMEOUT_MS });
    const href = URL.createObjectURL(await response.blob());
    h("a", { href, download: "output.txt" }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
  };
  const addStart = () => add(`${Math.max(0, start - PIECE)}-${start - 1}`, true);

  return {
    async follow(run) {
      // The output does not scroll while the user has scrolled up.
      const isAtEnd = box.scrollTop + box.clientHeight > box.scrollHeight - 20;
      if (isOver || !run.node_name || !isAtEnd) return;
      const isSmall = end - start < SHOWN_MAX && box.childElementCount < PARTS_MAX;
      problem = "";
      try {
        // An empty range would be an error, so the last byte is requested again.
        const isNext = end && isSmall && await add(`${end - 1}-${end + PIECE}`);
        if (!isNext && (run.output_bytes || isOpen(run))) await addEnd();
        isOver = !isOpen(run);
      } catch ({ message }) {
        problem = message;
        // The history has the last lines, even if the node is unreachable.
        if (!end) box.textContent = visible((await get(path)).output);
      }
    },
    render: () => [
      h("div.tools", h("h2", "Output"),
        h("a", { href: `../v1${path}/output`, download: "output.txt", onclick: save }, "Download"),
        start > 0 && h("button", { onclick: addStart }, "Show earlier output")),
      problem && h("p.absent", problem),
      box.firstChild || !isOver ? box : h("p", "No output."),
    ],
  };
}

/** Appends text, with the colours of a terminal as classes. Returns the last of them. */
function paint(node, text, colour) {
  // A line that was written again and again, such as a progress bar, counts once.
  const lines = text.replaceAll("\r\n", "\n").split("\n");
  const last = lines.map((line) => line.slice(line.lastIndexOf("\r") + 1)).join("\n");
  const parts = last.split(/\x1b\[(?:([\d;]*)m|[\d;]*K)/);
  parts.forEach((part, at) => {
    if (at % 2) colour = part === undefined ? colour : colourOf(part, colour);
    else if (colour && parts.length < PARTS_MAX) node.append(h("span", { class: colour }, part));
    else node.append(visible(part));
  });
  return colour;
}

// The colours 30 to 37 of a terminal.
const COLOURS = ["off", "broken", "fine", "absent", "live", "live", "live", "off"];

function colourOf(codes, colour) {
  for (const code of codes.split(";").map(Number)) {
    // One of 256 colours, or of all: their numbers are no codes.
    if (code === 38 || code === 48) break;
    if (code === 0 || code === 39) colour = "";
    if (/^[39][0-7]$/.test(code)) colour = COLOURS[code % 10];
  }
  return colour;
}
