// Turns what nodes tell into what the picture shows: the status of `GET /raft/status` and the events of
// `GET /raft/events` (docs/reference/EVENTS.md) into the servers of a VIEW. Contents of entries are not told, so entries have an
// index and a term.

/** The last entries of each log that are drawn. */
const ENTRIES_MAX = 100;

/** What is known of a cluster before anything was told. It is plain data, so that it can be copied. */
export const unknownCluster = () => ({ name: "", servers: {}, configurations: {} });

/** Takes in an event, or a status as an event. Events of one node have to come in their order. */
export function follow(cluster, event) {
  if (event.event === "status") {
    begin(cluster, event);
    return;
  }
  const server = serverOf(cluster, event.node);
  if (event.event === "disconnected") {
    server.told = false;
    stop(server);
    return;
  }
  if (event.term > server.term) Object.assign(server, { term: event.term, voted_for: null });
  FOLLOWERS[event.event]?.(server, event, cluster);
}

/** The servers of a VIEW. */
export function serversOf(cluster) {
  const servers = Object.values(cluster.servers).sort((a, b) => a.node_id - b.node_id);
  return servers.map((server) => {
    const { terms, told, ...shown } = server;
    return { ...shown, log: entriesOf(cluster, server) };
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

function serverOf(cluster, id) {
  cluster.servers[id] ??= {
    node_id: id,
    role: "stopped",
    pre_vote: false,
    paused: false,
    term: 0,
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
    terms: [],
    told: false,
  };
  return cluster.servers[id];
}

function begin(cluster, status) {
  const server = serverOf(cluster, status.node_id);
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
  const { role, log_terms = [], snapshot_index, changing_to } = status;
  Object.assign(server, {
    told: true,
    pre_vote: role === "candidate" && status.voted_for !== status.node_id,
    votes: role === "candidate" ? [status.node_id] : null,
    terms: log_terms.map(({ term, index }) => ({ term, index })),
    voters_outgoing: changing_to ? server.voters_outgoing : [],
    peers: {},
  });
  server.snapshot = snapshot_index ? { index: snapshot_index, term: termAt(server, snapshot_index) } : null;
  for (const [id, { match_index, state }] of Object.entries(status.peers ?? {})) {
    server.peers[id] = { match_index, next_index: match_index + 1, state };
  }
  cluster.name = status.cluster;
  for (const id of [...server.voters, ...server.learners]) serverOf(cluster, id);
  if (role === "leader") for (const id of Object.keys(server.peers)) deduce(cluster, server, Number(id));
}

const FOLLOWERS = {
  role_changed(server, { role, leader_id }) {
    Object.assign(server, {
      role,
      leader_id,
      pre_vote: role === "candidate",
      votes: role === "candidate" ? [server.node_id] : null,
    });
    server.peers = {};
  },
  voted(server, { candidate }) {
    server.voted_for = candidate;
    if (candidate === server.node_id) Object.assign(server, { pre_vote: false, votes: [candidate] });
  },
  message_sent(server, { to, message }, cluster) {
    serverOf(cluster, to);
    if (message.kind !== "append_entries" || server.role !== "leader") return;
    const peer = peerOf(server, to);
    if (message.entries) peer.next_index = message.last.index + 1;
  },
  message_received(server, { from, message }, cluster) {
    const { kind, granted, success, index } = message;
    if (kind.endsWith("vote_reply") && granted && server.votes && !server.votes.includes(from)) server.votes.push(from);
    if (kind === "append_entries_reply" && success && server.role === "leader") {
      const peer = peerOf(server, from);
      peer.match_index = Math.max(peer.match_index, index);
      peer.next_index = Math.max(peer.next_index, index + 1);
    }
    hear(cluster, server, from, message);
  },
  appended(server, { first, last }, cluster) {
    cut(server, first.index - 1);
    if (server.terms.at(-1)?.term !== first.term) server.terms.push({ ...first });
    // A range of several terms: another log shows where each of them begins.
    for (const { term, index } of first.term === last.term ? [] : known(cluster)) {
      if (term > first.term && term <= last.term && index > first.index && index <= last.index)
        server.terms.push({ term, index });
    }
    if (server.terms.at(-1).term < last.term) server.terms.push({ ...last });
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
    Object.assign(server, {
      voters: [...new Set([...voters, ...voters_outgoing])].sort((a, b) => a - b),
      voters_outgoing,
      learners,
    });
    server.changing_to = joint ? { voters, learners } : null;
    cluster.configurations[index] = termAt(server, index);
    for (const id of [...server.voters, ...learners]) serverOf(cluster, id);
  },
  snapshot_taken: (server, { through }) => {
    server.snapshot = through;
  },
  snapshot_installed: (server, { through }) => {
    server.snapshot = through;
  },
  log_reset(server, { to }) {
    Object.assign(server, {
      terms: [],
      first_log_index: to.index + 1,
      last_log_index: to.index,
      durable_index: to.index,
      snapshot: to,
    });
  },
  purged(server, { through_index }) {
    const term = termAt(server, through_index + 1);
    server.first_log_index = through_index + 1;
    server.terms = server.terms.filter((run) => run.index > through_index);
    if (term && server.terms[0]?.term !== term) server.terms.unshift({ term, index: through_index + 1 });
  },
  peer_unreachable(server, { peer }, cluster) {
    const other = serverOf(cluster, peer);
    if (!other.told) stop(other);
  },
  stopped: (server) => stop(server),
};

/** What a leader knows of another server. It begins as Figure 2 of the paper says. */
function peerOf(leader, id) {
  return (leader.peers[id] ??= { match_index: 0, next_index: leader.last_log_index + 1, state: "replicate" });
}

function stop(server) {
  Object.assign(server, { role: "stopped", votes: null, peers: {}, pre_vote: false, paused: false });
}

/** Removes the log behind an entry. */
function cut(server, last_index) {
  server.last_log_index = Math.min(server.last_log_index, last_index);
  server.durable_index = Math.min(server.durable_index, last_index);
  server.terms = server.terms.filter((run) => run.index <= last_index);
}

/** What a message says of a node that does not tell what it does. */
function hear(cluster, server, from, { kind, term }) {
  const other = serverOf(cluster, from);
  if (other.told) return;
  if (term > other.term) other.voted_for = null;
  other.term = Math.max(other.term, term);
  const role = {
    append_entries: "leader",
    install_snapshot: "leader",
    pre_vote: "candidate",
    request_vote: "candidate",
  }[kind];
  other.role = role ?? (server.learners.includes(from) ? "learner" : "follower");
  other.pre_vote = kind === "pre_vote";
  if (server.role === "leader") deduce(cluster, server, from);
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
    terms: leader.terms.filter((run) => run.index <= match_index),
  });
}

/** The first entry of each term, as all logs together show it. */
function known(cluster) {
  const starts = new Map();
  for (const { terms } of Object.values(cluster.servers)) {
    for (const { term, index } of terms) if (!(starts.get(term) <= index)) starts.set(term, index);
  }
  return [...starts].map(([term, index]) => ({ term, index })).sort((a, b) => a.term - b.term);
}

function termAt(server, index) {
  return server.terms.findLast((run) => run.index <= index)?.term ?? 0;
}

function entriesOf(cluster, server) {
  const entries = [];
  const { first_log_index: begin, last_log_index: last, terms } = server;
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
