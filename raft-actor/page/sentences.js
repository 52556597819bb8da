// A sentence for each kind of event. Each is made of values that are read at the moment of its event, so that it stays
// true when the servers go on.

import { endText, faultText, verdictText } from "./faults.js";
import { IN_FLIGHT_US, termAt } from "./follow.js";
import { INTERVENTIONS } from "./interventions.js";
import { answerText, commandText, duration, list, messageType, serverName as S, verb } from "./names.js";
import { DETAIL, MAIN, NORMAL } from "./weight.js";

const entries = (first, last) => (first === last ? `entry ${last}` : `entries ${first} to ${last}`);
const capital = (text) => text[0].toUpperCase() + text.slice(1);
/** A sentence that is complete. */
const said = (weight, section, text, key) => [weight, section, () => text, key];
/** A sentence that begins with all servers of which it is true. */
const ofAll = (weight, section, [one, many], rest, key) => [
  weight,
  section,
  (who) => `${list(who)} ${verb(who, one, many)} ${rest}.`,
  key,
];

/** Equal for configurations with the same members. */
export const membersKey = ({ voters, voters_outgoing, learners }) =>
  `${[...new Set([...voters, ...voters_outgoing])].sort()} | ${voters_outgoing} | ${learners}`;

/**
 * One for each kind of event: `[weight, section, who => sentence, key, who]`, or null where another event says it. `who` is
 * the node of the event if nothing else is given. Each gets the event, its server as it was before, and what explain.js
 * knows besides.
 */
export const TELLERS = {
  role_changed({ node, role, from, term, leader_id }, before, { notes }) {
    if (role === "leader") return said(MAIN, "§5.2", `${S(node)} has the votes of a majority and leads term ${term}.`);
    if (from === "leader") {
      if (term > before.role_term) return said(MAIN, "§5.1", `${S(node)} learns of term ${term} and no longer leads.`);
      const answering = before.voters.filter((id) => (notes.unanswered.get(id) ?? 0) < 2);
      return before.voters.includes(node) && 2 * answering.length <= before.voters.length
        ? said(MAIN, "D §6.2", `${S(node)} gets no answers from a majority and steps down.`)
        : said(MAIN, null, `${S(node)} steps down.`);
    }
    if (!leader_id || (leader_id === before.leader_id && term === before.role_term)) return null;
    const rest = `${S(leader_id)}, the leader of term ${term}`;
    return ofAll(NORMAL, "§5.2", ["follows", "follow"], rest, `${leader_id} ${term} ${notes.starts}`);
  },

  voted({ node, candidate, term }, before) {
    // A node reports its vote again whenever it writes its term and vote to disk.
    if (before.term === term && before.voted_for === candidate) return null;
    if (node === candidate)
      return said(NORMAL, "§5.2", `${S(node)} starts an election for term ${term} and votes for itself.`);
    return ofAll(NORMAL, "§5.2", ["votes", "vote"], `for ${S(candidate)} in term ${term}`, `${candidate} ${term}`);
  },

  message_sent(event, _, known) {
    return SENT[event.message.kind]?.(event, known) ?? null;
  },

  message_received({ from, node, message, ignored, at_us }, _, { cluster, servers }) {
    const sender = cluster.servers[from];
    // The page may hear of a restart from the others before it has connected to the node again.
    if (sender?.down && !sender.told && at_us > sender.down_us + IN_FLIGHT_US && !servers.get(from).is_back) {
      servers.get(from).is_back = true;
      return said(MAIN, "§5.5", `${S(from)} runs: ${S(node)} gets a message from it.`);
    }
    const what = message.kind === "append_entries" && message.entries === 0 ? "a heartbeat" : article(message);
    const key = message.kind.startsWith("append") ? `${what} ${from} ${message.term} ${ignored}` : null;
    return ofAll(DETAIL, null, ["gets", "get"], `${what} from ${S(from)}${ignored ? ", to no effect" : ""}`, key);
  },

  message_lost: ({ from, to }) => said(DETAIL, "§5.5", `A message from ${S(from)} to ${S(to)} is lost.`),

  appended({ node, first, last }, { role, log_terms }) {
    const what = entries(first.index, last.index);
    const is_no_op = first.index === last.index && log_terms.at(-1)?.term !== first.term;
    return role === "leader"
      ? said(NORMAL, is_no_op ? "§8" : "§5.3", `${S(node)} appends ${what} to its log.`)
      : ofAll(DETAIL, "§5.3", ["appends", "append"], what, `${what} ${last.term}`);
  },

  truncated: ({ from_index, term }) =>
    ofAll(
      MAIN,
      "§5.3",
      ["removes", "remove"],
      `the entries from ${from_index} on: they conflict with the leader's log`,
      `${from_index} ${term}`,
    ),

  durable: ({ index }, server) => [
    NORMAL,
    "§5.3",
    (who) => `Entry ${index} is on ${verb(who, "the disk", "the disks")} of ${list(who)}.`,
    // Servers can have different entries at the same index: their terms tell them apart.
    `${index} ${termAt(server, index) || `of ${server.node_id}`}`,
  ],

  committed({ node, index, term }, server, { commit }) {
    if (server.role !== "leader")
      return ofAll(NORMAL, "§5.3", ["learns", "learn"], `that entry ${index} is committed`, `${index}`);
    const first = Math.min(Math.max(commit, server.commit_index) + 1, index);
    // Older entries are never committed by counting, only together with one of the leader's own term.
    const own = server.log_terms.find((run) => run.term === term)?.index ?? first;
    const older = commit > 0 && first < own && own <= index;
    const start = Math.min(Math.max(first, own), index);
    const [is, them] = start === index ? ["is", "it"] : ["are", "them"];
    const what = `${capital(entries(start, index))} ${is} on a majority of the disks: ${S(node)} commits ${them}`;
    const rest = older ? `, and with ${them} the older ${entries(first, own - 1)}` : "";
    return said(MAIN, older ? "§5.4.2" : "§5.3", `${what}${rest}.`);
  },

  applied: ({ index }) =>
    ofAll(DETAIL, "§5.3", ["has", "have"], `applied everything through entry ${index}`, `${index}`),

  // A node also reports its configuration when it learns after a restart that it is committed, when it catches up, and when
  // only addresses change. None of that is a change of the members.
  configuration_changed(event, _, known) {
    const { index, committed, voters, voters_outgoing, learners } = event;
    const members = membersKey(event);
    const key = `${index} ${committed} ${members}`;
    const only = learners.length ? `, ${list(learners)} only ${verb(learners, "learns", "learn")}` : "";
    const text = voters_outgoing.length
      ? `a majority of ${list(voters_outgoing)}, and one of ${list(voters)}`
      : `${list(voters)} ${verb(voters, "votes", "vote")}${only}`;
    if (committed) {
      if (index <= known.commit_before || known.members === null || members === known.members) return null;
      return voters_outgoing.length
        ? said(NORMAL, "§6", `The joint configuration is committed: ${text}.`, key)
        : said(MAIN, "§6", `The new members are committed: ${text}.`, key);
    }
    if (index <= known.commit || members === known.notes.members) return null;
    return voters_outgoing.length
      ? ofAll(MAIN, "§6", ["now needs", "now need"], text, key)
      : ofAll(NORMAL, "§6", ["now uses", "now use"], `these members: ${text}`, key);
  },

  snapshot_started: ({ node }) => said(DETAIL, "§7", `${S(node)} takes a snapshot of its state.`),
  snapshot_failed: ({ node }) => said(MAIN, "§7", `${S(node)} could not take its snapshot.`),
  snapshot_taken: ({ through: { index } }) =>
    ofAll(MAIN, "§7", ["has", "have"], `a snapshot of everything through entry ${index}`, `${index}`),
  snapshot_sent: ({ node, to, through: { index } }) =>
    said(MAIN, "§7", `${S(node)} sends ${S(to)} its snapshot through entry ${index}, in place of entries.`),
  snapshot_installed: ({ node, through }) =>
    said(MAIN, "§7", `${S(node)} goes on from the snapshot through entry ${through.index}.`),
  log_reset: ({ node, to }) => said(DETAIL, "§7", `The log of ${S(node)} now begins after entry ${to.index}.`),
  compacted: ({ through_index: index }) =>
    ofAll(DETAIL, "§7", ["removes", "remove"], `the log through entry ${index}: the snapshot has it`, `${index}`),

  entries_lost: ({ node, peer, acknowledged_index, holds_index }) =>
    said(MAIN, "§5.3", `${S(node)} notices that ${S(peer)} has lost ${entries(holds_index + 1, acknowledged_index)}.`),
  cannot_apply: ({ node, index }) =>
    said(MAIN, "§5.3", `${S(node)} does not understand entry ${index} and stops applying.`),
  peer_unreachable: ({ node, peer }) => said(DETAIL, "§5.5", `${S(node)} cannot reach ${S(peer)}.`),
  stopped({ node, reason }, _, { notes }) {
    if (notes.wiped) return null;
    const why = reason === "crash" ? ". What was not on its disk is gone" : reason ? `: ${reason}` : "";
    return said(MAIN, "§5.5", `${S(node)} stops${why}.`);
  },
  lost: ({ node, count }) => said(NORMAL, null, `${count} events of ${S(node)} are missing here.`),

  // What only recordings and running clusters tell. A status says how things stand, not when they came about.
  status({ node_id: node, role, term, commit_index }, before) {
    const leads = role === "leader" ? ` It leads term ${term}.` : "";
    if (before.down === "stopped")
      return said(MAIN, "§5.5", `${S(node)} has started from what is on its disk.${leads}`);
    if (before.is_denied) return said(MAIN, null, `${S(node)} admits this page.${leads}`);
    if (before.down) return said(MAIN, "§5.5", `${S(node)} answers again.${leads}`);
    if (!before.told) return leads ? said(NORMAL, null, `${S(node)} already leads term ${term}.`) : null;
    if (leads && (before.role !== "leader" || before.term !== term))
      return said(MAIN, "§5.2", `${S(node)} leads term ${term} by now. It has left out the events of its election.`);
    if (!leads && before.role === "leader") return said(MAIN, null, `${S(node)} no longer leads.`);
    if (!leads || commit_index <= before.commit_index) return null;
    return said(DETAIL, null, `${S(node)} has committed everything through entry ${commit_index}.`);
  },
  disconnected({ node, ended }, { down }) {
    if (down) return null;
    return said(MAIN, "§5.5", ended ? `The process of ${S(node)} ends.` : `The connection to ${S(node)} has ended.`);
  },
  restarted: ({ node }) => said(MAIN, "§5.5", `${S(node)} has started from what is on its disk.`),
  silent: ({ node, quiet_us }) => said(MAIN, "§5.5", `No word from ${S(node)} for ${duration(quiet_us, 0)}.`),
  denied: ({ node }, { is_denied }) => (is_denied ? null : said(MAIN, null, `${S(node)} denies this page access.`)),
  answers: ({ node }, { silent }) => (silent ? said(MAIN, "§5.5", `${S(node)} is heard again.`) : null),
  fault: (fault) => (faultText(fault) ? said(MAIN, null, `Fault: ${faultText(fault)}.`) : null),
  fault_ended({ number }, _, { faults }) {
    // The end of these two is when they strike.
    const fault = faults.get(number);
    if (!fault || ["power_loss", "restart_storm"].includes(fault.kind)) return null;
    return said(NORMAL, null, endText(fault));
  },
  verdict: (verdict) => said(MAIN, null, verdictText(verdict)),

  // What only the lab tells.
  started({ node, at_us }, _, { notes }) {
    if (notes.wiped) {
      const why = "Its vote does not count until it is removed and added again.";
      return said(MAIN, "§5.5", `${S(node)} starts with an empty disk. ${why}`);
    }
    const verbs = ["starts from what is on its disk", "start from what is on their disks"];
    return [MAIN, "§5.5", (who) => `${list(who)} ${verb(who, ...verbs)}.`, `at ${at_us}`];
  },
  client_request({ client, command }, _, { answers }) {
    const what = command.set ? `to set ${commandText(command)}` : `for the value of ${command.get}`;
    const key = `${client} ${answers.get(client) ?? 0}`;
    return [NORMAL, "§8", (who) => `Client ${client} asks ${list(who)} ${what}.`, key];
  },
  client_answer({ node, client, command, answer, error }) {
    if (error) return said(MAIN, "§8", `Client ${client} gives up on ${commandText(command)}: ${reason(error)}.`);
    const what = command.set ? `that ${commandText(command)} is done` : `what ${command.get} is: ${answerText(answer)}`;
    return said(MAIN, "§8", `${S(node)} tells client ${client} ${what}.`);
  },
  membership_refused: ({ node, reason }) => said(MAIN, "§6", `${S(node)} does not change the members: ${reason}.`),
  transfer_ended: ({ node, outcome, reason }) =>
    outcome === "done"
      ? null
      : said(MAIN, "D §3.10", `${S(node)} does not hand over its leadership: ${reason ?? outcome.replace("_", " ")}.`),
  action: ({ action, at_us }) => INTERVENTIONS[action.act]?.(action, at_us) ?? null,
  violation: ({ reason }) => said(MAIN, null, `This must never happen: ${reason}`),
};

/** The same for each kind of message that is sent. */
const SENT = {
  pre_vote: ({ node, message }, { notes }) =>
    said(NORMAL, "D §9.6", `${S(node)} asks who would vote for it.`, `asks ${node} ${message.term} ${notes.campaigns}`),
  pre_vote_reply(event, known) {
    const { to, message } = event;
    if (!message.granted) return refusal(event, known, ["would not vote", "would not vote"], "for");
    const key = `would ${to} ${message.term} ${known.servers.get(to)?.campaigns}`;
    return ofAll(NORMAL, "D §9.6", ["would vote", "would vote"], `for ${S(to)}`, key);
  },
  request_vote_reply: (event, known) =>
    event.message.granted ? null : refusal(event, known, ["refuses its vote", "refuse their votes"], "to"),
  append_entries({ node, message: { entries, term } }) {
    const text = `${S(node)} sends heartbeats, so that no follower starts an election.`;
    return entries ? null : said(NORMAL, "§5.2", text, `heartbeat ${node} ${term}`);
  },
  append_entries_reply({ to, message: { success, index, term } }) {
    if (success) return null;
    const rejects = (who) => `${list(who)} ${verb(who, "rejects", "reject")} AppendEntries from ${S(to)}`;
    if (!index) return [NORMAL, "§5.1", (who) => `${rejects(who)}: term ${term} has begun.`, `stale ${to} ${term}`];
    const logs = (who) => verb(who, "its log does", "their logs do");
    const say = (who) => `${rejects(who)}: ${logs(who)} not match at entry ${index}.`;
    return [NORMAL, "§5.3", say, `differs ${to} ${term} ${index}`];
  },
  timeout_now: ({ node, to, message }) =>
    said(MAIN, "D §3.10", `${S(node)} asks ${S(to)} to take over at once.`, `take over ${to} ${message.term}`),
};

/** An error of the lab, which is a sentence, as the end of another one. */
const reason = (error) => error.replace(/^[A-Z](?=[a-z ])/, (letter) => letter.toLowerCase()).replace(/\.$/, "");

const article = ({ kind }) => `${/^[aeiou]/i.test(kind) ? "an" : "a"} ${messageType(kind).name}`;

/** The sentence for a refused vote. There is none without a request: a node also denies to tell that its disk is full. */
function refusal({ to, message, reason: given }, { notes, servers }, verbs, preposition) {
  const asked = notes.asked.get(`${to} ${message.kind} ${message.term}`);
  if (!asked) return null;
  const reasons = reasonsToRefuse(to, asked, given);
  const [, section, one, many] = reasons.find(([name]) => name === given) ?? reasons[0] ?? [null, "§5.2"];
  const say = (who) =>
    `${list(who)} ${verb(who, ...verbs)} ${preposition} ${S(to)}${one ? `: ${verb(who, one, many)}` : ""}.`;
  const key = `no ${to} ${message.kind} ${asked.request.term} ${servers.get(to)?.campaigns} ${one}`;
  return [NORMAL, section, say, key];
}

/**
 * The reasons that held when the request arrived, each as `[name, section, words for one, words for several]`. The lab names
 * the one that has decided; real nodes name none.
 */
function reasonsToRefuse(candidate, { request, own }, given) {
  const is_pre_vote = request.kind === "pre_vote";
  const { term, index } = request.last;
  const has_voted = !is_pre_vote && request.term === own.term && own.voted_for && own.voted_for !== candidate;
  const [seen, voted] = [`seen term ${own.term}`, `voted for ${S(own.voted_for)} in term ${own.term}`];
  const leader = S(own.leader_id);
  return [
    request.term < own.term + Number(is_pre_vote) && ["term_passed", "§5.1", `it has ${seen}`, `they have ${seen}`],
    has_voted && ["voted_for_another", "§5.2", `it has ${voted}`, `they have ${voted}`],
    (given === "log_outdated" || own.last.term > term || (own.last.term === term && own.last.index > index)) && [
      "log_outdated",
      "§5.4.1",
      "its log is more up-to-date",
      "their logs are more up-to-date",
    ],
    is_pre_vote && own.role === "leader" && ["leader_alive", "D §9.6", "it leads", "they lead"],
    is_pre_vote && own.leader_id && ["leader_alive", "D §9.6", `it follows ${leader}`, `they follow ${leader}`],
  ].filter(Boolean);
}
