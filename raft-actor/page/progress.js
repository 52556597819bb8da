// The logs of a busy cluster: in place of entries that nobody could follow, how far each server is.

import { html, keyed, set, setText } from "./dom.js";
import { commitIndexOf, lagOf, storedBy } from "./health.js";
import { newestLeader } from "./members.js";
import { count, serverName, termClass } from "./names.js";

/** A bar stands for the entries of the last second, for the largest lag, or for this many, whichever is most. */
const SPAN_MIN = 20;

/** Draws into `element`, while the view is `busy`. */
export function createProgress(element) {
  const title = html("p");
  const rows = html("div");
  element.append(title, rows);

  function update(view) {
    element.hidden = !view.busy;
    if (!view.busy) return;
    const leader = newestLeader(view);
    const members = view.servers.filter((server) => server.standing === "member");
    const committed = commitIndexOf(view, leader);
    const lag = (server) => lagOf(server, leader, view);
    const span = Math.max(SPAN_MIN, view.entries_per_second, ...members.map(lag));
    setText(title, `${count(Math.round(view.entries_per_second))} entries a second · committed: ${count(committed)}`);
    keyed(
      rows,
      members,
      (server) => server.node_id,
      make,
      (row, server) => {
        const is_absent = server.role === "stopped" || server.silent;
        set(row, "class", `${termClass(server.term)} ${server === leader ? "leads" : ""} ${is_absent ? "absent" : ""}`);
        set(row, "data-lag", lag(server));
        row.bar.style.width = `${(100 * (1 - lag(server) / span)).toFixed(1)}%`;
        setText(row.has, count(server === leader ? committed : Math.min(committed, storedBy(server, leader))));
        setText(row.lag, server === leader ? "leader" : `lag ${count(lag(server))}`);
      },
    );
  }

  return { update };
}

function make({ node_id }) {
  const parts = { bar: html("i"), has: html("span"), lag: html("span") };
  const name = html("b", { "data-select": node_id }, serverName(node_id));
  const row = html("div", { "data-progress": node_id }, name, html("div", {}, parts.bar), parts.has, parts.lag);
  return Object.assign(row, parts);
}
