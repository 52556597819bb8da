// The logs of all servers, one below the other, with the same index in the same column.

import { html, keyed, set, setText } from "./dom.js";
import { newestLeader } from "./members.js";
import { serverName, termClass } from "./names.js";

/** The newest columns that are drawn. Older ones are counted. */
const COLUMNS_MAX = 80;
/** The most columns that the width of a window asks for. */
const REAL_COLUMNS_MAX = 30;

/** Draws into `scroller`, an element that scrolls sideways. `on.resized()` asks for another `update`. */
export function createLogs(scroller, on) {
  let columns = 8;
  new ResizeObserver(measure).observe(scroller);
  const head = html("tr");
  const body = html("tbody");
  const caption = html(
    "caption",
    { class: "unseen" },
    "The logs. Each cell shows the term and the content of an entry.",
  );
  scroller.append(html("table", {}, caption, html("thead", {}, head), body));

  /** `wanted`: the number of columns that share the room, for the tour. */
  function update(view, wanted = null) {
    scroller.hidden = Boolean(view.busy);
    if (view.busy) return;
    const longest = Math.max(0, ...view.servers.map((server) => server.last_log_index ?? 0));
    const last = wanted ? Math.max(wanted, longest) : Math.max(columns, longest + 1);
    // Real nodes may have millions of entries without contents: only those that fit are drawn.
    const first = Math.max(1, last - (view.offers ? columns : COLUMNS_MAX) + 1);
    scroller.style.setProperty("--rows", view.servers.length);
    scroller.style.setProperty("--columns", wanted ? Math.min(last, Math.max(wanted, 8)) : 8);
    const leader = newestLeader(view);
    drawHead(first, last);
    keyed(
      body,
      view.servers,
      (server) => server.node_id,
      makeRow,
      (row, server) => {
        drawRow(row, server, first, last, leader);
      },
    );
    scroller.classList.toggle("many", view.servers.length > 6);
  }

  /** How many columns fit without scrolling. */
  function measure() {
    const [name, cell] = [...head.children].map((one) => one.offsetWidth);
    if (!name) return;
    columns = Math.max(1, Math.min(REAL_COLUMNS_MAX, Math.floor((scroller.clientWidth - 1.4 * name) / (1.08 * cell))));
    on.resized();
  }

  function drawHead(first, last) {
    const indexes = Array.from({ length: last - first + 1 }, (_, at) => first + at);
    keyed(
      head,
      [0, ...indexes],
      (index) => index,
      (index) => (index ? html("th", { scope: "col" }) : html("td")),
      (cell, index) => setText(cell, index > 9999 ? `…${String(index).slice(-3)}` : index || ""),
    );
  }

  return { update };
}

function makeRow(server) {
  const name = html("th", { scope: "row", "data-select": server.node_id }, serverName(server.node_id));
  const row = html("tr", { "data-log": server.node_id }, name);
  row.name = name;
  return row;
}

function drawRow(row, server, first, last, leader) {
  set(row, "class", `log ${server.silent ? "stopped" : server.role}`);
  const peer = leader && leader !== server ? leader.peers?.[server.node_id] : null;
  const cells = [{ key: "name" }];
  const begin = server.first_log_index ?? 1;
  const covered = server.snapshot ? Math.min(begin, last + 1) - first : 0;
  if (covered > 0) cells.push({ key: "snapshot", span: covered, snapshot: server.snapshot });
  const entries = new Map((server.log ?? []).map((entry) => [entry.index, entry]));
  for (let index = first + Math.max(0, covered); index <= last; index++) {
    cells.push({
      // Another run may have another entry with the same index and term.
      key: entries.has(index) ? `${index}@${entries.get(index).term} ${label(entries.get(index))}` : `${index}`,
      index,
      entry: entries.get(index),
    });
  }
  // The name is the first child and stays.
  row.elements_by_key ??= new Map([["name", row.name]]);
  keyed(
    row,
    cells,
    (cell) => cell.key,
    makeCell,
    (element, cell) => {
      if (cell.entry) drawEntry(element, cell.entry, server);
      if (cell.span) drawSnapshot(element, cell);
      if (cell.index) {
        element.classList.toggle("match", peer?.match_index === cell.index);
        element.classList.toggle("next", peer?.next_index === cell.index);
      }
    },
  );
}

function makeCell({ index, entry, span }) {
  if (span) return html("td", { class: "snapshot" }, html("span"));
  if (!entry) return html("td", { class: "slot" });
  return html(
    "td",
    { "data-index": index, "data-entry-term": entry.term },
    html("div", {}, html("b", {}, entry.term), html("span", {}, label(entry))),
  );
}

function drawEntry(cell, entry, server) {
  const committed = entry.index <= server.commit_index;
  const classes = ["entry", termClass(entry.term), entry.kind];
  if (entry.index <= (server.durable_index ?? server.last_log_index)) classes.push("durable");
  if (committed) classes.push("committed");
  if (entry.index <= server.last_applied) classes.push("applied");
  if (server.snapshot?.index === entry.index) classes.push("snapshot-end");
  const marks = ["match", "next"].filter((mark) => cell.classList.contains(mark));
  set(cell, "class", [...classes, ...marks].join(" "));
  set(cell, "data-committed", String(committed));
  set(cell, "title", explain(entry, classes));
}

function drawSnapshot(cell, { span, snapshot }) {
  set(cell, "colspan", span);
  set(cell, "title", `A snapshot holds everything through entry ${snapshot.index} of term ${snapshot.term}`);
  setText(cell.firstChild, span > 1 ? `snapshot ≤ ${snapshot.index}` : `≤ ${snapshot.index}`);
}

/** What fits into a cell. */
function label(entry) {
  if (entry.kind === "configuration") return "config";
  if (entry.kind === "empty") return "no-op";
  // Of long commands, the value says most.
  return entry.text.length > 5 ? entry.text.slice(entry.text.indexOf("=") + 1) : entry.text;
}

function explain(entry, classes) {
  const states = ["durable", "committed", "applied"].filter((state) => classes.includes(state));
  return `Entry ${entry.index} of term ${entry.term}: ${entry.text || entry.kind}. ${
    states.length ? states.join(", ") : "not on disk yet"
  }.`;
}
