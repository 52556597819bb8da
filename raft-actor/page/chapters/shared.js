// What the scripts and the tasks of several chapters need.

/** Timeouts that are far apart, so that no other server disturbs what a step shows. */
export const CALM = { election_ms_max: 900 };

/** The event that a message of this kind is sent. */
export const sent = (kind, more) => ({ event: "message_sent", message: { kind, ...more } });

/** The event that a server is elected. */
export const leads = (node) => ({ event: "role_changed", role: "leader", node });

/** Whether an event makes a candidate of any server but these. */
export const rivals =
  (...ids) =>
  (event) =>
    event.role === "candidate" && !ids.includes(event.node);

/** Makes a server the leader, and lets all servers apply "x = 1". */
export function electAndWrite(world, id) {
  world.elect(id);
  world.send(1);
  world.settle();
}

/** The server that was elected last during an attempt, or undefined. */
export const elected = (events) =>
  events.findLast((event) => event.event === "role_changed" && event.role === "leader");

/** Time stands still until the reader has done something. */
export const untilActed = (_, has_acted) => !has_acted;

export const START_AGAIN = "Press ↺ to start again.";
