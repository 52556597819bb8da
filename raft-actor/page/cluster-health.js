// What is wrong with a cluster of entities, and what to do about it. The problems are like those of problems.js.

import { count, duration, list, plural, serverName, verb } from "./names.js";

/** Hosts that the page has not checked after this time cannot be read by it. */
const CHECKED_MS = 8000;

/** By the problem of a shard, the worst first: the words after "3 shards", and the advice. */
const OF_SHARDS = {
  lost: ["lost", "No host has a copy. Restore a backup, or save the other shards with raftctl backup --salvage."],
  stopped: ["stopped", "A handler has panicked, or the members fail to start. Correct that, and restart the hosts."],
  cannot_apply: ["unable to apply", "A build lacks a command, or a state is wrong. raftctl groups says more."],
  no_leader: [
    "without a leader",
    "Calls fail. Start the missing hosts. If most copies are gone for good, use raftctl backup --salvage.",
  ],
  stalled: ["stalled", "The leader applies nothing. Look for a handler or a disk that hangs."],
  disk_full: ["out of disk space", "Writes fail. Free some space on the hosts."],
  restoring: ["being restored", "Calls fail until raftctl restore has succeeded. Run it again if it was interrupted."],
  diverged: ["diverged", "The members have different states. raftctl check says what to do.", "bad"],
  member_missing: ["short of members", "Another failure may stop such a shard. Bring its hosts back, or remove them."],
  too_few_hosts: ["on too few hosts", "There are fewer hosts than replicas. Add one with raftctl add."],
  too_few_zones: ["in too few zones", "The loss of one zone may stop such a shard. Add a host in another zone."],
  old_message: ["with old messages", "Another shard does not take them. raftctl messages lists them."],
  old_move: ["stuck in a move", "Check the new hosts: their network, their free space and their logs."],
  set_aside: ["with messages set aside", "Deliver or drop them with raftctl messages."],
};

/** The same for hosts, after their names. */
const OF_HOSTS = {
  silent: ["silent", "Start the host, or check its network. If it is gone for good, run raftctl remove ID."],
  disk_full: ["out of disk space", "Free some space."],
  disk_hangs: ["with a disk that hangs", "Check the disk. Stop no other host."],
  member_failed: ["with a failed member", "The host's log says why. The host tries to start the member again."],
  rebuilding: ["rebuilding", "The host lacks some of its shards. Stop no other host. After a lost disk, run raftctl add."],
};

/** The alerts of single nodes that would only repeat one of these problems of the view. */
const REPEATS = {
  "Groups unavailable": ["lost", "stopped", "no_leader", "member_failed", "directory", "silent"],
  "Member missing": ["silent", "member_missing"],
  "Disk full": ["disk_full"],
  "Cannot apply": ["cannot_apply"],
  "State diverged": ["diverged"],
  "Messages set aside": ["set_aside"],
  "Old move": ["old_move"],
  "Link cut": ["detour"],
};
/** The alerts that each host derives from its own view. A host that is cut off would report all shards as unavailable. */
const OF_VIEW = [
  "Shards unavailable",
  "Host missing",
  "Old message",
  "Restore unfinished",
  "Shards under-replicated",
  "Too few zones",
];

/** Whether the alert of a node adds nothing to the `problems` of a fresh view. */
export const isRepeated = ({ alert }, problems) =>
  OF_VIEW.includes(alert) || problems.some(({ kind }) => REPEATS[alert]?.includes(kind));

/** The words for a problem of a host. A newer build may have more problems. */
export const hostWords = (kind) => wordsOf(OF_HOSTS, kind)[0];
export const shardWords = (kind) => wordsOf(OF_SHARDS, kind)[0];
export const hostProblem = (host) => host.problem ?? (host.answers ? null : "silent");

const wordsOf = (table, kind) => table[kind] ?? [kind.replaceAll("_", " "), "raftctl groups says more."];

/** The problems of a shard. Of an unavailable one only the worst, because the others mostly follow from it. */
export function shardProblems({ available, problem, problems, missing, set_aside_messages }) {
  if (!available) return [problem ?? "not_serving"];
  const more = [missing.length > 0 && "member_missing", set_aside_messages > 0 && "set_aside"];
  return [...new Set([...problems, ...more])].filter(Boolean);
}

/** The problems that the view shows, from the `state` of cluster.js. Each has a `kind`, and may have `shards` and a `detail`. */
export function clusterProblemsOf({ view, failure, age_ms }) {
  const age = duration(Math.max(1e6, age_ms * 1000), 0);
  const text = view ? `Stale: no view of the cluster for ${age}` : "No view of the cluster";
  const advice = `${failure} Check the host and your network, or open the page of another host.`;
  const stale = failure ? [{ kind: "stale", state: "bad", text, advice }] : [];
  if (!view) return failure ? stale : [{ state: "unknown", text: "Asking the hosts" }];
  const found = [...ofDirectory(view), ...ofHosts(view), ...ofShards(view), ...detours(view)];
  return [...stale, ...found.filter(isBad), ...found.filter((problem) => !isBad(problem))];
}

/** All parts of the health line. `of_nodes` is the result of `nodeProblemsOf`. */
export function clusterPartsOf(state, of_nodes) {
  const { view, failure, watched_ms } = state;
  const problems = clusterProblemsOf(state);
  if (!view || failure) return problems;
  const all = [...problems, ...of_nodes.problems.filter((problem) => !isRepeated(problem, problems))];
  const unchecked = view.hosts.filter(({ id, answers }) => answers && !of_nodes.checked.includes(id)).map(({ id }) => id);
  const advice = watched_ms > CHECKED_MS && "This page cannot read these hosts. Check --http-peer and --allow-origin.";
  const unknown = { kind: "unchecked", state: "unknown", text: `alerts of ${list(unchecked)} not checked`, advice };
  return [
    ...all.filter(isBad),
    ...summaryOf(view).map((text) => ({ state: "good", text })),
    ...all.filter((problem) => !isBad(problem)),
    ...(unchecked.length ? [unknown] : []),
  ];
}

const isBad = ({ state }) => state === "bad";

function summaryOf({ shards, hosts }) {
  if (!shards.length) return [];
  const sum = (value) => shards.reduce((total, shard) => total + Number(value(shard)), 0);
  const [moving, waiting] = [sum((shard) => shard.moving_to !== null), sum((shard) => shard.waiting_messages)];
  return [
    `${sum((shard) => shard.available)} of ${plural(shards.length, "shard")} available`,
    `${hosts.filter((host) => host.answers).length} of ${plural(hosts.length, "host")} up`,
    `${count(Math.round(sum((shard) => shard.calls_per_second)))} calls/s`,
    moving > 0 && `${moving} moving`,
    waiting > 0 && `${plural(waiting, "message")} waiting`,
  ].filter(Boolean);
}

function ofDirectory({ shards, directory, node_id }) {
  if (!shards.length) {
    const advice = `If the cluster exists, as after a lost disk, run raftctl add ${node_id}=HOST:PORT at a member. Only a new cluster needs raftctl init.`;
    return [{ kind: "no_shards", state: "warning", text: `${serverName(node_id)} knows no shards yet`, advice }];
  }
  if (directory.leader_id !== null) return [];
  const advice = `No shard moves, and no host can be added or removed. Start a majority of ${list(directory.voters)}.`;
  return [{ kind: "directory", state: "warning", text: "the directory has no leader", advice }];
}

function ofHosts({ hosts, node_id }) {
  const is_alone = hosts.length > 2 && hosts.every((host) => host.id === node_id || !host.answers);
  const doubt = is_alone && `${serverName(node_id)} may be the host that is cut off. Compare the page of another host.`;
  return [...new Set(hosts.map(hostProblem))].filter(Boolean).map((kind) => {
    const same = hosts.filter((host) => hostProblem(host) === kind);
    const [words, advice] = wordsOf(OF_HOSTS, kind);
    const told = same.find((host) => host.detail);
    const detail = (kind === "silent" && doubt) || (told && `${serverName(told.id)}: ${told.detail}`);
    const zones = kind === "silent" ? [...new Set(same.map(({ zone }) => zone))] : [];
    const whole = zones.filter((zone) => zone !== null && hosts.every((host) => host.zone !== zone || !host.answers));
    const where = whole.length ? ` (all of zone ${whole.join(", ")})` : "";
    return { kind, state: "warning", text: `${list(same.map(({ id }) => id))} ${words}${where}`, advice, detail };
  });
}

function ofShards({ shards }) {
  const kinds = new Set([...Object.keys(OF_SHARDS), ...shards.flatMap(shardProblems)]);
  return [...kinds].flatMap((kind) => {
    const same = shards.filter((shard) => shardProblems(shard).includes(kind));
    if (!same.length) return [];
    const [words, advice, state = "warning"] = wordsOf(OF_SHARDS, kind);
    const is_down = same.some((shard) => !shard.available);
    const told = same.find((shard) => shard.problem === kind && shard.detail);
    const text = `${plural(same.length, "shard")} ${is_down ? "unavailable: " : ""}${words}`;
    const detail = told && `Shard ${told.shard}: ${told.detail}`;
    return { kind, state: is_down ? "bad" : state, text, advice, detail, shards: same };
  });
}

function detours({ hosts, node_id }) {
  const cut = hosts.filter((host) => host.reached_through !== null);
  if (!cut.length) return [];
  const text = `${verb(cut, "link", "links")} from ${serverName(node_id)} to ${list(cut.map(({ id }) => id))} cut`;
  const through = list(new Set(cut.map((host) => host.reached_through)));
  const advice = `Calls and messages take a detour through ${through}. Check the network between these hosts.`;
  return [{ kind: "detour", state: "warning", text, advice }];
}
