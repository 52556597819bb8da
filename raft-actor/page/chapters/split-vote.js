// A split vote.

import { START_AGAIN, elected, rivals } from "./shared.js";

export const splitVote = {
  name: "split-vote",
  title: "A split vote",
  hides: "logs clients",
  steps: [
    {
      text: "[S1] was the leader, and has failed. Four servers are left, but a new leader still needs three votes: a majority of all five.",
      section: "§5.2",
      begin: { servers: 5 },
      before(world) {
        world.elect(1);
        world.act("stop", { server: 1 });
        world.never(rivals());
        world.wait(110);
      },
    },
    {
      text: "By chance, the timeouts of [S2] and [S4] end together. Both become candidates in term 2, and vote for themselves.",
      section: "§5.2",
      draws: "",
      seconds: 0.5,
      never: rivals(2, 4),
      play(world) {
        world.act("time_out", { server: 2 });
        world.act("time_out", { server: 4 });
        world.wait(1);
      },
    },
    {
      text: "Both [ask for votes|message request_vote]. Each of the other two has one vote, and gives it to the candidate that it hears first.",
      section: "§5.2",
      never: rivals(2, 4),
      play: (world) => world.wait(8),
    },
    {
      text: "One votes for S2, the other for S4. [Both|server 2, server 4] have two votes, and neither has three. This is a *split vote*: term 2 has no leader.",
      section: "§5.2",
      seconds: 3.5,
      never: (event) => rivals(2, 4)(event) || event.role === "leader",
      play(world) {
        const { candidate } = world.until({ event: "voted", term: 2 });
        world.insist(world.until({ event: "voted", term: 2 }).candidate !== candidate);
        world.wait(20);
      },
    },
    {
      text: "That only costs time. The timeouts are random, so they rarely end together again. One server asks alone, and [it leads|leader] term 3.",
      section: "§5.2",
      draws: "request_vote request_vote_reply",
      seconds: 7,
      never: (event) => event.message?.granted === false,
      play(world) {
        world.insist(world.until({ event: "role_changed", role: "leader" }).term === 3);
      },
    },
  ],
  task: {
    text: "S1 has failed. Make two servers candidates in the same term.",
    hints: ["Click on S2, and choose Time out. Then do the same with S4."],
    acts: "time_out stop resume",
    waits: ({ servers }) => servers.filter((server) => server.role === "candidate").length < 2,
    begin: { servers: 5 },
    before(world) {
      world.elect(1);
      world.act("stop", { server: 1 });
      world.wait(30);
    },
    solved(_, { events }) {
      const own = events.filter((event) => event.event === "voted" && event.node === event.candidate);
      return own.some((one) => own.some((other) => other.term === one.term && other.node !== one.node));
    },
    missed({ servers }, { events }) {
      const terms = new Set(servers.filter((server) => server.role === "candidate").map((server) => server.term));
      if (terms.size > 1)
        return `These candidates are in different terms: each timeout begins a new one. ${START_AGAIN}`;
      return elected(events) && `S${elected(events).node} was the only candidate of its term, and won. ${START_AGAIN}`;
    },
    done: "Two servers want to lead the same term, and at most one of them will. If neither wins, the next term decides.",
  },
};
