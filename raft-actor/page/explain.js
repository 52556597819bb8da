// Turns events into sentences, with the section that has the reason: of the paper (§5.2), or of Ongaro's dissertation
// (D §9.6). The events are those of docs/reference/EVENTS.md, from whatever tells them: the lab, a live cluster or a recording.
//
// Events that say the same of several servers have the same `key`, and `say(who)` makes one sentence of them.

import { follow, serverOf, unknownCluster } from "./follow.js";
import { TELLERS, membersKey } from "./sentences.js";
import { DETAIL } from "./weight.js";

/** What the sections that sentences name are about. */
export const SECTIONS = {
  "§2": "Replicated state machines",
  "§5.1": "Raft basics: terms and the three roles",
  "§5.2": "Leader election",
  "§5.3": "Log replication",
  "§5.4.1": "Election restriction: the leader has all committed entries",
  "§5.4.2": "Committing entries from previous terms",
  "§5.5": "Follower and candidate crashes",
  "§5.6": "Timing and availability",
  "§6": "Cluster membership changes",
  "§7": "Log compaction",
  "§8": "Client interaction, and the no-op with which a leader begins its term",
  "D §3.10": "An addition to the paper, from the dissertation: leadership transfer",
  "D §4.2.1": "Dissertation: catching up new servers",
  "D §6.2": "An addition to the paper, from the dissertation: check-quorum",
  "D §9.6": "An addition to the paper, from the dissertation: pre-vote",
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

/** Requests for a vote that are remembered of each server until it answers. */
const ASKED_MAX = 50;

/**
 * `explain(event)` returns null, or `{key, weight, section, who, say, adjacent, routine, upsets, commits}`, the last being
 * the index that a leader commits. It remembers what the events said of each server, because an event tells what happened
 * and not why.
 */
export function createExplainer() {
  let cluster, known;
  forgetAll();

  function forgetAll() {
    cluster = unknownCluster();
    known = {
      /** The highest index that any server has committed, and the one before that. */
      commit: 0,
      commit_before: 0,
      /** The latest members that are known to be committed. */
      members: null,
      /** How many answers each client has had: a new request begins a new sentence. */
      answers: new Map(),
      faults: new Map(),
      servers: new Map(),
    };
  }

  /** What sentences need to know of a server, besides what the picture shows. */
  function notesOf(id) {
    if (!known.servers.has(id))
      known.servers.set(id, { asked: new Map(), unanswered: new Map(), members: null, campaigns: 0, starts: 0 });
    return known.servers.get(id);
  }

  /** Starts from what the servers of the lab's VIEW say of themselves. */
  function learn(view) {
    forgetAll();
    if (view.offers) return;
    for (const server of view.servers) {
      const log_terms = server.log.filter((entry, at) => entry.term !== server.log[at - 1]?.term);
      remember({ ...server, event: "status", at_us: view.now_us, log_terms });
      notesOf(server.node_id).members = membersKey(server);
    }
    known.commit = known.commit_before = Math.max(known.commit, view.committed.at(-1)?.[0] ?? 0);
  }

  function explain(event) {
    if (event.action?.act === "scene") forgetAll();
    const id = event.node ?? event.node_id ?? 0;
    const is_of_server = !["action", "action_refused", "fault", "fault_ended", "verdict"].includes(event.event);
    const server = is_of_server ? serverOf(cluster, id) : null;
    const sentence = TELLERS[event.event]?.(event, server, { ...known, notes: notesOf(id), cluster }) ?? null;
    const commits = event.event === "committed" && server.role === "leader" ? event.index : null;
    remember(event);
    if (!sentence) return null;
    const [weight, section, say, key = null, who = id] = sentence;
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
      commits,
    };
  }

  function remember(event) {
    const notes = notesOf(event.node ?? event.node_id ?? 0);
    const before = cluster.servers[event.node ?? event.node_id];
    NOTES[event.event]?.(event, notes, before, known, notesOf);
    follow(cluster, event);
  }

  return { explain, learn };
}

/** What each kind of event adds to what is known. `before` is its server as it was. */
const NOTES = {
  status(status, notes, before, known) {
    if (before?.down) Object.assign(notes, { starts: notes.starts + 1, is_back: false });
    notes.asked.clear();
    notes.unanswered.clear();
    // A status does not tell whether its members are two majorities.
    notes.members = status.changing_to ? null : membersKey({ ...status, voters_outgoing: [] });
    if (status.role === "leader" || known.members === null)
      known.members = status.changing_to ? "changing" : status.voters.length ? notes.members : known.members;
    known.commit = known.commit_before = Math.max(known.commit, status.commit_index);
  },
  started(_, notes) {
    Object.assign(notes, { wiped: false, starts: notes.starts + 1 });
    notes.asked.clear();
  },
  role_changed({ role, from }, notes) {
    if (role === "candidate" && from !== "candidate") notes.campaigns += 1;
    notes.unanswered.clear();
  },
  message_sent({ to, message }, { unanswered }) {
    if (message.kind === "append_entries") unanswered.set(to, (unanswered.get(to) ?? 0) + 1);
  },
  message_received({ from, term, message }, { asked, unanswered }, before) {
    if (message.kind === "append_entries_reply") unanswered.delete(from);
    if (message.kind !== "pre_vote" && message.kind !== "request_vote") return;
    const { role, voted_for, leader_id, last_log_index, log_terms, snapshot } = before;
    const last_term = last_log_index ? (log_terms.at(-1) ?? snapshot)?.term : 0;
    const own = { term: before.term, role, voted_for, leader_id, last: { term: last_term, index: last_log_index } };
    asked.set(`${from} ${message.kind}_reply ${term}`, { request: message, own });
    if (asked.size > ASKED_MAX) asked.delete(asked.keys().next().value);
  },
  committed({ index }, _, __, known) {
    [known.commit_before, known.commit] = [known.commit, Math.max(known.commit, index)];
  },
  configuration_changed(event, notes, _, known) {
    notes.members = membersKey(event);
    if (event.committed && event.index > known.commit_before) known.members = notes.members;
  },
  client_answer: ({ client }, _, __, { answers }) => answers.set(client, (answers.get(client) ?? 0) + 1),
  action({ action }, _, __, ___, notesOf) {
    if (action.act === "lose_disk") notesOf(action.server).wiped = true;
  },
  fault: (fault, _, __, { faults }) => fault.lasts && faults.set(fault.number, fault),
  fault_ended: ({ number }, _, __, { faults }) => faults.delete(number),
};

/**
 * A node reports its new role after what it has done in that role in the same step, such as appending a leader's first
 * entry. Returns the events with the role first.
 */
export function causesFirst(events) {
  const ordered = [];
  for (const event of events) {
    let place = ordered.length;
    while (event.event === "role_changed" && place && followsFrom(ordered[place - 1], event)) place -= 1;
    ordered.splice(place, 0, event);
  }
  return ordered;
}

function followsFrom(event, change) {
  if (event.node !== change.node || event.at_us !== change.at_us || event.term !== change.term) return false;
  if (event.event === "voted") return event.candidate !== event.node;
  if (!change.leader_id) return false;
  return (
    ["appended", "truncated"].includes(event.event) || (event.event === "message_sent" && "round" in event.message)
  );
}
