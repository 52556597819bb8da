// Changing the membership.

import { electAndWrite } from "./shared.js";

export const membership = {
  name: "membership",
  title: "Changing the members",
  hides: "clients timers voted indexes",
  columns: 5,
  steps: [
    {
      text: "Three servers are to become five. They cannot all switch at once: two of the old three, and three of the new five, could each elect a leader.",
      section: "§6",
      begin: { servers: 3 },
      before: (world) => electAndWrite(world, 1),
    },
    {
      text: "So it happens in steps. First, [S4] and [S5] join as *learners*: they get the whole log, but have no vote.",
      section: "§6",
      draws: "append_entries",
      seconds: 4,
      play(world) {
        world.act("membership", { voters: [1, 2, 3, 4, 5] });
        world.until({ event: "appended", node: 4 });
        world.until({ event: "appended", node: 5 });
        world.wait(2);
      },
    },
    {
      text: "Then [an entry|entry 4] begins the *joint consensus*. Each decision now needs two majorities: two of the old three, and three of the new five.",
      section: "§6",
      draws: "append_entries",
      seconds: 4,
      play(world) {
        world.until({ event: "configuration_changed", node: 1, voters_outgoing: [1, 2, 3] });
        world.until({ event: "durable", index: 4 }, 5);
      },
    },
    {
      text: "Once that is committed, [another entry|entry 5] leaves only the new majority. At no moment could the old and the new members decide apart.",
      section: "§6",
      draws: "append_entries",
      seconds: 5,
      play: (world) => world.settle(),
    },
  ],
  task: {
    text: "Remove [S1], the leader, from the cluster.",
    hints: ["Press Servers, at the top. In the row of S1, choose “is out”. Then press Change the members."],
    tools: "servers",
    acts: "stop resume",
    pace: 30,
    begin: { servers: 5 },
    before: (world) => world.elect(1),
    solved: ({ servers }) =>
      servers.slice(1).some(
        ({ role, voters, learners, changing_to }) =>
          role === "leader" && !changing_to && ![...voters, ...learners].includes(1),
      ),
    missed({ servers }, { events }) {
      const leader = servers.find((server) => server.role === "leader");
      if (leader?.changing_to || (leader && ![...leader.voters, ...leader.learners].includes(1))) return null;
      if (servers[0].role === "stopped") return "A stopped server is still a member. Change the members under Servers.";
      const has_changed = leader && events.some((event) => event.event === "configuration_changed" && event.index > 1);
      return has_changed && "The members have changed, but S1 is still one of them. Choose that it is out.";
    },
    done: "S1 led until the new members were committed. Then one of them took over.",
  },
};
