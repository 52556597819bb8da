// Electing a leader.

import { elected, leads, rivals, sent, untilActed } from "./shared.js";

export const election = {
  name: "election",
  title: "Electing a leader",
  hides: "logs clients tabs",
  steps: [
    {
      text: "A server has one of three roles: *follower*, *candidate* or *leader*. All begin as followers.",
      section: "§5.1",
      hides: "logs clients tabs timers terms",
      begin: { servers: 5 },
    },
    {
      text: "A follower waits to hear from a leader. [Its *election timeout*|timers] runs down meanwhile. Each has a random length.",
      section: "§5.2",
      hides: "logs clients tabs terms",
      never: rivals(),
      play: (world) => world.wait(130),
    },
    {
      text: "The timeout of [S3] ends first. It becomes a candidate, and votes for itself. Each election has a number, its *term*: this is term 1.",
      section: "§5.2",
      draws: "",
      seconds: 1.5,
      never: rivals(3),
      play(world) {
        world.until({ event: "voted", node: 3 });
        world.wait(1);
      },
    },
    {
      text: "The candidate asks the others for their votes. This is the first of Raft's two main messages: [*RequestVote*|message request_vote].",
      section: "§5.2",
      seconds: 2,
      never: rivals(3),
      play: (world) => world.wait(7),
    },
    {
      text: "A server has one vote in each term. No other candidate has asked, so all [vote for S3|message request_vote_reply].",
      section: "§5.2",
      seconds: 2,
      never: rivals(3),
      play(world) {
        world.until(sent("request_vote_reply"), 4);
        world.wait(3);
      },
    },
    {
      text: "Three votes of five are a majority: [S3] is the leader of term 1. No second candidate can get three, so a term has one leader at most.",
      section: "§5.2",
      draws: "request_vote_reply",
      seconds: 2,
      play(world) {
        world.until(leads(3));
        world.wait(5);
      },
    },
    {
      text: "The leader sends the second message, *AppendEntries*, again and again. Empty ones are [*heartbeats*|message append_entries].",
      section: "§5.2",
      draws: "heartbeat",
      seconds: 2,
      before: (world) => world.until(sent("append_entries", { entries: 0 }), 4),
      play: (world) => world.wait(7),
    },
    {
      text: "Each heartbeat starts [the timeouts|timers] anew. So no election begins while the leader is heard.",
      section: "§5.2",
      draws: "heartbeat",
      seconds: 6,
      play: (world) => world.wait(115),
    },
  ],
  task: {
    text: "S3 has failed. Make [S1] the next leader.",
    hints: ["Click on S1, and choose Time out. It then asks for votes before the others do."],
    acts: "time_out stop resume",
    waits: untilActed,
    begin: { servers: 5 },
    before(world) {
      world.elect(3);
      world.act("stop", { server: 3 });
      world.wait(30);
    },
    solved: ({ servers }) => servers.some((server) => server.node_id === 1 && server.role === "leader"),
    missed: (_, { events }) =>
      elected(events) && `S${elected(events).node} asked before S1 did, and won. Let S1 time out for the next term.`,
    done: "S1 asked first in its term, so the others voted for it.",
  },
};
