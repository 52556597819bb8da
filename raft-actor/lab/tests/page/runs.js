// Makes runs of the lab, and turns them into what real nodes would have told. The tests load this into the page.

/** A run of five servers with random faults, clients and changes of the members. */
window.randomRun = (seed, end_us) => {
  let state = seed * 7919 + 1;
  const below = (end) => Math.floor(((state = (state * 48271) % 2147483647) / 2147483647) * end);
  const server = () => 1 + below(5);
  const kinds = [
    () => ({ act: "stop", server: server() }),
    () => ({ act: "resume", server: server() }),
    () => ({ act: "resume", server: server() }),
    () => ({ act: "restart", server: server() }),
    () => ({ act: "time_out", server: server() }),
    () => ({ act: "align_timers" }),
    () => ({
      act: "partition",
      groups: [
        [[1], [2, 3, 4, 5]],
        [
          [1, 2],
          [3, 4, 5],
        ],
        [
          [4, 5],
          [1, 2, 3],
        ],
      ][below(3)],
    }),
    () => ({ act: "heal_all" }),
    () => ({ act: "heal_all" }),
    () => ({ act: "request", server: server() }),
    () => ({ act: "transfer", to: server() }),
    () => ({ act: "snapshot", server: server() }),
    () => ({ act: "disk_delay", server: server(), us: 1000 * (1 + below(40)) }),
    () => ({
      act: "membership",
      voters: [
        [1, 2, 3],
        [2, 3, 4, 5],
        [1, 2, 3, 4, 5],
      ][below(3)],
      learners: [],
    }),
  ];
  const rules = seed % 2 ? "paper" : "production";
  raft.call({ do: "load", run: { version: 1, seed, servers: 5, rules, settings: { log_tail_entries: 1 } } });
  raft.call({ do: "act", action: { act: "clients", count: 1, every_us: 150_000 } });
  for (let to_us = 1; to_us < end_us; to_us += 1 + below(250_000)) {
    raft.call({ do: "seek", to_us });
    raft.call({ do: "act", action: kinds[below(kinds.length)]() });
  }
  return raft.call({ do: "run" });
};

/** All events of a run, which is then loaded. */
window.eventsOf = (run, end_us) => {
  raft.player.load({ version: 1, seed: 1, servers: 1 });
  return [...raft.call({ do: "load", run }).events, ...raft.call({ do: "advance", to_us: end_us }).events];
};

/** The status of a node that has done nothing, with other `fields`. */
window.statusOf = (node_id, fields = {}) => ({
  event: "status",
  node_id,
  cluster: "test",
  role: "follower",
  term: 0,
  leader_id: null,
  voted_for: null,
  commit_index: 0,
  last_applied: 0,
  durable_index: 0,
  snapshot_index: 0,
  first_log_index: 1,
  last_log_index: 0,
  log_terms: [],
  voters: [1, 2, 3, 4, 5],
  learners: [],
  changing_to: null,
  peers: {},
  ...fields,
});

/** The events of a run as a simulation records them: without what only the lab tells, and with a status for each start. */
window.recordingOf = (run, end_us) => {
  const events = eventsOf(run, end_us);
  const lines = [1, 2, 3, 4, 5].map((id) => statusOf(id, { at_us: 0, group: 1 }));
  for (const { reason, ignored, message_id, ...event } of events) {
    if (event.event === "started") {
      raft.call({ do: "seek", to_us: event.at_us });
      const { log, snapshot, timer, data, voters_outgoing, ...server } = raft.call({ do: "view", entries: 1e6 })
        .servers[event.node - 1];
      const log_terms = log.filter((entry, at) => entry.term !== log[at - 1]?.term);
      lines.push(
        statusOf(event.node, {
          ...server,
          log_terms,
          snapshot_index: snapshot?.index ?? 0,
          at_us: event.at_us,
          group: 1,
        }),
      );
    } else if (!/^(action|client|message_lost|membership_refused|transfer_ended)/.test(event.event)) {
      lines.push(event);
    }
  }
  return [{ event: "recording", version: 1, by: "a test", common_clock: true }, ...lines];
};

window.asLines = (events) => events.map((event) => `${JSON.stringify(event)}\n`);

/** The sentences up to now, without the details. */
window.sentences = () =>
  raft.story.linesAt(raft.player.now_us, false, Infinity).map(({ text }) => text.replaceAll("\u202f", ""));
