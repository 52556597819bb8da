// Losing the leader, and who may be the next one.

import { CALM, elected, electAndWrite, leads, rivals } from "./shared.js";

export const failover = {
  name: "failover",
  title: "Who may lead",
  hides: "clients indexes",
  columns: 5,
  steps: [
    {
      text: "S3 leads. [S5] is stopped, so it lacks [entry 3|entry 3]. The other four have this entry, and it is committed.",
      begin: { servers: 5, settings: CALM },
      before(world) {
        electAndWrite(world, 3);
        world.act("stop", { server: 5 });
        world.send(2);
        world.settle();
      },
    },
    {
      text: "Now [S3] fails, and the timeouts run down. S5 comes back. Its entries are pale until a leader tells it again what is committed.",
      never: rivals(),
      play(world) {
        world.act("stop", { server: 3 });
        world.act("resume", { server: 5 });
        world.wait(130);
      },
    },
    {
      text: "[S5] is the first candidate. If it won, entry 3 would be lost. But its [RequestVote|message request_vote] has to name [its last entry|entry 2 5].",
      hides: "clients indexes timers",
      section: "§5.4.1",
      seconds: 2,
      never: rivals(5),
      play(world) {
        world.act("time_out", { server: 5 });
        world.wait(8);
      },
    },
    {
      text: "The others compare that with [their own last entries|entry 3 1, entry 3 2, entry 3 4]. Their logs are more *up-to-date*, so [they refuse|message request_vote_reply].",
      hides: "clients indexes timers",
      section: "§5.4.1",
      draws: "request_vote request_vote_reply",
      never: rivals(5),
      play(world) {
        world.until({ event: "message_sent", reason: "log_outdated" }, 3);
        world.wait(4);
      },
    },
    {
      text: "Of two logs, the one whose last entry has the later term is more up-to-date. If these terms are equal, as here, the longer log is.",
      hides: "clients indexes timers",
      section: "§5.4.1",
      draws: "",
      never: rivals(5),
      before: (world) => world.wait(12),
    },
    {
      text: "Next, [S1] asks. No log is more up-to-date than its own, so it gets the votes, and leads term 3.",
      hides: "clients indexes timers",
      section: "§5.4.1",
      draws: "request_vote request_vote_reply",
      seconds: 3.5,
      never: rivals(1, 5),
      play(world) {
        world.act("time_out", { server: 1 });
        world.until(leads(1));
      },
    },
    {
      text: "So who may lead? A candidate with the votes of a majority. Each server votes once a term, and only for a log at least as up-to-date as its own.",
      section: "§5.4.1",
      draws: "",
    },
    {
      text: "A committed entry is on a majority, and any two majorities share a server. So every new leader has it. S1 sends S5 [entry 3|entry 3 5].",
      section: "§5.4.1",
      draws: "append_entries",
      seconds: 5,
      play: (world) => world.settle(),
    },
    {
      text: "[S3] comes back, and hears of a later term. Any server that does so becomes a follower. It gets [what it has missed|entry 4 3].",
      section: "§5.1",
      draws: "append_entries heartbeat",
      seconds: 4,
      play(world) {
        world.act("resume", { server: 3 });
        world.until({ event: "durable", node: 3, index: 4 });
      },
    },
  ],
  task: {
    text: "Let a server refuse its vote because its log is more up-to-date.",
    hints: [
      "Click on S5, and choose Stop. Press Send a request, and wait until the new entry is dark.",
      "Press the pause button below, so that S5 cannot catch up. Click on S5, and choose Resume.",
      "Click on S5, and choose Time out. Then press Play.",
    ],
    hides: "indexes",
    tools: "request",
    acts: "stop resume time_out",
    pace: 50,
    begin: { servers: 5 },
    before: (world) => electAndWrite(world, 3),
    solved: (_, { events }) => events.some((event) => event.reason === "log_outdated"),
    missed({ servers }, { events }) {
      const last = events.findLast((event) => event.event === "stopped" || event === elected(events));
      if (last?.role)
        return `S${last.node} got its votes, because its log lacked nothing. The candidate has to miss an entry.`;
      const back = events.findLast((event) => event.event === "started");
      const all_run = servers.every((server) => server.role !== "stopped");
      const has_caught_up = events.some(
        ({ event, node, at_us }) => event === "appended" && node === back?.node && at_us > back.at_us,
      );
      return (
        all_run &&
        has_caught_up &&
        `S${back.node} has caught up before it asked for votes. Try again, and pause before you resume it.`
      );
    },
    done: "A candidate that lacks a committed entry is refused by every server that has it, and these are a majority.",
  },
};
