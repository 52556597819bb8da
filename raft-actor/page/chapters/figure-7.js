// The logs of Figure 7 of the paper, made by the failures that lead to them.

import { CALM, START_AGAIN, elected, leads, sent, untilActed } from "./shared.js";

/** The story of Figure 7: eight terms of seven servers. Its leader is S1, and its followers a to f are S2 to S7. */
function prehistory(world) {
  world.elect(1);
  world.write(1, 2);
  world.settle();

  // f leads terms 2 and 3, and nobody gets what it writes.
  for (const more of [2, 4]) {
    world.restart(1, 2, 3, 7);
    world.lead(7);
    world.isolate(7);
    world.write(7, more);
    world.act("heal_all");
  }

  // e leads term 4. b gets its first entry, the others two, and nobody the last two.
  world.restart(1, 2, 3, 4, 5, 6);
  world.elect(6);
  world.act("stop", { server: 3 });
  world.write(6, 1);
  world.settle();
  world.isolate(6);
  world.write(6, 2);
  world.act("heal_all");

  // In term 5 and at the beginning of term 6, a, c, d and the later leader are there.
  world.restart(1, 2, 4, 5);
  world.elect(1);
  world.write(1, 1);
  world.settle();
  world.restart(1, 2, 4, 5);
  world.elect(4);
  world.write(4, 1);
  world.settle();
  world.act("stop", { server: 2 });
  world.write(4, 1);
  world.wait(15);
  world.isolate(4);
  world.write(4, 1);
  world.act("heal_all");

  // d leads term 7, alone.
  world.restart(1, 2, 3, 5);
  world.lead(5);
  world.isolate(5);
  world.write(5, 1);
  world.act("heal_all");
  world.wait(10);

  world.restart(1, 2, 3, 4, 5, 6, 7);
}

export const figure7 = {
  name: "figure-7",
  title: "Logs that differ",
  hides: "clients contents voted indexes",
  columns: 12,
  steps: [
    {
      text: "After many failures, [the logs|logs] can look like this: Figure 7 of the paper. Each entry shows its term. Some logs lack entries, some have extra ones.",
      section: "§5.3",
      begin: { servers: 7, settings: CALM, client_us: 0 },
      before: prehistory,
    },
    {
      text: "S1 asks for votes. [Its log ends|entry 10 1] with term 6. S4 refuses, because [its log is longer|entry 11 4]. S5 refuses, because [its last term is later|entry 12 5].",
      section: "§5.4.1",
      seconds: 3.5,
      play(world) {
        world.act("time_out", { server: 1 });
        world.until(sent("request_vote_reply"), 6);
        world.wait(2);
      },
    },
    {
      text: "S7 had a longer log, too, but [it ends with term 3|entry 11 7], so S7 votes for S1. So do S2, S3 and S6. Four of seven suffice: [S1] leads term 8.",
      section: "§5.4.1",
      hides: "clients contents indexes",
      draws: "request_vote_reply",
      seconds: 2,
      play(world) {
        world.until(leads(1));
        world.wait(5);
      },
    },
    {
      text: "AppendEntries names [the entry before the new ones|entry 10 1]. A follower that lacks it [rejects the message|message append_entries_reply]. This is the *consistency check*.",
      section: "§5.3",
      play(world) {
        world.until(sent("append_entries_reply", { success: false }), 4);
        world.wait(3);
      },
    },
    {
      text: "The leader moves each follower's *nextIndex* ▲ back until the logs match, and sends all that follows. Entries that conflict are replaced.",
      section: "§5.3",
      hides: "clients contents voted",
      seconds: 7,
      play: (world) => world.settle(),
    },
  ],
  task: {
    text: "Only S5 has [the two entries of term 7|entry 11 5, entry 12 5]. Get them committed.",
    hints: ["Only a leader's entries are copied to others. Click on S5, and choose Time out."],
    acts: "time_out stop resume",
    columns: 13,
    pace: 40,
    waits: untilActed,
    after: 0,
    solved: ({ committed }) => committed.some(([index, term]) => index === 12 && term === 7),
    missed({ servers }, { events }) {
      const leader = elected(events)?.node;
      const lacks = leader && !servers[leader - 1].log.some((entry) => entry.term === 7);
      if (lacks) return `S${leader} was elected, and its log replaces these entries. ${START_AGAIN}`;
      const refused = events.findLast((event) => event.reason === "log_outdated");
      return (
        !leader && refused && `S${refused.to} does not have these entries. Which server has to lead? ${START_AGAIN}`
      );
    },
    done: "Until an entry is committed, it may be lost, or it may stay. Raft promises only what is committed.",
  },
};
