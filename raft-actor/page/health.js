// One line that tells how a real cluster is: its leader, its majority, and who lags or is silent.

import { isCut } from "./actions.js";
import { set, setText } from "./dom.js";
import { membersOf, newestLeader } from "./members.js";
import { count, duration, list, moment, serverName, timeOfDay, verb } from "./names.js";

/** A follower is this many entries behind in the usual course of things, or what is written in a second if that is more. */
const USUAL_LAG = 100;
/** A leader whose message has arrived within this time is heard by the others. */
const HEARD_US = 1_000_000;

/** Draws into `element`, for views of a recording or a running cluster. */
export function createHealth(element) {
  function update(view) {
    element.hidden = !view.offers || !view.servers.length;
    if (element.hidden) return;
    const { state, parts } = healthOf(view);
    const when = view.epoch_ms ? timeOfDay(view.epoch_ms, view.now_us) : moment(view.now_us);
    set(element, "data-health", state);
    setText(element, `${view.is_past ? `At ${when}: ` : ""}${parts.filter(Boolean).join(" · ")}`);
  }

  return { update };
}

/** How many committed entries a server lacks. Only the leader's numbers are all of one moment, so they count first. */
export function lagOf(server, leader) {
  if (server === leader) return 0;
  return Math.max(0, leader.commit_index - (leader.peers[server.node_id]?.match_index || server.durable_index));
}

/** `{state, parts}`. The state is `good`, `warning` or `bad`. */
function healthOf(view) {
  const { voters, voters_outgoing, learners, changing_to } = membersOf(view);
  const members = view.servers.filter(({ node_id }) => voters.includes(node_id) || learners.includes(node_id));
  const answering = members.filter((server) => server.role !== "stopped" && !server.silent && !server.paused);
  const unseen = members.filter((server) => server.role === "stopped" && !server.down);
  const leader = newestLeader(view);
  const majorities = voters_outgoing.length && changing_to ? [voters_outgoing, changing_to.voters] : [voters];
  const among = (servers, ids) => servers.filter((server) => ids.includes(server.node_id)).length;
  const isMajority = (servers) => majorities.every((ids) => 2 * among(servers, ids) > ids.length);
  const share = (servers) => `${among(servers, voters)} of ${voters.length} voters`;
  // Of servers that this page has never seen, nothing is claimed.
  const verdict = (servers) =>
    isMajority(servers) ? "majority" : isMajority([...servers, ...unseen]) ? "majority not known" : "no majority";
  const absent = troubles(members, view.now_us);
  if (!answering.length) return { state: "bad", parts: ["No node answers", ...absent] };
  // Only the way from this page to the leader may be broken.
  const heard = members.find((one) => one.role === "leader" && one.silent && view.now_us - one.reached_us < HEARD_US);
  if (!leader && heard)
    return { state: "warning", parts: [`The others still hear the leader ${serverName(heard.node_id)}`, ...absent] };
  if (!leader || leader.paused) {
    const state = unseen.length && answering.some((server) => server.leader_id) ? "warning" : "bad";
    const first = state === "bad" ? "No leader" : "No leader in sight";
    return { state, parts: [first, `${verdict(answering)}: ${share(answering)} answer`, ...absent] };
  }
  const isApart = ({ node_id: id }) => isCut(view, id, leader.node_id) || isCut(view, leader.node_id, id);
  const following = answering
    .filter((server) => !isApart(server))
    .filter(
      (server) =>
        server === leader ||
        (server.term === leader.term && server.role !== "candidate" && server.leader_id === leader.node_id),
    );
  const seen = members.filter((server) => !unseen.includes(server));
  const last = seen.reduce((worst, server) => (lagOf(server, leader) > lagOf(worst, leader) ? server : worst), leader);
  const lag = lagOf(last, leader);
  const is_good = following.length === members.length && lag <= Math.max(USUAL_LAG, view.entries_per_second);
  return {
    state: verdict(following) === "no majority" ? "bad" : is_good ? "good" : "warning",
    parts: [
      `Leader ${serverName(leader.node_id)}, term ${leader.term}`,
      `${verdict(following)}: ${share(following)}`,
      lag ? `lag: ${serverName(last.node_id)} by ${count(lag)} ${lag === 1 ? "entry" : "entries"}` : "no lag",
      ...absent,
    ],
  };
}

/** Names the members that do not take part, by what is wrong with them. */
function troubles(members, now_us) {
  const groups = new Map();
  for (const server of members) {
    const words = troubleOf(server, now_us);
    if (words) groups.set(words, [...(groups.get(words) ?? []), server.node_id]);
  }
  return [...groups].map(([words, ids]) => `${list(ids)} ${words === "hangs" ? verb(ids, "hangs", "hang") : words}`);
}

function troubleOf(server, now_us) {
  if (server.role === "stopped")
    return { stopped: "stopped", disconnected: "not connected" }[server.down] ?? "not seen";
  if (server.paused) return "hangs";
  if (server.silent) return `silent for ${duration(now_us - server.heard_us, 0)}`;
  return server.isolated ? "cut off" : null;
}
