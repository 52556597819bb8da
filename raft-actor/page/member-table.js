// The table of a real cluster's members, and below it what to do about each problem.

import { html, keyed, set, setText } from "./dom.js";
import { healthOf, lagOf } from "./health.js";
import { newestLeader } from "./members.js";
import { bytes, count, serverName } from "./names.js";
import { absenceOf, isAnswering } from "./problems.js";

const COLUMNS = ["role", "address", "version", "labels", "disk", "lag", "ready"];
const STANDINGS = { waiting: "waiting", removed: "removed", outside: "not a member" };
const UNKNOWN = "–";

/** Draws into `element`, for views of a recording or a running cluster. `cluster` is that of `live.cluster()`. */
export function createMemberTable(element) {
  const rows = html("tbody");
  const advice = html("ul");
  const head = ["node", ...COLUMNS].map((name) => html("th", { scope: "col" }, name));
  const caption = html("caption", { class: "unseen" }, "The members, and the nodes that wait or were removed");
  element.append(html("table", {}, caption, html("thead", {}, html("tr", {}, head)), rows), advice);

  function update(view, cluster) {
    element.hidden = !view.offers || !view.servers.length;
    if (element.hidden) return;
    keyed(rows, view.servers, (server) => server.node_id, makeRow, drawRow(view));
    const problems = healthOf(view, cluster).parts.filter((part) => part.advice);
    keyed(advice, problems, (problem) => problem.advice, makeAdvice, drawAdvice);
  }

  return { update };
}

/** What is known of a server under `field`, such as `labels`. Its own word counts before that of the others. */
export function describedIn(view, server, field) {
  const sources = [server, ...view.servers.filter(isAnswering), ...view.servers];
  // The others may remember the labels that a node had before its restart.
  if (field === "labels" && server.labels) return server.labels[server.node_id];
  return sources.map((source) => source[field]?.[server.node_id]).find(Boolean);
}

/** The build of a server, if its group runs one at a time. Only the server itself says that it is a standby. */
function buildOf(view, server) {
  const own = isAnswering(server) && server.builds;
  if (own) return `build ${own.own}${own.is_standby ? " (standby)" : ""}`;
  const name = view.servers.map((source) => isAnswering(source) && source.builds?.members[server.node_id]).find(Boolean);
  return name && `build ${name}`;
}

function makeRow({ node_id }) {
  const cells = COLUMNS.map((name) => html("td", { "data-column": name }));
  const name = html("th", { scope: "row", "data-select": node_id }, serverName(node_id));
  return Object.assign(html("tr", { "data-member": node_id }, name, cells), { parts: cells });
}

const drawRow = (view) => (row, server) => {
  const cells = cellsOf(server, view);
  set(row, "data-standing", server.standing);
  for (const cell of row.parts) {
    const [text, state] = cells[cell.dataset.column];
    setText(cell, text || UNKNOWN);
    set(cell, "class", text ? state || null : "unknown");
  }
};

/** By column: the text, and its class. */
function cellsOf(server, view) {
  const leader = newestLeader(view);
  const is_member = server.standing === "member";
  const absence = is_member && absenceOf(server, view.now_us);
  const described = (field) => !server.waits && describedIn(view, server, field);
  const { ready, disk_room, free_bytes } = isAnswering(server) ? server : {};
  const is_short = ["low", "full"].includes(disk_room);
  const free = typeof free_bytes === "number" && `${bytes(free_bytes)} free`;
  const has_lag = is_member && leader && absence !== "not seen";
  const is_unready = view.is_live ? ready || absence || !is_member : ready;
  const labels = Object.entries(described("labels") || {}).map((pair) => pair.join("="));
  return {
    role: [STANDINGS[server.standing] ?? absence ?? server.role, absence ? "wrong" : server === leader && "leads"],
    address: [server.waits?.address || described("addresses")],
    version: [[described("versions"), !server.waits && buildOf(view, server)].filter(Boolean).join(", ")],
    labels: [labels.join(", ")],
    disk: [is_short ? [disk_room, free].filter(Boolean).join(": ") : free || disk_room, is_short && "wrong"],
    lag: [has_lag && count(lagOf(server, leader, view))],
    ready: is_member && ready === true ? ["yes"] : [is_unready && "no", is_member && "wrong"],
  };
}

const makeAdvice = () => html("li", {}, html("b"), " ", html("span"));

function drawAdvice(item, { state, text, advice, detail }) {
  set(item, "class", state);
  setText(item.firstChild, `${text[0].toUpperCase()}${text.slice(1)}.`);
  setText(item.lastChild, `${advice[0].toUpperCase()}${advice.slice(1)}${detail ? ` ${detail}` : ""}`);
}
