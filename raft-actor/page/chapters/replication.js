// Replicating an entry.

export const replication = {
  name: "replication",
  title: "Replicating an entry",
  hides: "timers votes indexes",
  columns: 5,
  steps: [
    {
      text: "Each server keeps [a *log*|logs]: a row of *entries*, numbered by their *index*. A new leader begins with an empty entry, a no-op.",
      section: "§5.3, §8",
      begin: { servers: 5 },
      before: (world) => world.elect(3),
    },
    {
      text: "The client sends x = 1. The leader appends it to its log, as [entry 2|entry 2 3]. The entry also notes that this is term 1.",
      section: "§5.3",
      draws: "",
      seconds: 2,
      play: (world) => world.send(1),
    },
    {
      text: "AppendEntries carries [the entry|entry 2] to the followers, and they write it to their disks. It is still pale: it could yet be lost.",
      section: "§5.3",
      draws: "append_entries",
      play: (world) => world.until({ event: "durable", index: 2 }, 5),
    },
    {
      text: "The followers confirm. Once the leader knows that a majority has [its entry|entry 2 3], it *commits* it: the entry turns dark.",
      section: "§5.3",
      hides: "timers votes indexes trips",
      draws: "append_entries_reply",
      play: (world) => world.until({ event: "committed", node: 3, index: 2 }),
    },
    {
      text: "A committed entry is never lost: the write is safe. The leader *applies* it to its *state machine*, where x is now 1, and answers [the client|client].",
      section: "§5.3",
      draws: "",
      seconds: 2,
      play: (world) => world.returns(),
    },
    {
      text: "The next heartbeat tells the followers that [entry 2|entry 2] is committed. Now it turns dark in their logs, and they apply it, too.",
      section: "§5.3",
      draws: "heartbeat",
      play: (world) => world.until({ event: "applied", index: 2 }, 4),
    },
    {
      text: "So it goes with every write. All servers apply [the same entries|logs] in the same order, and so reach the same value.",
      section: "§2",
      seconds: 8,
      play(world) {
        for (const value of [2, 3]) {
          world.send(value);
          world.answer();
        }
        world.settle();
      },
    },
  ],
  task: {
    text: "Let a server miss three committed entries. Then help it to catch up.",
    hints: [
      "Click on S1, and choose Stop.",
      "Press Send a request three times, and wait until the three entries are dark.",
      "Click on S1, and choose Resume.",
    ],
    tools: "request",
    acts: "stop resume",
    pace: 40,
    begin: { servers: 5 },
    before: (world) => world.elect(3),
    solved({ servers, committed }, { ever }) {
      const [last] = committed.at(-1) ?? [0];
      const missed = servers.filter((server) => ever(`behind ${server.node_id}`, server.last_log_index + 3 <= last));
      return missed.some((server) => server.role !== "stopped" && server.commit_index === last);
    },
    missed({ servers }, { events, ever }) {
      const stopped = servers.filter((server) => server.role === "stopped");
      if (stopped.length >= 3) return "Three servers are stopped, so nothing can be committed. Resume two of them.";
      const back = events.findLast((event) => event.event === "started");
      if (!back || stopped.length || ever(`behind ${back.node}`, false)) return null;
      return `S${back.node} was back before it had missed three committed entries. Stop it again, and send three more.`;
    },
    done: "The leader still had what the server had missed, and sent it. Meanwhile, no client had to wait.",
  },
};
