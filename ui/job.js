// One job: its status, why it did not run, its history, and its next due times.

import { get, path, query } from "./api.js";
import { form, h, input, section } from "./dom.js";
import { KEYS, scheduleOf, stateOf } from "./jobs.js";
import { changeTable } from "./nodes.js";
import { line, undelivered } from "./now.js";
import { action, may, mayForAll, notice, send } from "./page.js";
import { SLIM, isOpen, runTable } from "./runs.js";
import { away, mark, runPath, short, span, stamp, time, zoneOf } from "./text.js";

const UNDO_MS = 10_000;

/** Shows a job. With `why`, it also explains that time, or the newest one without a success. */
export function jobView(name, why) {
  const own = path("jobs", name);
  // What changes only together with the job.
  let details = {};
  return {
    title: name,
    command: why === undefined ? `bellwether job show ${name}` : `bellwether why ${name} ${why}`,
    isLive: ({ runs }) => runs.some(isOpen),
    load: async () => {
      const [job, runs] = await Promise.all([
        get(`${own}?fields=${KEYS},note,disabled_reason,failures_in_a_row,warnings,undelivered,file`),
        get(`${own}/executions?state=all&_end=20&${SLIM}`),
      ]);
      if (details.job !== job) {
        const [times, hours, reason, changes] = await Promise.all([
          get(`${own}/next?count=5`),
          get(`/timeline${query({ job: name })}`),
          why !== undefined && get(`${own}/why${query({ at: why })}`),
          mayForAll("audit") ? get(`/audit${query({ name, _end: 10 })}`) : [],
        ]);
        details = { job, times, hours, reason, changes };
      }
      return { runs, ...details };
    },
    render: ({ runs, job, times, hours, reason, changes }) => [
      job.displayname && h("p", job.displayname),
      h("p", mark(...stateOf(job)), sentence(job)),
      h("div.tools",
        may("run") && h("span.last", runButton(name)),
        may("write") && [
          h("a.button", { href: `#${own}/edit`, "data-key": "e" }, "Edit"),
          toggle(job),
          h("button", { onclick: () => remove(name) }, "Delete")],
        h("a.button", { href: `#${own}?why`, "data-key": "w" }, "Why…?")),
      job.warnings?.map((warning) => h("p.absent", warning)),
      undelivered(job),
      reason && explain(name, reason),
      section("24 hours", line(hours, name)),
      section("Last runs", runs.length ? runTable(runs, true) : "It has not run yet."),
      section("Next runs", h("p", scheduleOf(job)),
        h("ol", times.map((at) => h("li", time(at, job))))),
      section("Definition", h("pre", job.file)),
      changes.length > 0 && section("Changes", changeTable(changes, true)),
    ],
  };
}

function sentence(job) {
  const next = job.next ? ` The next run is ${away(job.next)}.` : "";
  const reason = job.disabled_reason || job.note;
  if (job.disabled) return `. Its schedule is suspended${reason && `: ${reason}`}`;
  const failures = job.failures_in_a_row;
  if (!failures) return `.${next}`;
  const href = `#/runs${query({ job: job.name, state: "failed,timed_out,lost" })}`;
  const since = job.last_success && ` since ${short(job.last_success, zoneOf(job))}`;
  return [" ", h("a", { href }, failures > 1 ? `${failures} times in a row` : "once"), since, ".",
    next];
}

// Starts a run, and opens its page.
function runButton(name) {
  const own = path("jobs", name);
  const then = async () => {
    const [run] = await get(`${own}/executions?_end=1&fields=id,job_name`);
    if (run) location.hash = runPath(run);
  };
  return action("Run", `bellwether run ${name} -f`, `${name} was started.`, `${own}/run`,
    { then, attributes: { "data-key": "r" } });
}

function toggle({ name, disabled }) {
  const verb = disabled ? "enable" : "disable";
  return action(verb, `bellwether job ${verb} ${name}`, `${name} is ${verb}d.`,
    path("jobs", name, verb));
}

// The request is sent only after the undo period.
function remove(name) {
  const command = `bellwether job delete ${name}`;
  const timer = setTimeout(() => {
    close();
    send(command, `${name} is deleted.`, path("jobs", name), { method: "DELETE" });
  }, UNDO_MS);
  const undo = () => {
    clearTimeout(timer);
    close();
  };
  const button = h("button", { onclick: undo }, "Undo");
  const close = notice(`${name} will be deleted in ${span(UNDO_MS)}.`, command, button);
  location.hash = "#/jobs";
}

const explain = (name, { text, advice, at, timezone }) => section("Why did it run, or not?",
  form(({ why }) => { location.hash = path("jobs", name) + query({ why }); },
    input("why", "Time", stamp(at, timezone)),
    h("button", "Explain"), h("small", timezone)),
  h("p", text), h("p", advice));
