// The cluster: its nodes, whether it is paused, and who has changed what.

import { get, path } from "./api.js";
import { form, h, input, section, table } from "./dom.js";
import { action, may, mayForAll, send } from "./page.js";
import { mark, quote, time } from "./text.js";

export function nodesView() {
  let changes = [];
  // The journal index at which the changes were read.
  let known = null;
  return {
    title: "Cluster",
    command: "bellwether nodes",
    load: async ({ journal_index: index, paused }) => {
      if (known !== index && mayForAll("audit")) changes = await get("/audit?_end=30");
      known = index;
      return { nodes: await get("/members?cluster"), isPaused: paused === "true" };
    },
    render: ({ nodes, isPaused }) => [
      table(["State", "Node", "Role", "Last seen", "Version", "Tags", ""],
        nodes.map((node) => [node.id,
          mark(node.drained && node.statusText === "alive" ? "drained" : node.statusText),
          h("span.name", node.Name),
          node.role,
          time(node.last_seen),
          [node.version, node.tzdata && h("small", `tzdata ${node.tzdata}`)],
          h("span.off", Object.entries(node.Tags).map((tag) => `${tag.join("=")} `)),
          may("admin") && changeNode(node)])),
      mayForAll("write") && section("Schedules", changePause(isPaused)),
      changes.length > 0 && section("Changes", changeTable(changes)),
    ],
  };
}

/** A table of changes, without their object if all are about one. */
export const changeTable = (changes, isOfOne) => table(null, changes.map((change) => [
  change.version,
  time(change.time),
  change.action.replaceAll("_", " "),
  isOfOne ? null : h("span.name", change.name),
  `${change.user || change.who}${change.from && ` from ${change.from}`}`]));

function changeNode({ Name: name, statusText, drained }) {
  const verb = drained ? "undrain" : "drain";
  return [
    action(verb, `bellwether node ${verb} ${name}`,
      `${name} gets ${drained ? "new runs again" : "no new runs"}.`, path("members", name, verb)),
    statusText === "failed" && action("Remove", `bellwether node remove ${name}`,
      `${name} is removed.`, path("members", name),
      { method: "DELETE", asks: `Remove ${name} permanently?` })];
}

function changePause(isPaused) {
  if (isPaused) {
    return h("p",
      action("Unpause", "bellwether unpause", "All schedules are resumed.", "/unpause"));
  }
  const pause = (body) =>
    send(`bellwether pause ${quote(body.note)}`, "All schedules are paused.", "/pause", { body });
  return form(pause, input("note", "Reason"),
    h("button", "Pause all schedules"));
}
