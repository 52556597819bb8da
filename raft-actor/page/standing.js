// Real nodes that are no working members: those that wait to be added, and those that were removed.

import { serverOf } from "./follow.js";
import { membersOf, newestLeader } from "./members.js";

/** A running cluster shows a removed node for this long after the last word from it. */
const REMOVED_SHOWN_US = 300_000_000;

/** Gives each of the servers of a VIEW its `standing`: `member`, `waiting`, `removed` or `outside`. Adds those that wait. */
export function withStanding(servers, now_us, is_live) {
  const { voters, learners } = membersOf({ servers });
  const leader = newestLeader({ servers });
  const isMember = (id) => voters.includes(id) || learners.includes(id);
  // A new node connects to the members that it knows, which may not include the leader.
  const joining = servers
    .filter((server) => isMember(server.node_id) && server.role !== "stopped" && !server.silent)
    .flatMap((server) => server.joining ?? [])
    .filter((node) => node.has_other_disk || !isMember(node.node_id))
    // Once the member with the old disk is removed, the node is a spare like any other.
    .map((node) => ({ ...node, has_other_disk: isMember(node.node_id) }));
  const ids = new Set([...servers, ...joining].map((node) => node.node_id));

  function place(id) {
    const server = servers.find((one) => one.node_id === id);
    const waits = joining.find((node) => node.node_id === id);
    const is_empty = server?.told && server.role !== "stopped" && !server.voters.length && !server.learners.length;
    // What was known of the node before was on another disk.
    if (waits && !is_empty)
      return { ...serverOf({ servers: {} }, id), role: "learner", log: [], standing: "waiting", waits };
    if (waits || (is_empty && !isMember(id))) return { ...server, standing: "waiting", waits };
    // A node that was away when it was removed still has a configuration with itself in it.
    const knows_removal = server.alerts.some(([name]) => name === "Node removed");
    if (isMember(id) ? leader || !knows_removal : server === leader) return { ...server, standing: "member" };
    if (!server.was_member && !knows_removal) return { ...server, standing: "outside" };
    const is_gone = !server.told || server.silent || server.role === "stopped";
    if (!is_live || !is_gone) return { ...server, standing: "removed" };
    const is_recent = server.heard_us > 0 && now_us - server.heard_us < REMOVED_SHOWN_US;
    return is_recent && { ...server, standing: "removed", role: "stopped", silent: false };
  }

  return [...ids]
    .sort((a, b) => a - b)
    .map(place)
    .filter(Boolean);
}
