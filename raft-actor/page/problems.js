// What is wrong with the nodes of a real cluster, or waits for the operator, and what to do about it.

import { ALERTS } from "./alerts.js";
import { membersOf, newestLeader } from "./members.js";
import { count, duration, list, serverName, verb } from "./names.js";

/** A leader whose commit index stands still for this long, although it has later entries, commits nothing. */
const STALL_US = 3_000_000;

/** Whether a server runs and answers, as far as the page knows. */
export const isAnswering = (server) => server.role !== "stopped" && !server.silent && !server.paused && !server.waits;

/**
 * For how long a leader has committed nothing, or 0. It counts up to the leader's latest event and not up to now, because a
 * hidden page hears of the leader only every few seconds.
 */
export function stallOf(leader) {
  const us = leader.waits_us === null ? 0 : leader.heard_us - leader.waits_us;
  return us >= STALL_US ? us : 0;
}

/** A problem that is the alert of this name. */
export function alertProblem(alert, text) {
  const [, advice, state = "warning"] = ALERTS.get(alert) ?? [];
  return { state, text, advice, alert };
}

/** The problems, each as `{state, text, advice, alert}`. The last two are optional. `leader` may be null. */
export function problemsOf(view, leader) {
  const members = view.servers.filter((server) => server.standing === "member");
  const running = members.filter(isAnswering);
  const alerts = alertsIn(view, leader);
  return [
    ...(leader && stallOf(leader) ? [stall(view, leader)] : []),
    ...founding(running),
    ...fullDisks(view, running),
    ...absent(members, view.now_us),
    ...withoutCluster(view),
    ...waiting(view),
    ...builds(running, leader),
    ...alerts,
    ...(leader ? unready(view, running, alerts) : []),
    ...(view.is_live ? unchecked(running) : []),
  ];
}

/** For a cluster of entities: the `problems` that single hosts report, and the ids of the `checked` hosts. */
export function nodeProblemsOf(view) {
  const leader = newestLeader(view);
  const running = view.servers.filter((server) => server.standing === "member" && isAnswering(server));
  const alerts = alertsIn(view, leader);
  const not_ready = unready(view, running, alerts).map((problem) => ({ ...problem, state: "warning" }));
  const checked = view.servers.filter((server) => server.is_checked && isAnswering(server));
  return { problems: [...waiting(view), ...alerts, ...not_ready], checked: checked.map(({ node_id }) => node_id) };
}

/** Calls `make(key, ids, first item)` for the servers of which the same is true. `items` are `[key, id, ..]`. */
function grouped(items, make) {
  const keys = [...new Set(items.map(([key]) => key).filter(Boolean))];
  return keys.map((key) => {
    const same = items.filter(([other]) => other === key);
    return make(key, [...new Set(same.map(([, id]) => id))], same[0]);
  });
}

function stall(view, leader) {
  const index = leader.commit_index + 1;
  const holds = (id) => (id === leader.node_id ? leader.durable_index : leader.peers[id]?.match_index) >= index;
  const late = membersOf(view).voters.filter((id) => !holds(id));
  const why = late.length ? `: entry ${count(index)} waits for ${list(late)}` : "";
  const advice = "Writes time out. Check the disks of these nodes, and the network between them and the leader.";
  return { state: "bad", text: `Nothing commits for ${duration(stallOf(leader), 0)}${why}`, advice };
}

function founding(running) {
  const missing = [...new Set(running.flatMap((server) => (server.leader_id ? [] : (server.waiting_for ?? []))))];
  const advice = "At the first start, all first members have to run at the same time.";
  return missing.length ? [{ state: "warning", text: `the new cluster waits for ${list(missing)}`, advice }] : [];
}

function fullDisks(view, running) {
  const isFull = ({ role, alerts }) => role !== "learner" && alerts.some(([name]) => name === "Disk full");
  const full = running.filter(isFull).length;
  if (!full || 2 * full < membersOf(view).voters.length) return [];
  return [alertProblem("Disks full", "Disks full: writes fail")];
}

/** The members that do not take part, by what is wrong with them. */
function absent(members, now_us) {
  return grouped(
    members.map((server) => [absenceOf(server, now_us), server.node_id]),
    (words, ids) => {
      const text = `${list(ids)} ${words === "hangs" ? verb(ids, "hangs", "hang") : words}`;
      return /^(stopped|not connected)/.test(words) ? alertProblem("Node down", text) : { state: "warning", text };
    },
  );
}

/** Why a member does not take part, or null. */
export function absenceOf(server, now_us) {
  if (server.role === "stopped" && server.is_denied) return "closed to this page";
  if (server.role === "stopped")
    return { stopped: "stopped", disconnected: "not connected" }[server.down] ?? "not seen";
  if (server.paused) return "hangs";
  if (server.silent) return `silent for ${duration(now_us - server.heard_us, 0)}`;
  return server.isolated ? "cut off" : null;
}

/** A spare node that waits does the cluster no harm. One that replaces a member does, because that member has no vote. */
function waiting(view) {
  const members = view.servers.filter((server) => server.standing === "member" && isAnswering(server));
  const nodes = view.servers.filter((server) => server.standing === "waiting");
  if (!knowsMember(view)) return [];
  return nodes.map(({ node_id: id, waits }) => {
    const again = waits?.has_other_disk ? " again, with a new disk" : "";
    const unreached = waits?.address && !waits.is_reached && !again ? "The members cannot connect to it. " : "";
    const peer = quoted(`${id}=${waits?.address || "HOST:PORT"}`);
    return {
      state: again ? "warning" : "good",
      text: `${serverName(id)} waits to be added${again}`,
      advice: `${unreached}Add it through a member: raftctl --node ${urlOfOne(members)} add ${peer}`,
    };
  });
}

/** Empty nodes cannot tell a new cluster from one that they have not met yet, so the advice covers both. */
function withoutCluster(view) {
  const nodes = view.servers.filter((server) => server.standing === "waiting");
  if (!nodes.length || knowsMember(view)) return [];
  const ids = nodes.map(({ node_id }) => node_id);
  const text = `${list(ids)} ${verb(ids, "belongs", "belong")} to no cluster yet`;
  const advice = `If the cluster is new, found it: raftctl --node ${urlOfOne(nodes)} init. If it exists, open the page of a member.`;
  return [{ state: "warning", text, advice }];
}

const knowsMember = (view) => view.servers.some((server) => server.standing === "member");

/** The HTTP address of one of these servers, for a command. */
const urlOfOne = (servers) => quoted(servers.map(({ node_id, http }) => http?.[node_id]).find(Boolean) ?? "URL");

/** A word for a shell, which would take the brackets of an IPv6 address for a pattern. */
const quoted = (word) => (/^[\w=:./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** The build in charge, and a switch that is held. A switch that waits for anything else is an alert. */
function builds(running, leader) {
  const { in_charge, is_held, waits_for } = [leader, ...running].find((server) => server?.builds)?.builds ?? {};
  const advice = waits_for ?? "Restart the nodes that have --hold-switch without it, to let the rollout go on.";
  return [
    ...(in_charge ? [{ state: "good", text: `build ${in_charge} in charge` }] : []),
    ...(is_held ? [{ state: "good", text: "switch held", advice }] : []),
  ];
}

function alertsIn(view, leader) {
  const serverOf = (id) => view.servers.find((server) => server.node_id === id);
  // The line already says that a node is absent, and a deposed leader knows nothing of the others.
  const isNews = (source, [name, id]) =>
    id === source.node_id
      ? name !== "Node removed" || source.standing === "removed" || source.is_checked
      : source === leader && serverOf(id) && isAnswering(serverOf(id)) && !serverOf(id).isolated;
  // The members refuse a node that has a new disk. Its alerts would only repeat that.
  const found = view.servers
    .filter((server) => isAnswering(server) || (server.waits && !server.waits.has_other_disk))
    .flatMap((source) => source.alerts.filter((alert) => isNews(source, alert)).map((alert) => [...alert, source]));
  return grouped(found, (name, ids, [, , source]) => {
    const when = source.is_checked || view.is_live ? "" : " (when last reported)";
    const problem = { ...alertProblem(name, `${list(ids)}: ${name.toLowerCase()}${when}`), ids };
    const conflict = name.endsWith(" cluster") && source.conflicts?.[0]?.detail;
    const waits_for = ["Rollout unfinished", "Standby leads"].includes(name) && source.builds?.waits_for;
    const unprotected = name === "No build in charge" && source.builds?.unprotected;
    const failure = name === "Snapshot fails" && source.snapshot_failure;
    return { ...problem, advice: conflict || waits_for || unprotected || failure || problem.advice };
  });
}

/** Members that fail `GET /health/ready`. If the other voters are no majority, a write would fail too. */
function unready(view, running, alerts) {
  const failing = running.filter((server) => server.ready?.error);
  const { voters } = membersOf(view);
  // A standby that holds up a rollout still votes and stores.
  const takesPart = (server) => !failing.includes(server) || server.ready.error === "standby";
  const serving = running.filter((server) => voters.includes(server.node_id) && takesPart(server));
  const state = 2 * serving.length > voters.length ? "warning" : "bad";
  // An alert that says the same is enough, unless it makes too little of it.
  const isExplained = ({ node_id, ready, isolated }) =>
    isolated ||
    alerts.some(
      ({ alert, ids }) =>
        ids.includes(node_id) &&
        alert.toLowerCase().endsWith(ready.error.replace("_", " ")) &&
        (state === "warning" || alert === "Disk full"),
    );
  return grouped(
    failing.filter((server) => !isExplained(server)).map(({ ready, node_id }) => [ready.error, node_id, ready.detail]),
    (error, ids, [, , advice]) => ({ state, text: `${list(ids)} not ready: ${error.replaceAll("_", " ")}`, advice }),
  );
}

/** Members of which the page does not know whether an alert holds. */
function unchecked(running) {
  const stateOf = ({ told, is_checked }) => (!told || is_checked === false ? "warning" : !is_checked && "unknown");
  return grouped(
    running.map((server) => [stateOf(server), server.node_id]),
    (state, ids) =>
      state === "unknown"
        ? { state, text: `checking ${list(ids)}` }
        : { state, text: `${list(ids)} not checked`, advice: "This page cannot read the status or the metrics." },
  );
}
