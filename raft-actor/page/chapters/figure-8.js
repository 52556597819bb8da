// Figure 8 of the paper: why a leader commits only entries of its own term by counting.

import { CALM, START_AGAIN, elected, rivals, untilActed } from "./shared.js";

const carries =
  (index, ...to) =>
  (message) =>
    to.includes(message.to) && message.entries.some((entry) => entry.index === index);

/** S1 fails with all that it has sent, and S5 comes back. */
function swapS1ForS5(world) {
  world.act("stop", { server: 1 });
  world.lose(() => true);
  world.act("resume", { server: 5 });
  world.wait(8);
}

const isSaved = ({ committed }) => committed.some(([index, term]) => index === 2 && term === 1);

/** Whether the reader has decided the election: by letting the winner time out, or by stopping S5. */
const wasChosen = (events) =>
  events.some(
    ({ event, action }) =>
      event === "action" && action.server === { time_out: elected(events)?.node, stop: 5 }[action.act],
  );

export const figure8 = {
  name: "figure-8",
  title: "Counting is not enough",
  hides: "clients timers votes indexes",
  columns: 4,
  steps: [
    {
      text: "This is the story of the paper's Figure 8. S1 leads term 1. Its entry [x = 1|entry 2 1, entry 2 2] reaches only S2, and then S1 fails.",
      section: "§5.4.2",
      draws: "append_entries",
      begin: { servers: 5, settings: { ...CALM, append_batch_bytes_max: 1 }, client_us: 0 },
      before: (world) => world.elect(1),
      play(world) {
        world.act("request", { command: { set: ["x", "1"] }, server: 1 });
        world.lose(carries(2, 3, 4, 5));
        world.until({ event: "durable", node: 2, index: 2 });
        world.act("stop", { server: 1 });
      },
    },
    {
      text: "S3 and S4 elect S5 for term 2. It appends [another entry|entry 2 5] at index 2, and fails before any other server has it.",
      draws: "request_vote request_vote_reply",
      seconds: 4,
      never: rivals(5),
      play(world) {
        world.lead(5);
        world.lose(({ from }) => from === 5);
        world.wait(8);
        world.act("stop", { server: 5 });
      },
    },
    {
      text: "S1 is back, and leads term 3. It copies [x = 1|entry 2 1, entry 2 2, entry 2 3, entry 2 4] to S3 and S4. Four of five have it now. But S1 does not commit it. Why not?",
      draws: "append_entries",
      seconds: 4,
      before(world) {
        world.never(rivals(1));
        world.act("resume", { server: 1 });
        world.lead(1);
      },
      never: rivals(1),
      play(world) {
        const reply = { kind: "append_entries_reply", success: true, index: 2 };
        world.until({ event: "message_received", node: 1, message: reply }, 2);
        world.insist([3, 4].every((id) => world.server(id).log.length === 2) && world.server(2).log.length === 3);
      },
    },
    {
      text: "Suppose S1 fails now, and S5 comes back. [Its last entry|entry 2 5] has a later term than [those of S3 and S4|entry 2 3, entry 2 4], so they elect it.",
      section: "§5.4.1",
      draws: "request_vote request_vote_reply",
      seconds: 5,
      never: rivals(5),
      play(world) {
        swapS1ForS5(world);
        world.lead(5);
      },
    },
    {
      text: "S5 replaces x = 1 [in their logs|entry 2 2, entry 2 3, entry 2 4]. It was on a majority, and is lost. That is why S1 could not call it committed.",
      section: "§5.4.2",
      draws: "append_entries",
      seconds: 5,
      play: (world) => world.settle(),
    },
    {
      text: "Back to before. This time [S1's own entry, of term 3|entry 3], reaches a majority. Now S5 cannot win, so S1 commits that entry, and x = 1 with it.",
      section: "§5.4.2",
      seconds: 3.5,
      after: 2,
      play: (world) => world.until({ event: "committed", node: 1 }),
    },
    {
      text: "So when is a write safe? When a majority has stored an entry of the leader's *current term*. That commits the entry, and all before it.",
      section: "§5.4.2",
      draws: "",
    },
  ],
  task: {
    text: "S1 has failed, and [S5] is back. Save [x = 1|entry 2 2, entry 2 3, entry 2 4]: get it committed.",
    hints: [
      "A server that has x = 1 must be elected before S5 is. Whose log is most up-to-date?",
      "Click on S2, and choose Time out.",
    ],
    hides: "clients votes indexes",
    acts: "time_out stop resume",
    pace: 40,
    waits: untilActed,
    after: 2,
    before: swapS1ForS5,
    solved: (view, { events }) => isSaved(view) && wasChosen(events),
    missed(view, { events }) {
      if (isSaved(view)) return `S${elected(events).node} won by chance, and S5 could have won as well. ${START_AGAIN}`;
      if (elected(events)?.node === 5) return `S5 was elected, and replaces x = 1 with its own entry. ${START_AGAIN}`;
      const refused = events.findLast((event) => event.reason === "log_outdated" && event.to !== 5);
      const why = refused && `S${refused.node} refuses S${refused.to}, because its own last entry has a later term.`;
      return !elected(events) && why && `${why} Try another server.`;
    },
    done: "The new leader has x = 1 in its log. When an entry of its own term is committed, that older one is, too.",
  },
};
