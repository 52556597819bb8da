// What consensus is for.

import { CALM, leads, rivals } from "./shared.js";

const stopped = (servers) => servers.filter((server) => server.role === "stopped").length;

export const consensus = {
  name: "consensus",
  title: "What Raft is for",
  hides: "logs timers terms votes tabs",
  steps: [
    {
      text: "This is [a server|server 1]. It keeps one value, x, for [its client|client].",
      hides: "logs timers terms votes tabs roles",
      begin: { servers: 1 },
      before: (world) => world.wait(10),
    },
    {
      text: "The client sends [x = 1|trip]. The server stores it, and answers.",
      hides: "logs timers terms votes tabs roles",
      seconds: 3.5,
      play(world) {
        world.send(1);
        world.answer();
      },
    },
    {
      text: "But one server can fail. Now the client asks for x, and gets [no answer|client].",
      hides: "logs timers terms votes tabs roles",
      play(world) {
        world.act("stop", { server: 1 });
        world.wait(3);
        world.act("request", { command: { get: "x" }, server: 1 });
        world.until({ event: "client_answer" });
      },
    },
    {
      text: "So we take five servers, and each is to keep a copy of x. One is [the *leader*|leader], and the others follow it.",
      begin: { servers: 5, settings: CALM },
      before: (world) => world.elect(1),
    },
    {
      text: "The client sends [x = 1|trip] to the leader.",
      draws: "",
      seconds: 2,
      play: (world) => world.send(1),
    },
    {
      text: "The leader passes it on, and the others store it. It is pale, because it is not safe yet.",
      draws: "append_entries",
      play: (world) => world.until({ event: "durable", index: 2 }, 5),
    },
    {
      text: "They confirm. When three of the five have it, a *majority*, this write is safe. Only then [the client|client] gets its answer.",
      draws: "append_entries_reply",
      seconds: 3.5,
      play: (world) => world.answer(),
    },
    {
      text: "The leader tells the others that it is safe. Now x is 1 on all five.",
      draws: "heartbeat",
      play: (world) => world.until({ event: "applied", index: 2 }, 4),
    },
    {
      text: "Two servers fail, and the leader is one of them.",
      draws: "",
      seconds: 0.5,
      play(world) {
        world.act("stop", { server: 1 });
        world.act("stop", { server: 3 });
        world.wait(20);
      },
    },
    {
      text: "Three servers are still a majority. They elect a new leader: [S4].",
      draws: "request_vote request_vote_reply",
      never: rivals(4),
      play(world) {
        world.act("time_out", { server: 4 });
        world.until(leads(4));
      },
    },
    {
      text: "S4 knows x, and tells [the client|client]. Five servers agree, and act like one that does not fail. This is *consensus*.",
      section: "§2",
      draws: "",
      seconds: 5,
      before: (world) => world.until({ event: "committed", node: 4, index: 3 }),
      play(world) {
        world.act("request", { command: { get: "x" } });
        world.answer();
      },
    },
  ],
  task: {
    text: "How many servers may fail? Stop them until no write succeeds.",
    hints: [
      "Click on a follower, and choose Stop. Then press Send a request, and watch the client.",
      "Do the same with a second follower, and with a third.",
    ],
    tools: "request",
    acts: "stop resume",
    pace: 40,
    begin: { servers: 5 },
    before: (world) => world.elect(1),
    solved({ servers, clients, now_us }) {
      const is_stuck = clients.some(({ waiting }) => waiting && now_us - waiting.since_us > 60_000);
      return stopped(servers) >= 3 && (is_stuck || servers.every((server) => server.role !== "leader"));
    },
    missed({ servers, clients }, { events }) {
      if (clients.some((client) => client.waiting)) return null;
      if (stopped(servers) >= 3) return "The leader still runs. Send a request, and see whether it succeeds.";
      const last = events.findLast((event) => event.event === "stopped" || event.answer);
      return (
        last?.answer && `That write succeeded: ${5 - stopped(servers)} of 5 servers are a majority. Stop one more.`
      );
    },
    done: "Two of five may fail. The third is one too many, because every write needs three of the five.",
  },
};
