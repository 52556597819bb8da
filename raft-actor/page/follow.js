// Turns what nodes tell into what the picture shows: the status of `GET /raft/status` and the events of
// `GET /raft/events` (docs/reference/EVENTS.md) into the servers of a VIEW. Contents of entries are not told, so entries have an
// index and a term.

import { alertsOfStatus } from "./alerts.js";
import { faultNote } from "./faults.js";

/** The last entries of each log that are drawn. */
const ENTRIES_MAX = 40;
/** A node that says nothing for this long, although it is asked, is silent. */
export const SILENT_US = 3_000_000;
/** A message that arrives this soon after its sender has stopped was sent before. */
export const IN_FLIGHT_US = 150_000;
/** The rate of new entries is measured over this time, from samples that are this far apart. */
const RATE_US = 3_000_000;
const SAMPLE_US = 250_000;
/** Terms of a log, and configurations, that are remembered. */
const REMEMBERED_MAX = 100;

/** Events that are about a node, but do not come from it. */
const ABOUT = new Set(["disconnected", "denied", "silent", "restarted", "checked", "fault", "fault_ended", "verdict"]);

/** The fields of a status that change without an event. Each check of a node tells them again. */
export const HOST_FIELDS = [
  "addresses",
  "labels",
  "versions",
  "joining",
  "waiting_for",
  "conflicts",
  "disk_room",
  "http",
  "builds",
  "snapshot_failure",
];

/** Whether an event comes from its node, and so shows that the node lives. */
export const isOwn = ({ event }) => !ABOUT.has(event);

/** What is known of a cluster before anything was told. It is plain data, so that it can be copied. */
export const unknownCluster = () => ({
  name: "",
  servers: {},
  configurations: {},
  faults: {},
  growth: [],
  last: 0,
  // The highest index that any server has known to be committed. Servers forget that when they restart.
  commit_index: 0,
});

/** Takes in an event, or a status as an event. Events of one node have to come in their order. */
export function follow(cluster, event) {
  if (event.event === "fault" && event.lasts) cluster.faults[event.number] = event;
  if (event.event === "fault_ended") delete cluster.faults[event.number];
  if (/^(fault|verdict|action)/.test(event.event)) return;
  const server = serverOf(cluster, event.node ?? event.node_id);
  if (isOwn(event)) Object.assign(server, { heard_us: event.at_us, asked_us: Infinity, silent: false });
  // A recording whose beginning is cut off has no status.
  if (!server.told && !server.down && event.term !== undefined && event.event !== "status")
    Object.assign(server, { told: true, role: server.role === "stopped" ? "follower" : server.role });
  if (event.term > server.term) Object.assign(server, { term: event.term, voted_for: null });
  const committed = server.commit_index;
  FOLLOWERS[event.event]?.(server, event, cluster);
  if (server.role !== "leader" || server.commit_index >= server.last_log_index) server.waits_us = null;
  else if (server.waits_us === null || server.commit_index !== committed) server.waits_us = event.at_us;
  if (server.commit_index !== committed) noteCommit(cluster, server);
  if (server.role === "leader" && server.last_log_index !== cluster.last) sample(cluster, server, event.at_us);
}

/** The newest leader knows the commit index once it is in its own term. After a restore, that may be lower than before. */
function noteCommit(cluster, server) {
  const isOlder = ({ role, term }) => role === "stopped" || term <= server.term;
  const is_sure = server.role === "leader" && termAt(server, server.commit_index) === server.term;
  const is_newest = is_sure && Object.values(cluster.servers).every(isOlder);
  cluster.commit_index = Math.max(server.commit_index, is_newest ? 0 : cluster.commit_index);
}

/** Notes how long the leader's log is. */
function sample(cluster, { last_log_index }, at_us) {
  const { growth } = cluster;
  cluster.last = last_log_index;
  if (!(at_us - growth.at(-1)?.at_us < SAMPLE_US)) growth.push({ at_us, index: last_log_index });
  if (growth.length > RATE_US / SAMPLE_US + 1) growth.shift();
}

/** How many entries a second the leader has appended lately. */
export function entriesPerSecond({ growth, last }, now_us) {
  const first = growth.find(({ at_us }) => at_us >= now_us - RATE_US);
  return first ? (Math.max(0, last - first.index) * 1e6) / Math.max(1e6, now_us - first.at_us) : 0;
}

/** The servers of a VIEW. Their logs are left empty unless `entries` is true. */
export function serversOf(cluster, now_us, { entries, is_live }) {
  const servers = Object.values(cluster.servers).sort((a, b) => a.node_id - b.node_id);
  return servers.map((server) => {
    const faults = Object.values(cluster.faults).filter((fault) => fault.node === server.node_id);
    // Of a node that does not tell what it does, only its messages show that it lives.
    const is_unheard = !server.told && now_us - server.heard_us > SILENT_US;
    return {
      ...server,
      silent: server.role === "stopped" ? is_live : server.silent || is_unheard,
      paused: server.role !== "stopped" && faults.some(({ kind }) => kind === "pause"),
      isolated: faults.some(({ kind }) => kind === "isolate"),
      trouble: faults.map(faultNote).find(Boolean),
      log: entries ? entriesOf(cluster, server) : [],
    };
  });
}

/** What servers have committed, as pairs of index and term. */
export function committedOf(servers) {
  const most = servers.reduce(
    (best, server) => (server.commit_index > (best?.commit_index ?? 0) ? server : best),
    null,
  );
  return (most?.log ?? []).filter((entry) => entry.index <= most.commit_index).map(({ index, term }) => [index, term]);
}

/** What is known of a server. One that nothing was told of counts as stopped. */
export function serverOf(cluster, id) {
  cluster.servers[id] ??= {
    node_id: id,
    role: "stopped",
    pre_vote: false,
    term: 0,
    // The term in which it took its role.
    role_term: 0,
    voted_for: null,
    leader_id: null,
    timer: null,
    commit_index: 0,
    last_applied: 0,
    durable_index: 0,
    first_log_index: 1,
    last_log_index: 0,
    snapshot: null,
    voters: [],
    voters_outgoing: [],
    learners: [],
    changing_to: null,
    votes: null,
    peers: {},
    // The first entry of each term in the log, and whether the node itself tells what it does.
    log_terms: [],
    told: false,
    // Why it is known not to run, `stopped` or `disconnected`, and since when.
    down: null,
    down_us: 0,
    // Whether it answers, but denies this page access.
    is_denied: false,
    // When it was heard last, when the first message was sent to it after that, and whether it is silent.
    heard_us: 0,
    asked_us: Infinity,
    silent: false,
    // When another node has last received a message from it.
    reached_us: -Infinity,
    // Since when this leader has had uncommitted entries and the same commit index.
    waits_us: null,
    was_member: false,
    // What the latest check has found. `is_checked` is null before the first one, and false if it has failed.
    is_checked: null,
    alerts: [],
    ready: null,
    free_bytes: null,
  };
  return cluster.servers[id];
}

function begin(server, status, cluster) {
  const same = [
    "role",
    "term",
    "voted_for",
    "leader_id",
    "commit_index",
    "last_applied",
    "durable_index",
    "first_log_index",
    "last_log_index",
    "voters",
    "learners",
    "changing_to",
  ];
  for (const field of same) server[field] = status[field] ?? null;
  describe(server, status);
  // A check knows all alerts, and a status only some.
  if (server.is_checked === null) server.alerts = alertsOfStatus(status);
  const { role, log_terms, snapshot_index, changing_to } = status;
  Object.assign(server, {
    told: true,
    down: null,
    is_denied: false,
    role_term: status.term,
    pre_vote: role === "candidate" && status.voted_for !== status.node_id,
    votes: role === "candidate" ? [status.node_id] : null,
    log_terms: (log_terms ?? []).map(({ term, index }) => ({ term, index })),
    voters_outgoing: status.voters_outgoing ?? (changing_to ? server.voters_outgoing : []),
    peers: {},
  });
  const snapshot = snapshot_index ? { index: snapshot_index, term: termAt(server, snapshot_index) } : null;
  server.snapshot = status.snapshot ?? snapshot;
  for (const [id, { match_index, state }] of Object.entries(status.peers ?? {})) {
    server.peers[id] = { match_index, next_index: match_index + 1, state };
  }
  cluster.name = status.cluster;
  for (const id of [...server.voters, ...server.learners]) serverOf(cluster, id).was_member = true;
  for (const [id, { last_contact_ms }] of Object.entries(status.peers ?? {})) {
    const other = serverOf(cluster, Number(id));
    const heard_us = status.at_us - 1000 * (last_contact_ms ?? Infinity);
    if (other.told || heard_us === -Infinity || (other.down && heard_us < other.down_us + IN_FLIGHT_US)) continue;
    other.heard_us = heard_us;
    deduce(cluster, server, other.node_id);
  }
}

/** Reads the JSON of an event. Nodes and recordings of 0.1.6 call a compaction "purged". */
export function parseEvent(json) {
  const event = JSON.parse(json);
  return event?.event === "purged" ? { ...event, event: "compacted" } : event;
}

/** An event may lack some of these fields. */
function describe(server, event) {
  for (const field of HOST_FIELDS) server[field] = event[field] ?? server[field] ?? null;
  // A node that allows mixed builds again leaves this field out.
  if (event.is_complete && !event.builds) server.builds = null;
}

const FOLLOWERS = {
  status: begin,
  checked(server, event) {
    // The answer may have been on its way when the node stopped.
    if (server.role === "stopped" || !server.told) return;
    const { is_complete, alerts, ready, free_bytes } = event;
    describe(Object.assign(server, { is_checked: is_complete, alerts, ready, free_bytes }), event);
  },
  cannot_apply(server) {
    server.alerts = [...server.alerts, ["Cannot apply", server.node_id]];
  },
  role_changed(server, { role, leader_id, term }) {
    Object.assign(server, {
      role,
      role_term: term,
      leader_id,
      // A candidate that has voted for itself in a new term is past its pre-vote.
      pre_vote: role === "candidate" && !(server.voted_for === server.node_id && term > server.role_term),
      votes: role === "candidate" ? [server.node_id] : null,
    });
    server.peers = {};
  },
  voted(server, { candidate }) {
    server.voted_for = candidate;
    if (candidate === server.node_id) Object.assign(server, { pre_vote: false, votes: [candidate] });
  },
  message_sent(server, { to, message, at_us }, cluster) {
    const other = serverOf(cluster, to);
    other.asked_us = Math.min(other.asked_us, at_us);
    if (message.kind !== "append_entries" || message.term !== server.term) return;
    // Without a status, only its messages show that a server leads.
    if (!server.role_term) Object.assign(server, { role: "leader", leader_id: server.node_id });
    if (server.role !== "leader") return;
    const peer = peerOf(server, to);
    if (message.entries) peer.next_index = message.last.index + 1;
  },
  message_received(server, { from, message, at_us }, cluster) {
    const { kind, granted, success, index, term } = message;
    const is_awaited = server.pre_vote
      ? kind === "pre_vote_reply"
      : kind === "request_vote_reply" && term === server.term;
    if (is_awaited && granted && server.votes && !server.votes.includes(from)) server.votes.push(from);
    if (kind === "append_entries_reply" && success && server.role === "leader" && term === server.term) {
      const peer = peerOf(server, from);
      peer.match_index = Math.max(peer.match_index, index);
      peer.next_index = Math.max(peer.next_index, index + 1);
    }
    hear(cluster, server, from, message, at_us);
  },
  appended(server, { first, last }, cluster) {
    cut(server, first.index - 1);
    if (server.log_terms.at(-1)?.term !== first.term) server.log_terms.push({ ...first });
    // A range of several terms: another log shows where each of them begins.
    for (const { term, index } of first.term === last.term ? [] : known(cluster)) {
      if (term > first.term && term <= last.term && index > first.index && index <= last.index)
        server.log_terms.push({ term, index });
    }
    if (server.log_terms.at(-1).term < last.term) server.log_terms.push({ ...last });
    if (server.log_terms.length > REMEMBERED_MAX) server.log_terms.shift();
    server.last_log_index = last.index;
  },
  truncated: (server, { from_index }) => cut(server, from_index - 1),
  durable: (server, { index }) => {
    server.durable_index = index;
  },
  committed: (server, { index }) => {
    server.commit_index = index;
  },
  applied: (server, { index }) => {
    server.last_applied = index;
  },
  configuration_changed(server, { index, voters, voters_outgoing, learners }, cluster) {
    const joint = voters_outgoing.length > 0;
    const isAdded = (id) =>
      [...voters, ...learners].includes(id) && ![...server.voters, ...server.learners].includes(id);
    server.joining = server.joining?.filter(({ node_id }) => !isAdded(node_id));
    Object.assign(server, {
      voters: [...new Set([...voters, ...voters_outgoing])].sort((a, b) => a - b),
      voters_outgoing,
      learners,
    });
    server.changing_to = joint ? { voters, learners } : null;
    cluster.configurations[index] = termAt(server, index);
    const indexes = Object.keys(cluster.configurations);
    if (indexes.length > REMEMBERED_MAX) delete cluster.configurations[indexes[0]];
    for (const id of [...server.voters, ...learners]) serverOf(cluster, id).was_member = true;
  },
  snapshot_taken: (server, { through }) => {
    server.snapshot = through;
  },
  snapshot_installed: (server, { through }) => {
    server.snapshot = through;
  },
  log_reset(server, { to }) {
    Object.assign(server, {
      log_terms: [],
      first_log_index: to.index + 1,
      last_log_index: to.index,
      durable_index: to.index,
      snapshot: to,
    });
  },
  compacted(server, { through_index }) {
    const term = termAt(server, through_index + 1);
    server.first_log_index = through_index + 1;
    server.log_terms = server.log_terms.filter((run) => run.index > through_index);
    if (term && server.log_terms[0]?.term !== term) server.log_terms.unshift({ term, index: through_index + 1 });
  },
  peer_unreachable(server, { peer }, cluster) {
    const other = serverOf(cluster, peer);
    if (!other.told) stop(other);
  },
  stopped(server, { at_us }) {
    Object.assign(stop(server), { down: "stopped", down_us: at_us });
  },
  disconnected(server, { at_us, ended }) {
    const down = ended ? "stopped" : (server.down ?? "disconnected");
    // Unless its process is known to have ended, the others may still hear the node.
    Object.assign(stop(server), { down, down_us: at_us, told: Boolean(ended), is_denied: false });
  },
  denied(server) {
    Object.assign(server, { is_denied: true, down: null });
  },
  silent(server, { at_us, quiet_us }) {
    Object.assign(server, { silent: true, heard_us: at_us - quiet_us });
  },
  // Only the lab tells this. What was not on the disk is gone.
  started(server, { term }) {
    cut(server, server.durable_index);
    if (term < server.term) server.voted_for = null;
    Object.assign(server, { role: "follower", term, role_term: term, leader_id: null, commit_index: 0 });
    Object.assign(server, { told: true, down: null });
  },
};

/** What a leader knows of another server. It begins as Figure 2 of the paper says. */
function peerOf(leader, id) {
  return (leader.peers[id] ??= { match_index: 0, next_index: leader.last_log_index + 1, state: "replicate" });
}

function stop(server) {
  Object.assign(server, { is_checked: null, alerts: [], ready: null, joining: null, waits_us: null });
  return Object.assign(server, { role: "stopped", votes: null, peers: {}, pre_vote: false, silent: false });
}

/** Removes the log behind an entry. */
function cut(server, last_index) {
  server.last_log_index = Math.min(server.last_log_index, last_index);
  server.durable_index = Math.min(server.durable_index, last_index);
  server.log_terms = server.log_terms.filter((run) => run.index <= last_index);
}

/** What a message says of a node that does not tell what it does. */
function hear(cluster, server, from, { kind, term, granted }, at_us) {
  const other = serverOf(cluster, from);
  other.reached_us = at_us;
  if (other.told || (other.down && at_us < other.down_us + IN_FLIGHT_US)) return;
  other.heard_us = at_us;
  // A PreVote and its granted reply name a term that has not begun.
  const own_term = kind === "pre_vote" || (kind === "pre_vote_reply" && granted) ? term - 1 : term;
  if (own_term > other.term) Object.assign(other, { term: own_term, voted_for: null });
  const role = {
    append_entries: "leader",
    install_snapshot: "leader",
    pre_vote: "candidate",
    request_vote: "candidate",
  }[kind];
  other.role = role ?? (server.learners.includes(from) ? "learner" : "follower");
  other.pre_vote = kind === "pre_vote";
  if (server.role === "leader" && kind === "append_entries_reply" && term === server.term)
    deduce(cluster, server, from);
}

/** What a leader knows of the log of a node that does not tell it. */
function deduce(cluster, leader, id) {
  const other = serverOf(cluster, id);
  const peer = leader.peers[id];
  if (other.told || !peer) return;
  const { match_index } = peer;
  const commit_index = Math.min(match_index, leader.commit_index);
  Object.assign(other, {
    role: leader.learners.includes(id) ? "learner" : "follower",
    term: leader.term,
    leader_id: leader.node_id,
    voters: leader.voters,
    learners: leader.learners,
    first_log_index: Math.min(leader.first_log_index, match_index + 1),
    last_log_index: match_index,
    durable_index: match_index,
    commit_index,
    last_applied: commit_index,
    log_terms: leader.log_terms.filter((run) => run.index <= match_index),
  });
}

/** The first entry of each term, as all logs together show it. */
function known(cluster) {
  const starts = new Map();
  for (const { log_terms } of Object.values(cluster.servers)) {
    for (const { term, index } of log_terms) if (!(starts.get(term) <= index)) starts.set(term, index);
  }
  return [...starts].map(([term, index]) => ({ term, index })).sort((a, b) => a.term - b.term);
}

/** The term of an entry in the log of a server, or 0 if it is not known. */
export function termAt(server, index) {
  return server.log_terms.findLast((run) => run.index <= index)?.term ?? 0;
}

function entriesOf(cluster, server) {
  const entries = [];
  const { first_log_index: begin, last_log_index: last, log_terms: terms } = server;
  let run = -1;
  for (let index = Math.max(begin, last - ENTRIES_MAX + 1); index <= last; index++) {
    while (terms[run + 1]?.index <= index) run += 1;
    const term = terms[run]?.term ?? 0;
    // A leader begins its term with an empty entry.
    const empty = terms[run]?.index === index && index > begin;
    const kind = cluster.configurations[index] === term && term ? "configuration" : empty ? "empty" : "command";
    entries.push({ index, term, kind, text: "" });
  }
  return entries;
}
