// Turns events into sentences, with the section that has the reason: of the paper (§5.2), or of Ongaro's dissertation
// (D §9.6). The events are those of docs/reference/EVENTS.md, from whatever tells them: the lab, a live cluster or a recording.
//
// Events that say the same of several servers have the same `key`, and `say(who)` makes one sentence of them.

import { TELLERS } from "./sentences.js";
import { DETAIL } from "./weight.js";

/** What the sections that sentences name are about. */
export const SECTIONS = {
  "§5.1": "Raft basics: terms and the three roles",
  "§5.2": "Leader election",
  "§5.3": "Log replication",
  "§5.4.1": "Election restriction: the leader has all committed entries",
  "§5.4.2": "Committing entries from previous terms",
  "§5.5": "Follower and candidate crashes",
  "§5.6": "Timing and availability",
  "§6": "Cluster membership changes",
  "§7": "Log compaction",
  "§8": "Client interaction",
  "D §3.10": "Dissertation: leadership transfer",
  "D §4.2.1": "Dissertation: catching up new servers",
  "D §6.2": "Dissertation: leaders that cannot reach a majority step down",
  "D §9.6": "Dissertation: PreVote, against servers that disturb a leader",
};

/** Events of a write that goes as it should: told in full a few times, and then in short. */
const ROUTINE = new Set([
  "client_request",
  "client_answer",
  "appended",
  "durable",
  "committed",
  "applied",
  "snapshot_taken",
]);

/** After these, writes may go another way. */
const UPSETS = new Set(["role_changed", "stopped", "disconnected", "started", "configuration_changed", "action"]);

/** What is remembered of a server. `own`: the first entry of the latest term in its log. */
const UNKNOWN = {
  term: 0,
  role: "follower",
  role_term: 0,
  voted_for: null,
  leader_id: null,
  last: { term: 0, index: 0 },
  commit: 0,
  own: { term: 0, index: 0 },
};

/**
 * Returns `explain(event)`: null, or `{key, weight, section, who, say, adjacent, routine, upsets, commits}`, the last
 * being the index that a leader commits. It remembers what the events said of each server, because an event tells what
 * happened and not why.
 */
export function createExplainer() {
  const known = new Map();
  // How many answers each client has had: a new request begins a new sentence.
  const answers = new Map();
  const of = (id) => {
    if (!known.has(id)) known.set(id, { ...UNKNOWN, asked: new Map() });
    return known.get(id);
  };

  /** Starts from what servers say of themselves: a VIEW, or the answers of `GET /raft/status`. */
  function learn(servers) {
    known.clear();
    for (const server of servers) {
      const log = server.log ?? [];
      const last = log.at(-1) ?? server.snapshot ?? { term: 0, index: 0 };
      Object.assign(of(server.node_id), {
        term: server.term,
        role: server.role,
        role_term: server.term,
        voted_for: server.voted_for ?? null,
        leader_id: server.leader_id ?? null,
        last: { term: last.term, index: last.index },
        commit: server.commit_index ?? 0,
        own: log.find((entry) => entry.term === last.term) ?? last,
      });
    }
  }

  function explain(event) {
    const tell = TELLERS[event.event];
    const server = of(event.node);
    const sentence = tell ? tell(event, server, (client) => answers.get(client) ?? 0) : null;
    const leads = server.role === "leader";
    remember(event, server);
    if (event.event === "client_answer") answers.set(event.client, (answers.get(event.client) ?? 0) + 1);
    if (event.action?.act === "lose_disk") of(event.action.server).wiped = true;
    if (!sentence) return null;
    const [weight, section, say, key = null, who = event.node] = sentence;
    return {
      key: key && `${event.event} ${key}`,
      weight,
      section,
      who,
      say,
      // What people do twice is told twice, unless they do it in one go.
      adjacent: event.event === "action",
      routine: ROUTINE.has(event.event) && !event.error,
      upsets: weight > DETAIL && UPSETS.has(event.event),
      commits: leads && event.event === "committed" ? event.index : null,
    };
  }

  return { explain, learn };
}

function remember(event, server) {
  if (event.term !== undefined && event.term > server.term) {
    server.term = event.term;
    server.voted_for = null;
  }
  if (event.event === "started") server.wiped = false;
  if (event.event === "voted") server.voted_for = event.candidate;
  if (event.event === "role_changed") {
    Object.assign(server, { role: event.role, role_term: event.term, leader_id: event.leader_id });
  }
  if (event.event === "committed") server.commit = event.index;
  if (event.event === "appended") {
    server.last = event.last;
    if (event.first.term > server.own.term) server.own = event.first;
  }
  if (event.event === "truncated") server.last = { term: 0, index: event.from_index - 1 };
  if (event.event === "log_reset") server.last = event.to;
  if (event.event === "message_received" && event.message.last) {
    server.asked.set(event.from, { ...event.message, own: { ...server, asked: null } });
  }
}
