// A snapshot for a slow follower.

import { START_AGAIN, electAndWrite, sent } from "./shared.js";

function write(world, value) {
  world.send(value);
  world.answer();
}

export const snapshot = {
  name: "snapshot",
  title: "Snapshots",
  hides: "timers votes indexes",
  columns: 6,
  steps: [
    {
      text: "With each write, [the logs|logs] grow. [S5] is stopped, and misses more and more.",
      section: "§7",
      draws: "append_entries",
      seconds: 6,
      begin: { servers: 5, settings: { snapshot_entries: 5, log_tail_entries: 0 } },
      before(world) {
        electAndWrite(world, 1);
        world.act("stop", { server: 5 });
        world.wait(200);
      },
      play(world) {
        for (const value of [2, 3]) write(world, value);
        world.settle();
      },
    },
    {
      text: "To know that x is 4, a server need not know what it was before. So each saves its state in [a *snapshot*|snapshots], and removes the entries.",
      section: "§7",
      draws: "append_entries",
      seconds: 5,
      play(world) {
        world.send(4);
        world.until({ event: "compacted" }, 4);
      },
    },
    {
      text: "[S5] is back, and needs entry 3. But [the leader|log 1] has removed it.",
      section: "§7",
      draws: "",
      seconds: 0.5,
      play(world) {
        world.act("resume", { server: 5 });
        world.wait(1);
      },
    },
    {
      text: "So the leader sends its snapshot instead, in a third kind of message: [*InstallSnapshot*|message install_snapshot].",
      section: "§7",
      draws: "install_snapshot",
      before: (world) => world.until({ event: "snapshot_sent" }),
      play: (world) => world.wait(20),
    },
    {
      text: "S5 takes over [this state|log 5], and then gets new entries as all others do.",
      section: "§7",
      draws: "install_snapshot append_entries",
      seconds: 6,
      play(world) {
        world.until({ event: "snapshot_installed", node: 5 });
        world.until({ ...sent("append_entries_reply"), node: 5 });
        write(world, 5);
        world.settle();
      },
    },
  ],
  task: {
    text: "[S5] is stopped. Make the leader send it a snapshot.",
    hints: [
      "Press Send a request, and wait until the new entry is dark. S5 has missed it.",
      "Click on S1, and choose Take a snapshot. That removes the entry from its log.",
      "Click on S5, and choose Resume.",
    ],
    tools: "request",
    acts: "snapshot stop resume",
    pace: 30,
    begin: { servers: 5, settings: { log_tail_entries: 0 } },
    before(world) {
      electAndWrite(world, 1);
      world.act("stop", { server: 5 });
      world.wait(400);
    },
    solved: (_, { events }) => events.some((event) => event.event === "snapshot_installed"),
    missed({ servers }, { events }) {
      const is_level =
        servers[4].role !== "stopped" && servers.every((one) => one.last_log_index <= servers[4].last_log_index);
      if (!is_level || events.some((event) => event.event === "snapshot_sent")) return null;
      return `S5 needed no snapshot: the leader had removed no entry that S5 lacked. ${START_AGAIN}`;
    },
    done: "A leader sends a snapshot only when it has to. This was the last chapter: now play on, or try the Scenes.",
  },
};
