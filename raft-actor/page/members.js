// Which servers count, where that is not simply all of them: two majorities while the members change, and learners.

import { html, set } from "./dom.js";
import { serverName } from "./names.js";

/** The leader of the highest term that is not silent: the only one whose knowledge of the others counts. */
export function newestLeader(view) {
  const leaders = view.servers.filter((server) => server.role === "leader" && !server.silent);
  return leaders.reduce((best, server) => (best && best.term >= server.term ? best : server), null);
}

/** The members as the newest leader knows them, or else the server that has heard most. */
export function membersOf(view) {
  const known = view.servers.filter((server) => server.voters?.length);
  const rank = (server) => [
    Number(server.role === "leader" && !server.silent),
    server.term,
    server.last_log_index ?? 0,
  ];
  known.sort((a, b) => rank(b).reduce((sum, part, at) => sum || part - rank(a)[at], 0));
  const { voters = [], voters_outgoing = [], learners = [], changing_to = null } = known[0] ?? {};
  return { voters, voters_outgoing, learners, changing_to };
}

/** Draws into `element`: a row for each majority that counts, and one for learners. */
export function createMembers(element) {
  let drawn = "";

  function update(view) {
    const { voters, voters_outgoing, learners, changing_to } = membersOf(view);
    const joint = voters_outgoing.length > 0;
    const incoming = changing_to?.voters ?? voters;
    const rows = joint
      ? [
          ["old", voters_outgoing],
          ["new", incoming],
        ]
      : [];
    if (learners.length) rows.push(["learns", learners]);
    if (drawn === String(rows)) return;
    drawn = String(rows);
    set(element, "aria-label", rows.map(([name, ids]) => `${name}: ${ids.map(serverName).join(", ")}`).join("; "));
    element.replaceChildren(
      joint ? html("p", {}, "Two majorities count ", html("abbr", { class: "section" }, "§6")) : "",
      ...rows.map(([name, ids]) =>
        html(
          "div",
          { class: name },
          html("span", {}, name),
          ids.map((id) => html("b", {}, id)),
        ),
      ),
    );
  }

  return { update };
}
