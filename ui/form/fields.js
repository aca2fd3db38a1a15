// The fields of the form for a job, and how what is entered in them changes its definition.

import * as controls from "./controls.js";

/**
 * @typedef {object} Field
 * @property {string} name Unique in the form.
 * @property {string} path The key in a job, or a part of one, such as "limits.nice".
 * @property {string} label
 * @property {import("./controls.js").Control} control
 * @property {string} [hint]
 * @property {string} [empty] What an empty field means, unless the schema has a default.
 * @property {boolean} [isWide] Whether it needs a whole line.
 * @property {(job: object, source: object) => any} [when] Whether it matters for a job. This may
 *   depend only on the fields before it.
 */

const { checkbox, dateTime, duration, lines, number, pairs, select, textCheckbox } = controls;
const text = controls.text();
const code = controls.text({ isCode: true });

const field = (path, label, control, more) => ({ name: path, path, label, control, ...more });
const isHttp = (job) => job.executor === "http";
const isCommand = (job) => !isHttp(job);
const requestField = (key, label, control, more) =>
  field(`executor_config.${key}`, label, control, { when: isHttp, ...more });
const limitField = (key, label, control, more) =>
  field(`limits.${key}`, label, control, { empty: "No limit", ...more });

const SCHEDULES = [
  ["*/5 * * * *", "Every 5 minutes"],
  ["@hourly", "Every hour"],
  ["30 4 * * *", "At 04:30 every day"],
  ["0 9 * * mon-fri", "At 09:00 on weekdays"],
  ["0 0 1 * *", "On the first of each month"],
  ["@manually", "Only when it is started"],
];
const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD"].map((word) => [word, word]);

const method = select(Object.fromEntries(METHODS));
// The checkbox and the path share a key, which is false, "bash", true or a path.
const usesShell = { ...checkbox, write: (isOn, before) => isOn && (before || "bash") };
const shellPath = {
  ...code, read: (value) => (typeof value === "string" ? value : ""), write: (path) => path || true,
};

/** @type {Field[]} What every job needs. These fields are never folded. */
export const ESSENTIALS = [
  field("name", "Name", text, { isWide: true }),
  field("schedule", "Schedule", controls.text({ isCode: true, suggest: () => SCHEDULES }),
    { isWide: true, hint: "minute hour day month weekday, or @every 10m" }),
  field("executor", "Type", controls.radios({ shell: "Command", http: "HTTP request" })),
  field("command", "Command", lines({ isCode: true }), { isWide: true, when: isCommand }),
  field("shell", "Run in a shell, for pipes and variables", usesShell, { when: isCommand }),
  requestField("method", "Method",
    { ...method, read: (value) => method.read(value?.toUpperCase()) }),
  requestField("url", "URL", code, { empty: "https://" }),
];

/** @type {{title: string, about: string, fields: Field[]}[]} The folded groups. */
export const GROUPS = [
  {
    title: "HTTP request",
    about: "Headers, body, expected response, TLS",
    fields: [
      requestField("headers", "Headers", controls.headers),
      requestField("body", "Body", lines({ isCode: true }), { isWide: true }),
      requestField("expectCode", "Expected status codes", text,
        { empty: "200 to 299", hint: "Such as 200,204." }),
      requestField("expectBody", "Expected in the response", code,
        { empty: "Anything", hint: "A regular expression." }),
      requestField("tlsCertificateFile", "Client certificate", code,
        { hint: "A file on the node." }),
      requestField("tlsCertificateKeyFile", "Client key", code, { hint: "A file on the node." }),
      requestField("tlsRootCAsFile", "CA certificates", code,
        { empty: "Those of the system", hint: "A file on the node." }),
      requestField("tlsNoVerifyPeer", "Accept any server certificate", textCheckbox),
      requestField("debug", "Add status, address and timing to the output", textCheckbox),
    ],
  },
  {
    title: "Timing",
    about: "Time zone, parent job, dates, disabling",
    fields: [
      field("timezone", "Time zone", controls.timeZone),
      field("parent_job", "Parent job", controls.text({ suggest: ({ names }) => names.jobs }),
        { empty: "None", hint: "It starts this job, in place of the schedule." }),
      field("parent_on", "Start when the parent", select({
        success: "Has succeeded", failure: "Has failed", always: "Has succeeded or failed",
      }), {
        when: (job, source) => job.parent_job || (source.parent_on ?? "success") !== "success",
        hint: "The failure of an earlier step counts too.",
      }),
      field("spread", "Spread", duration,
        { empty: "None", hint: "Each node starts at its own offset below this, such as 30m." }),
      field("starts_at", "Not before", dateTime),
      field("expires_at", "Not after", dateTime),
      field("ephemeral", "Delete the job after its first success", checkbox),
      field("disabled", "Disabled", checkbox),
      field("disabled_reason", "Reason", lines(), { when: (job) => job.disabled }),
      field("disabled_until", "Disabled until", dateTime, { when: (job) => job.disabled }),
    ],
  },
  {
    title: "Environment",
    about: "User, directory, variables, secrets",
    fields: [
      field("run_as_user", "User", text, { empty: "The default of the node" }),
      field("run_as_uid", "User ID", number,
        { empty: "Any", when: (job) => job.run_as_user, hint: "The ID that this user must have." }),
      field("cwd", "Working directory", code, { empty: "The home of the user" }),
      field("shell", "Shell", shellPath,
        { name: "shell_path", empty: "/bin/sh", when: (job) => isCommand(job) && job.shell }),
      field("env", "Variables", pairs("variable", { isSecret: true })),
      field("params", "Parameters", controls.params,
        { when: isCommand, hint: "Manual runs may set them. Each is in $BELLWETHER_PARAM_NAME." }),
      field("secrets", "Secrets", controls.secrets,
        { hint: "The node keeps their values. Files are in $CREDENTIALS_DIRECTORY." }),
      field("payload", "Standard input", lines({ isCode: true }),
        { isWide: true, when: (job, source) => isCommand(job) || source.payload }),
      field("unit", "systemd unit", code,
        { when: isCommand, empty: "None", hint: "In place of a command, such as backup.service." }),
    ],
  },
  {
    title: "Nodes",
    about: "On how many nodes, on which, and how many at a time",
    fields: [
      field("run_on", "Run on", controls.nodeCount, { hint: "Among those that have the tags." }),
      field("rolling", "Nodes at a time", { ...number, read: (value) => number.read(value || "") },
        { empty: "All at once", hint: "For a job on all nodes. A failure stops the others." }),
      field("tags", "Tags", controls.tags, {
        hint: "A node needs all of them. The tag “node” chooses one by its name, and a value"
          + " such as web:2 chooses two.",
      }),
    ],
  },
  {
    title: "Overlaps",
    about: "Concurrent runs, locks",
    fields: [
      field("concurrency", "If a run is still open", select({
        allow: "Start another one",
        forbid: "Skip the new run",
        queue: "Queue the new run",
        replace: "Replace the open run",
      })),
      field("queue_max", "Queue length", number, { when: (job) => job.concurrency === "queue" }),
      field("lock", "Lock", text,
        { isWide: true, empty: "None", hint: "Jobs that name the same lock wait for each other." }),
      field("lock_scope", "Lock scope", select({ cluster: "The cluster", node: "Each node" }),
        { when: (job) => job.lock }),
      field("lock_slots", "Lock slots", number,
        { when: (job) => job.lock, hint: "How many runs may hold it at once." }),
      field("lock_timeout", "Lock timeout", duration,
        { when: (job) => job.lock, hint: "How long a run waits for it, such as 30m." }),
    ],
  },
  {
    title: "Failures",
    about: "Timeout, retries, missed runs",
    fields: [
      field("timeout", "Timeout", duration, { empty: "None", hint: "Such as 90s, 10m or 1h30m." }),
      field("kill_grace", "Grace period", duration, { hint: "From SIGTERM to SIGKILL." }),
      field("kill_leftovers", "End the processes that a run leaves behind", checkbox),
      field("retries", "Retries", number),
      field("retry_backoff", "Wait before a retry", duration, { hint: "It doubles each time." }),
      field("success_codes", "Successful exit codes", controls.numbers,
        { when: isCommand, hint: "Such as 0, 24." }),
      field("skip_codes", "Exit codes for nothing to do", controls.numbers,
        { when: isCommand, empty: "None", hint: "Such a run is skipped." }),
      field("start_deadline", "Start deadline", duration, { hint: "A later run is missed." }),
      field("catchup", "After an outage", select({
        latest: "Run the latest missed run", all: "Run all missed runs", skip: "Skip missed runs",
      })),
      field("catchup_window", "Catch-up window", duration, {
        empty: "Depends on the schedule",
        hint: "Older runs stay missed.",
        when: (job) => job.catchup !== "skip",
      }),
      field("catchup_max", "Most runs to catch up", number,
        { when: (job) => job.catchup === "all" }),
      field("idempotent", "A run with an unknown outcome may be repeated", checkbox),
    ],
  },
  {
    title: "Notifications",
    about: "Mail, webhooks, programs",
    fields: [
      field("notify", "Recipients", controls.recipients,
        { hint: "Without any, those in the settings of the agent are notified." }),
      field("expect", "Expect a success every", duration,
        { empty: "Depends on the schedule", hint: "After that the job is late. Such as 26h." }),
      field("warn_after", "Warn if a run exceeds", duration,
        { empty: "Depends on earlier runs", hint: "Such as 45m." }),
    ],
  },
  {
    title: "Resources",
    about: "Memory, CPU, processes",
    fields: [
      limitField("total_memory", "Memory of a run", text, { hint: "Such as 512MiB." }),
      limitField("memory", "Memory of each process", text, { hint: "Such as 512MiB." }),
      limitField("cpu_percent", "CPU share (%)", number, { hint: "100 is one processor." }),
      limitField("cpu_seconds", "CPU time of each process (s)", number),
      limitField("tasks", "Processes and threads of a run", number),
      limitField("processes", "Processes of the user", number),
      limitField("open_files", "Open files of each process", number),
      limitField("nice", "Niceness", number, { empty: "Unchanged" }),
    ],
  },
  {
    title: "History",
    about: "Runs and output that are kept",
    fields: [
      field("keep", "Runs to keep", number),
      field("output_limit", "Output of a run to keep (MiB)", controls.mebibytes),
      field("processors", "Copies of the output", controls.processors),
    ],
  },
  {
    title: "Description",
    about: "Display name, owner, note, metadata",
    fields: [
      field("displayname", "Display name", text, { isWide: true }),
      field("owner", "Owner", text),
      field("owner_email", "Mail of the owner", text),
      field("note", "Note", lines(), { isWide: true }),
      field("metadata", "Metadata", pairs("label"), { hint: "For filters in the list of jobs." }),
    ],
  },
];

/** @type {Field[]} */
export const FIELDS = [...ESSENTIALS, ...GROUPS.flatMap(({ fields }) => fields)];

/** A PATCH changes these objects part by part, and replaces all other values. */
export const MERGED_KEYS =
  ["env", "executor_config", "limits", "metadata", "params", "secrets", "tags"];
// What Dkron's `executor_config` repeats of other keys.
const REPEATED = ["command", "cwd", "env", "mem_limit", "payload", "shell", "su", "timeout"];

/**
 * Whether two JSON values are equal.
 * @type {(one: any, other: any) => boolean}
 */
export const isSame = (one, other) => JSON.stringify(one ?? null) === JSON.stringify(other ?? null);

const only = (object, isKept) =>
  Object.fromEntries(Object.entries(object ?? {}).filter(([key, value]) => isKept(key, value)));

/**
 * The definition in a job object of the API, with each value in one place.
 * @param {object} job
 * @param {object} schema The JSON Schema of each key that the agent knows.
 * @returns {object}
 */
export const definitionOf = (job, schema) => ({
  ...only(job, (key) => key in schema && key !== "zone"),
  timezone: job.zone ?? job.timezone,
  executor_config: only(job.executor_config, (key) => !REPEATED.includes(key)),
});

/**
 * The value that a field shows.
 * @type {(definition: object, field: Field) => any}
 */
export const valueOf = (definition, { path }) =>
  path.split(".").reduce((value, key) => value?.[key], definition);

/**
 * The JSON Schema of a field; undefined if the API has no such key.
 * @type {(schema: object, field: Field) => object | undefined}
 */
export function schemaOf(schema, { path }) {
  const [key, part] = path.split(".");
  if (!part) return schema[key];
  return schema[key]?.properties?.[part] ?? (schema[key]?.additionalProperties || undefined);
}

/**
 * The value of a field in a job that does not set it. Only the description says so.
 * @type {(schema: object, field: Field) => any}
 */
export function defaultOf(schema, field) {
  const json = schemaOf(schema, field).description?.match(/ Default: (\S+)\.$/)?.[1];
  return json && JSON.parse(json);
}

/**
 * `source` with what the user has entered. A value whose field was not changed stays exactly as it
 * is, also if its control can only show it approximately.
 * @param {object} source
 * @param {Map<Field, any>} entered The states of the fields that were touched.
 * @param {(field: Field, definition: object) => boolean} isShown A hidden field has no effect.
 * @returns {object}
 */
export function withEntries(source, entered, isShown) {
  let definition = source;
  for (const field of FIELDS.filter((one) => entered.has(one))) {
    const { read, write } = field.control;
    const before = valueOf(source, field);
    if (!isShown(field, definition) || isSame(entered.get(field), read(before))) continue;
    definition = withValue(definition, field.path, write(entered.get(field), before));
  }
  return definition;
}

/**
 * A definition with another value at the path of a field.
 * @type {(definition: object, path: string, value: any) => object}
 */
export function withValue(definition, path, value) {
  const [key, part] = path.split(".");
  if (!part) return { ...definition, [key]: value };
  const parts = { ...definition[key], [part]: value };
  return { ...definition, [key]: only(parts, (_, inner) => inner !== null) };
}

/** The entries of `after` that differ from `before`, and null for those that it lacks. */
function changedEntries(before, after) {
  const [old, now] = [before, after].map((object) => new Map(Object.entries(object ?? {})));
  return [...new Set([...old.keys(), ...now.keys()])]
    .filter((key) => !isSame(old.get(key), now.get(key)))
    .map((key) => [key, now.get(key) ?? null]);
}

/**
 * The body of the PATCH that turns one definition into another.
 * @type {(before: object, after: object) => object}
 */
export const difference = (before, after) => Object.fromEntries(
  changedEntries(before, after).flatMap(([key, value]) => {
    if (!MERGED_KEYS.includes(key)) return [[key, value]];
    const parts = changedEntries(before[key], value).map(([name, part]) =>
      // A parameter keeps the parts that are not named.
      [name, key === "params" && part ? { default: null, pattern: null, ...part } : part]);
    return parts.length > 0 ? [[key, Object.fromEntries(parts)]] : [];
  }));

/**
 * The field that has the value at a path such as "limits.nice" or "notify[0].mail".
 * @type {(path: string) => Field | undefined}
 */
export const fieldAt = (path) => FIELDS.find((field) => field.path === path)
  ?? FIELDS.find((field) => path.replace("[", ".").startsWith(`${field.path}.`));
