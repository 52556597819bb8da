// One line that tells how a real cluster is: its leader, its majority, its lag, and each of its problems.

import { isCut } from "./actions.js";
import { isRepeated } from "./cluster-health.js";
import { set, setText } from "./dom.js";
import { termAt } from "./follow.js";
import { membersOf, newestLeader } from "./members.js";
import { count, serverName } from "./names.js";
import { alertProblem, isAnswering, problemsOf, stallOf } from "./problems.js";

/** A follower is this many entries behind in the usual course of things, or what is written in a second if that is more. */
const USUAL_LAG = 100;
/** A leader whose message has arrived within this time is heard by the others. */
const HEARD_US = 1_000_000;
/** The states, from the best to the worst, with their signs. A cluster is `unknown` until each member has been checked. */
const SIGNS = { good: "✓", unknown: "…", warning: "▲", bad: "✗" };

const rank = ({ state }) => Object.keys(SIGNS).indexOf(state);
const good = (text) => ({ state: "good", text });
const warning = (text) => ({ state: "warning", text });
/** Whether the line says nothing of one group: in the overview, and while no member of the chosen shard can be read. */
const isOfClusterAlone = (view, cluster) => cluster?.is_shown || (!view.servers.length && cluster?.parts.length > 0);

/**
 * Draws into `element`, for views of a recording or a running cluster. `cluster` is that of `live.cluster()`, and `present` that
 * of `live.unseenPresent()`: the line of a running cluster tells the present, also while the picture shows the past.
 */
export function createHealth(element) {
  function update(drawn, cluster, present) {
    const view = present ?? drawn;
    element.hidden = !isOfClusterAlone(view, cluster) && (!drawn.offers || !view.servers.length);
    if (element.hidden) return;
    const { state, parts } = healthOf(view, cluster);
    set(element, "data-health", state);
    set(element, "data-alerts", parts.flatMap((part) => part.alert ?? []).join(", "));
    setText(element, `${present ? "Now: " : ""}${parts.map((part) => part.text).join(" · ")}`);
  }

  return { update };
}

/** The state in a few words, for the title of the tab. */
export function headlineOf(view, cluster) {
  if (!view.servers.length && !isOfClusterAlone(view, cluster)) return `${SIGNS.unknown} No node has answered`;
  const { state, parts } = healthOf(view, cluster);
  return `${SIGNS[state]} ${parts.find((part) => part.state === state).text}`;
}

/** How far the log is committed. A new leader does not know that until it commits an entry of its own term (§8). */
export function commitIndexOf(view, leader) {
  const knows = leader && termAt(leader, leader.commit_index) === leader.term;
  return knows ? leader.commit_index : view.commit_index;
}

/** The last entry on the disk of a follower. Only the leader's numbers are all of one moment, so they count first. */
export const storedBy = (server, leader) => leader?.peers[server.node_id]?.match_index || server.durable_index;

/** How many committed entries a server lacks, or how many of the leader's entries while nothing commits. */
export function lagOf(server, leader, view) {
  if (server === leader) return 0;
  const last = leader && stallOf(leader) ? leader.last_log_index : commitIndexOf(view, leader);
  return Math.max(0, last - storedBy(server, leader));
}

/** `{state, parts}`. The parts are like those of `problemsOf`, and the worst one decides the state. */
export function healthOf(view, cluster = null) {
  // The view of a cluster of entities tells only of the present.
  const parts = isOfClusterAlone(view, cluster) ? cluster.parts : partsOf(view, view.is_past ? null : cluster);
  return { state: parts.reduce((worst, part) => (rank(part) > rank(worst) ? part : worst)).state, parts };
}

function partsOf(view, cluster) {
  const newest = newestLeader(view);
  const leader = newest?.paused ? null : newest;
  const isNews = (problem) => !cluster?.view || cluster.failure || !isRepeated(problem, cluster.parts);
  const summary = summaryOf(view, leader);
  const problems = [...problemsOf(view, leader).filter(isNews), ...(cluster?.parts ?? [])];
  // A leader and its majority must not be the first thing that is read while writes fail.
  const first = summary[0].state === "bad" ? [] : problems.filter(({ state }) => state === "bad");
  return [...first, ...summary, ...problems.filter((problem) => !first.includes(problem))];
}

/** The leader, the majority and the lag. */
function summaryOf(view, leader) {
  const { voters, voters_outgoing, changing_to } = membersOf(view);
  const members = view.servers.filter((server) => server.standing === "member");
  const answering = members.filter(isAnswering);
  const unseen = members.filter((server) => server.role === "stopped" && !server.down);
  const majorities = voters_outgoing.length && changing_to ? [voters_outgoing, changing_to.voters] : [voters];
  const among = (servers, ids) => servers.filter((server) => ids.includes(server.node_id)).length;
  const isMajority = (servers) => majorities.every((ids) => 2 * among(servers, ids) > ids.length);
  const share = (servers) => `${among(servers, voters)} of ${voters.length} voters`;
  // Of servers that this page has never seen, nothing is claimed.
  const verdict = (servers) =>
    isMajority(servers) ? "majority" : isMajority([...servers, ...unseen]) ? "majority not known" : "no majority";
  if (!answering.length) {
    const is_outside = unseen.length === members.length && view.servers.some(isAnswering);
    if (is_outside || members.some((server) => server.is_denied)) return [warning("No member in sight")];
    return [{ state: "bad", text: "No node answers" }];
  }
  // Only the way from this page to the leader may be broken.
  const heard = members.find((one) => one.role === "leader" && one.silent && view.now_us - one.reached_us < HEARD_US);
  if (!leader && heard) return [warning(`The others still hear the leader ${serverName(heard.node_id)}`)];
  if (!leader) {
    const may_have_one = unseen.length && answering.some((server) => server.leader_id);
    const first = may_have_one ? warning("No leader in sight") : alertProblem("No leader", "No leader");
    return [first, good(`${verdict(answering)}: ${share(answering)} answer`)];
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
  const lags = seen.map((server) => [lagOf(server, leader, view), server.node_id]);
  const [lag, last] = lags.reduce((worst, one) => (one[0] > worst[0] ? one : worst), [0]);
  // A member that does not answer is a problem of its own, which says more.
  const state = verdict(following) === "no majority" ? "bad" : following.length < answering.length ? "warning" : "good";
  const behind = lag ? `lag: ${serverName(last)} by ${count(lag)} ${lag === 1 ? "entry" : "entries"}` : "no lag";
  return [
    good(`Leader ${serverName(leader.node_id)}, term ${leader.term}`),
    { state, text: `${verdict(following)}: ${share(following)}` },
    (lag > Math.max(USUAL_LAG, view.entries_per_second) ? warning : good)(behind),
  ];
}
