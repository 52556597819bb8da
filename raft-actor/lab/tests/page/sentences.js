// A second opinion on the sentences of the page: for each, the events and the state of the lab must show what it says.
// It uses none of the page's own code for that.

/** Returns the sentences of `lines` that are untrue, unknown, or told before their cause, and adds the rules used to `used`. */
window.untrueSentences = (run, end_us, lines, used) => {
  const events = eventsOf(run, end_us);
  const ids = (text) => [...text.matchAll(/S(\d+)/g)].map((match) => Number(match[1]));
  const later = (a, b) => a.term > b.term || (a.term === b.term && a.index > b.index);
  const has = (event, fields) =>
    Object.entries(fields).every(([name, value]) =>
      typeof value === "object" ? event[name] && has(event[name], value) : String(event[name]) === String(value),
    );
  const viewAt = (to_us) => (raft.call({ do: "seek", to_us }), raft.call({ do: "view", entries: 1e6 }));
  let [at_us, told] = [0, []];
  const near = (until_us) => events.filter((event) => event.at_us >= at_us && event.at_us <= until_us);
  const now = (fields) => near(at_us).find((event) => has(event, fields));
  const before = (fields, until_us = at_us) =>
    events.findLast((event) => event.at_us <= until_us && has(event, fields));
  // Servers join a sentence one after the other, each within 25 ms.
  const all = (who, fields, holds = () => true) =>
    ids(who).every((node) =>
      near(at_us + 25_000 * ids(who).length).some((event) => has(event, { ...fields, node }) && holds(event)),
    );
  const server = (id, us = at_us) => viewAt(us).servers[id - 1];
  const wasTold = (part) => told.some((text) => text.includes(part));
  const sent = (message, more) => ({ event: "message_sent", message, ...more });
  const onMajority = (leader, index) => {
    const { servers } = viewAt(at_us);
    const { voters, log, snapshot } = servers[leader - 1];
    const term = (log.find((entry) => entry.index === index) ?? snapshot).term;
    // A server may have lost power, and with it nothing that was durable.
    const holds = (one) =>
      one.snapshot?.index >= index ||
      (one.durable_index >= index && one.log.some((entry) => has(entry, { index, term })));
    const voted = [voters, server(leader, at_us - 1).voters];
    return voted.some((some) => 2 * some.filter((id) => holds(servers[id - 1])).length > some.length);
  };
  const refuses = (who, kind, to, why) =>
    all(who, sent({ kind: `${kind}_reply`, granted: false }, { to }), (reply) => {
      const asked = events.filter(
        (event) =>
          event.at_us <= reply.at_us &&
          has(event, {
            event: "message_received",
            node: reply.node,
            from: to,
            term: reply.message.term,
            message: { kind },
          }),
      );
      return asked.slice(-3).some((request) => {
        const own = server(reply.node, request.at_us - 1);
        const [, seen] = /^(?:it has|they have) seen term (\d+)$/.exec(why) ?? [];
        const [, candidate, term] = /^(?:it has|they have) voted for S(\d+) in term (\d+)$/.exec(why) ?? [];
        const [, leader] = /^(?:it follows|they follow) S(\d+)$/.exec(why) ?? [];
        if (seen) return own.term === Number(seen);
        if (candidate)
          return candidate !== to && before({ event: "voted", node: reply.node, candidate, term }, reply.at_us);
        if (leader) return own.leader_id === Number(leader);
        if (/up-to-date$/.test(why))
          return later(own.log.at(-1) ?? own.snapshot ?? { term: 0, index: 0 }, request.message.last);
        return why === "it leads" ? own.role === "leader" : why === undefined;
      });
    });
  const members = (who, voters, outgoing, committed) => {
    const is = (event) =>
      String(event.voters) === String(ids(voters)) && String(event.voters_outgoing) === String(ids(outgoing ?? ""));
    const first = near(at_us).find((event) => has(event, { event: "configuration_changed", committed }) && is(event));
    // It is news only if the entry was not committed before.
    const is_news =
      first &&
      !events.some((event) => event.at_us < at_us && event.event === "committed" && event.index >= first.index);
    return (
      is_news &&
      before({ action: { act: "membership" } }) &&
      all(who, { event: "configuration_changed", committed }, is)
    );
  };

  // `W` stands for a list of servers, and `N` for a number.
  const rules = {
    "S(N) has the votes of a majority and leads term (N)"(node, term) {
      const voters = new Set(
        events
          .filter((event) => event.at_us <= at_us && has(event, { event: "voted", candidate: node, term }))
          .map((event) => event.node),
      );
      const named = new Set(
        told.filter((text) => text.endsWith(`for S${node} in term ${term}.`) && !text.includes("refuse")).flatMap(ids),
      );
      return (
        now({ event: "role_changed", role: "leader", node, term }) &&
        2 * voters.size > Math.min(...[0, 1].map((us) => server(node, at_us - us).voters.length), 3) &&
        named.size >= 2
      );
    },
    "S(N) learns of term (N) and no longer leads": (node, term) =>
      now({ from: "leader", node, term }) && server(node, at_us - 1).term < term,
    "S(N) gets no answers from a majority and steps down": (node) =>
      run.rules !== "paper" && now({ from: "leader", node }) && server(node, at_us - 1).term === server(node).term,
    "S(N) steps down": (node) => now({ from: "leader", node }),
    "(W) follows? S(N), the leader of term (N)": (who, leader_id, term) =>
      all(who, { event: "role_changed", leader_id, term }) &&
      wasTold(`S${leader_id} has the votes of a majority and leads term ${term}.`),
    "S(N) starts an election for term (N) and votes for itself": (node, term) =>
      now({ event: "voted", node, candidate: node, term }) && server(node, Math.max(0, at_us - 1)).term < term,
    "(W) votes? for S(N) in term (N)": (who, candidate, term) =>
      all(who, { event: "voted", candidate, term }) && wasTold(`S${candidate} starts an election for term ${term} `),
    "S(N) asks who would vote for it": (node) => now(sent({ kind: "pre_vote" }, { node })),
    "(W) would vote for S(N)": (who, to) =>
      all(who, sent({ kind: "pre_vote_reply", granted: true }, { to })) && wasTold(`S${to} asks who`),
    "(W) would not vote for S(N)(?:: (.*))?": (who, to, why) => refuses(who, "pre_vote", to, why),
    "(W) refuses? (?:its vote|their votes) to S(N)(?:: (.*))?": (who, to, why) => refuses(who, "request_vote", to, why),
    "S(N) sends heartbeats, so that no follower starts an election": (node) => now(sent({ entries: 0 }, { node })),
    "(W) rejects? AppendEntries from S(N): term (N) has begun": (who, to, term) =>
      all(who, sent({ success: false, index: 0, term }, { to })),
    "(W) rejects? AppendEntries from S(N): (?:its log does|their logs do) not match at entry (N)": (who, to, index) =>
      all(who, sent({ success: false, index }, { to })),
    "S(N) asks S(N) to take over at once": (node, to) => now(sent({ kind: "timeout_now" }, { node, to })),
    "S(N) appends entr(?:y|ies N to) (N) to its log": (node, index) =>
      now({ event: "appended", node, last: { index } }) && wasTold(`S${node} has the votes`),
    "(W) appends? entr(?:y|ies N to) (N)": (who, index) => all(who, { event: "appended", last: { index } }),
    "(W) removes? the entries from (N) on: they conflict with the leader's log": (who, from_index) =>
      all(who, { event: "truncated", from_index }),
    "Entry (N) is on the disks? of (W)"(index, who) {
      const terms = new Set();
      const note = ({ node, at_us }) =>
        terms.add(server(node, at_us).log.find((entry) => entry.index === Number(index))?.term);
      return all(who, { event: "durable", index }, note) && [...terms].filter(Boolean).length <= 1;
    },
    "Entr(?:y|ies N to) (N) (?:is|are) on a majority of the disks: S(N) commits (?:it|them)(?:, and with (?:it|them) the older entr(?:y|ies) (N)(?: to N)?)?"(
      index,
      node,
      older,
    ) {
      const was_committed =
        older && events.some((event) => event.at_us < at_us && event.event === "committed" && event.index >= older);
      const entry = older && server(node, at_us - 1).log.find((one) => one.index === Number(older));
      return (
        now({ event: "committed", node, index }) &&
        onMajority(node, Number(index)) &&
        !was_committed &&
        !(entry?.term >= server(node).term)
      );
    },
    "Writes go on: everything through entry (N) is committed": (index) => now({ event: "committed", index }),
    "(W) learns? that entry (N) is committed": (who, index) => all(who, { event: "committed", index }),
    "(W) (?:has|have) applied everything through entry (N)": (who, index) => all(who, { event: "applied", index }),
    "(W) now needs? a majority of (W), and one of (W)": (who, outgoing, voters) =>
      members(who, voters, outgoing, false),
    "(W) now uses? these members: (W) votes?(?:, W only learns?)?": (who, voters) => members(who, voters, null, false),
    "The joint configuration is committed: a majority of (W), and one of (W)": (outgoing, voters) =>
      members("", voters, outgoing, true),
    "The new members are committed: (W) votes?(?:, W only learns?)?": (voters) => members("", voters, null, true),
    "S(N) takes a snapshot of its state": (node) => now({ event: "snapshot_started", node }),
    "(W) (?:has|have) a snapshot of everything through entry (N)": (who, index) =>
      all(who, { event: "snapshot_taken", through: { index } }),
    "S(N) sends S(N) its snapshot through entry (N), in place of entries": (node, to, index) =>
      now({ event: "snapshot_sent", node, to, through: { index } }),
    "S(N) goes on from the snapshot through entry (N)": (node, index) =>
      now({ event: "snapshot_installed", node, through: { index } }),
    "The log of S(N) now begins after entry (N)": (node, index) => now({ event: "log_reset", node, to: { index } }),
    "(W) removes? the log through entry (N): the snapshot has it": (who, through_index) =>
      all(who, { event: "compacted", through_index }),
    "(W) gets? an? [\\w ]+ from S(N)(?:, to no effect)?": (who, from) => all(who, { event: "message_received", from }),
    "A message from S(N) to S(N) is lost": (from, to) => now({ event: "message_lost", from, to }),
    "S(N) cannot reach S(N)": (node, peer) => now({ event: "peer_unreachable", node, peer }),
    "S(N) stops(?:. What was not on its disk is gone)?": (node) => now({ event: "stopped", node }),
    "(W) (?:starts?|has started) from what is on (?:its disk|their disks)": (who) => all(who, { event: "started" }),
    "Client (N) asks (W) (?:to set|for the value of) .*": (client, who) =>
      ids(who).every((node) => near(end_us).some((event) => has(event, { event: "client_request", client, node }))),
    "S(N) tells client (N) that (\\w) = (N) is done": (node, client, key, value) =>
      now({ node, client, command: { set: [key, value] }, answer: {} }),
    "S(N) tells client (N) what (\\w) is: (.*)": (node, client, get, value) =>
      now({ node, client, command: { get }, answer: { value: value === "no value" ? "null" : value } }),
    "Client (N) gives up on .*": (client) => now({ event: "client_answer", client })?.error,
    "S(N) does not change the members: .*": (node) => now({ event: "membership_refused", node }),
    "S(N) does not hand over its leadership: .*": (node) => now({ event: "transfer_ended", node }),
    "The network falls apart: .*": () => now({ action: { act: "partition" } }),
    "No connection is cut any more": () => viewAt(at_us).links.every((link) => !link.cut),
    "The election timer of S(N) runs out": (id) => now({ action: { act: "time_out", server: id } }),
    "S(N) is asked for a snapshot": (id) => now({ action: { act: "snapshot", server: id } }),
    "The disk of S(N) now takes .*": (id) => now({ action: { act: "disk_delay", server: id } }),
    "No word from S(N) for .*": (node) =>
      !events.some(
        (event) =>
          event.node === Number(node) &&
          event.event === "message_received" &&
          event.at_us < at_us &&
          event.at_us > at_us - 3e6,
      ),
    "S(N) is heard again": (node) => now({ node }),
  };
  const pattern = (rule) =>
    new RegExp(`^${rule.replace(/\bW\b/g, "S\\d(?:(?:,| and) S\\d)*").replace(/\bN\b/g, "\\d+")}\\.$`);
  const patterns = Object.keys(rules).map((rule) => [rule, pattern(rule)]);
  const untrue = [];
  for (const line of lines) {
    const [rule, found] = patterns.find(([, one]) => one.test(line.text)) ?? [];
    at_us = line.at_us;
    if (!rule || !rules[rule](...found.exec(line.text).slice(1))) untrue.push(`${at_us} us: ${line.text}`);
    used.add(rule);
    told.push(line.text);
  }
  return untrue;
};
