// A partition, why the minority cannot commit, and the two additions to the paper that calm it.

import { CALM, electAndWrite, leads, rivals, sent } from "./shared.js";

const GROUPS = [
  [1, 2],
  [3, 4, 5],
];

export const partition = {
  name: "partition",
  title: "A broken network",
  hides: "votes indexes",
  columns: 5,
  steps: [
    {
      text: "The network breaks in two: [a *partition*|wall]. S1 leads, and still reaches S2. No message gets through the wall.",
      draws: "heartbeat",
      begin: { servers: 5, settings: CALM },
      before(world) {
        electAndWrite(world, 1);
        world.until(sent("append_entries", { entries: 0 }), 4);
      },
      play(world) {
        world.act("partition", { groups: GROUPS });
        world.wait(16);
      },
    },
    {
      text: "A client sends x = 7. S1 and S2 store [the entry|entry 3 1, entry 3 2]. But two of five are no majority, so it stays pale, and [the client|client 1] waits.",
      section: "§5.3",
      seconds: 4.5,
      play(world) {
        world.send(7, 1);
        world.until({ event: "durable", node: 2, index: 3 });
        world.wait(16);
      },
    },
    {
      text: "The other three hear no leader, and elect [S4]. [S1] does not know that. There are two leaders now, but of different terms.",
      section: "§5.2",
      draws: "request_vote request_vote_reply",
      seconds: 3.5,
      never: rivals(4),
      play(world) {
        world.act("time_out", { server: 4 });
        world.until(leads(4));
      },
    },
    {
      text: "Another client sends x = 8 to S4. [This entry|entry 4] reaches three of five servers, so it is committed.",
      section: "§5.3",
      seconds: 4.5,
      before: (world) => world.until({ event: "committed", node: 4, index: 3 }),
      play(world) {
        world.send(8, 4);
        world.answer();
      },
    },
    {
      text: "Why can a minority not decide? To commit or to elect takes three of five, and only one side can have three. So they never commit different entries.",
      section: "§5.2",
      draws: "",
    },
    {
      text: "The network works again. [S1] hears of term 2, and becomes a follower.",
      section: "§5.1",
      draws: "heartbeat append_entries_reply",
      play(world) {
        world.act("heal_all");
        world.until({ event: "role_changed", node: 1, role: "follower" });
      },
    },
    {
      text: "[The entries of S4|entry 3 1, entry 3 2] replace x = 7. No promise is broken: it was never committed, and [its client|client] never heard that it was.",
      section: "§5.3",
      draws: "append_entries",
      seconds: 5,
      play(world) {
        world.settle();
        world.returns();
      },
    },
    {
      text: "The wall again, with two additions from the dissertation (D). With *check-quorum*, a leader that hears from no majority steps down, as [S1] does here.",
      section: "D §6.2",
      hides: "votes indexes clients",
      draws: "heartbeat",
      seconds: 5,
      begin: { servers: 5, settings: CALM, rules: "production" },
      before(world) {
        electAndWrite(world, 1);
        world.act("partition", { groups: GROUPS });
      },
      never: rivals(),
      play: (world) => world.until({ event: "role_changed", node: 1, role: "follower" }),
    },
    {
      text: "With *pre-vote*, a server first asks whether it could win. [S2] finds no majority, so it begins no new term, and later disturbs no leader.",
      section: "D §9.6",
      hides: "indexes clients",
      seconds: 3.5,
      never: rivals(2),
      play(world) {
        world.act("time_out", { server: 2 });
        world.wait(31);
      },
    },
  ],
  task: {
    text: "Create an entry that is never committed.",
    hints: [
      "Click on S1, the leader, and choose Cut off. Or draw a line between it and the others.",
      "Click on S1, and choose Send a request. Then wait until the others have elected a leader.",
    ],
    acts: "cut heal request stop resume",
    pace: 30,
    begin: { servers: 5 },
    before: (world) => electAndWrite(world, 1),
    solved({ committed }, { events }) {
      const terms = new Map(committed);
      return events.some(
        ({ event, last }) => event === "appended" && terms.has(last.index) && terms.get(last.index) !== last.term,
      );
    },
    missed(_, { events }) {
      const last = events.findLast((event) => event.event.startsWith("client_"));
      if (last?.answer)
        return "That entry reached a majority, and was committed. Send one to a leader that is cut off.";
      const is_refused = /does not (lead|run)/.test(last?.error);
      return is_refused && `S${last.node} appended nothing: only a running leader does. Ask one that is cut off.`;
    },
    done: "Another entry was committed at its index, so this one never will be. Its client was never told that it is done.",
  },
};
