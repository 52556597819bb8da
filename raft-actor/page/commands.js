// What the keys and some buttons do. Letters as in RaftScope.

import { newestLeader } from "./members.js";
import { SLOWDOWN } from "./player.js";

const BACK_US = 10_000;

/** The commands by the names that keys.js uses. */
export function createCommands(player, { help, scene }) {
  const each = (servers, act) => servers.forEach((server) => player.act({ act, server: server.node_id }));
  const speed = (factor) => () => player.setSlowdown(player.slowdown / factor);

  return {
    toggle: () => player.toggle(),
    next() {
      player.pause();
      player.next();
    },
    back() {
      player.pause();
      player.seek(player.now_us - BACK_US);
    },
    faster: speed(2),
    slower: speed(0.5),
    usual_speed: () => player.setSlowdown(SLOWDOWN.usual),
    request: () => player.act({ act: "request" }),
    restart_leader() {
      const leader = newestLeader(player.view);
      if (leader) player.act({ act: "restart", server: leader.node_id });
    },
    spread_timers: () => player.act({ act: "spread_timers" }),
    align_timers: () => player.act({ act: "align_timers" }),
    resume_all() {
      each(
        player.view.servers.filter((server) => server.role === "stopped"),
        "resume",
      );
      each(
        player.view.servers.filter((server) => server.paused),
        "unpause",
      );
    },
    /** A leader whose followers miss entries, or have others. */
    replication() {
      player.pause();
      scene("log_replication");
    },
    fork: () => player.fork(),
    help,
  };
}
