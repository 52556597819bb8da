// Plays what nodes have told: a recording, or a cluster that runs now. It answers the same requests as the lab (docs/internals/LAB.md),
// so the same player shows both.

import { createClocks } from "./clocks.js";
import { createFlights } from "./flights.js";
import { committedOf, follow, serversOf, unknownCluster } from "./follow.js";
import { createGaps } from "./gaps.js";

/** After so many events, the cluster is kept as it is, so that time can go back to it. */
const KEPT_EVERY = 500;
/** A cluster that runs tells this many events before the oldest are forgotten. */
const EVENTS_MAX = 100_000;
/** What happens in a cluster that runs is shown this much later, when all nodes have told it. */
const DELAY_US = 200_000;

/**
 * `clock()` is the present time of a cluster that runs, in microseconds; a recording has none. `act(action)` carries an action
 * out, and `leave(request)` is called when a run of the lab is loaded instead.
 */
export function createTape({ clock = null, act = null, leave }) {
  const place = createClocks();
  const flights = createFlights();
  const gaps = createGaps();
  // What was told: `{at_us, event}` by time. `kept` has the cluster before some of them.
  let told = [];
  let kept = [{ next: 0, cluster: unknownCluster() }];
  let cluster = unknownCluster();
  // The first event that has not been played.
  let next = 0;
  let now_us = 0;
  let heard_us = 0;
  let common = false;
  let drawn = "";
  const tape = {
    take,
    call,
    edge,
    cluster: () => cluster,
    /** How many times slower than real time it is played. */
    slowdown: 1,
    /** Whether the present is shown. */
    following: clock !== null,
    /** How many messages are drawn, and how many there were: `{seen, all}`. */
    sampled: null,
    /** What people have done to the nodes, by their numbers. */
    conditions: new Map(),
  };

  /** Takes in an event or a status, as nodes tell them and as recordings have them. */
  function take(event) {
    if (event.event === "recording") {
      common = event.common_clock === true;
      return;
    }
    if (clock) heard_us = clock();
    const at_us = Math.max(common ? event.at_us : place(event, heard_us), clock ? now_us : 0);
    if (!clock) heard_us = at_us;
    const item = { at_us, event };
    let position = told.length;
    while (position > next && told[position - 1].at_us > at_us) position -= 1;
    told.splice(position, 0, item);
    gaps.take(event, heard_us);
    if (event.event.startsWith("message_")) flights.take(event, at_us, hasSender(event));
    while (kept.at(-1).next > position) kept.pop();
  }

  /** Whether the node that sent a message tells so itself. */
  const senders = new Set();
  function hasSender({ event, from }) {
    if (event === "message_sent") senders.add(from);
    return senders.has(from);
  }

  /** How far time has come. */
  function edge() {
    return clock ? Math.max(0, clock() - DELAY_US) : (told.at(-1)?.at_us ?? 0);
  }

  /** Plays through a moment, and returns what happened. */
  function advance(to_us) {
    const end_us = edge();
    const target = tape.following && tape.slowdown === 1 ? end_us : Math.min(to_us, end_us);
    const events = [];
    now_us = Math.max(now_us, target);
    while (next < told.length && told[next].at_us <= now_us) {
      const { at_us, event } = told[next];
      if (next - kept.at(-1).next >= KEPT_EVERY) kept.push({ next, cluster: structuredClone(cluster) });
      events.push(...retold(event, at_us));
      follow(cluster, event);
      next += 1;
    }
    if (clock && told.length > EVENTS_MAX) forget();
    return { now_us, events, changed: hasMoved() };
  }

  /** The event as the story and the timeline take it. A status tells what has changed since the last one. */
  function retold(event, at_us) {
    if (event.event === "disconnected") {
      return cluster.servers[event.node]?.role === "stopped" ? [] : [{ ...event, at_us }];
    }
    if (event.event !== "status") return [{ ...event, at_us }];
    const { node_id: node, term, role, leader_id } = event;
    const before = cluster.servers[node];
    const events = [];
    if (before?.role === "stopped" && before.term) events.push({ event: "started", node, term, at_us });
    if (before?.role !== role || before.term !== term || before.leader_id !== leader_id) {
      events.push({ event: "role_changed", node, term, at_us, from: before?.role ?? "follower", role, leader_id });
    }
    return events;
  }

  function seek(to_us) {
    const target = Math.max(0, Math.min(to_us, edge()));
    if (clock) tape.following = target >= edge() - DELAY_US;
    if (target < now_us) {
      const first = told.findIndex((item) => item.at_us > target);
      const wanted = first < 0 ? told.length : first;
      const from = kept.findLast((one) => one.next <= wanted) ?? kept[0];
      cluster = structuredClone(from.cluster);
      next = from.next;
      now_us = target;
    }
    return { ...advance(target), events: [] };
  }

  /** Begins from the beginning, before anything is told. */
  function rewind() {
    [{ next, cluster }] = structuredClone(kept.slice(0, 1));
    now_us = 0;
    return { now_us, events: [] };
  }

  /** Goes on to the next thing that happened. */
  function step() {
    tape.following = false;
    const item = told[next];
    return item && item.at_us <= edge() ? advance(item.at_us) : { now_us, events: [] };
  }

  function forget() {
    const first = kept.findIndex((one) => one.next >= EVENTS_MAX / 4);
    if (first < 1) return;
    const gone = kept[first].next;
    told = told.slice(gone);
    kept = kept.slice(first).map((one) => ({ ...one, next: one.next - gone }));
    next -= gone;
  }

  /** Whether other messages are drawn than before. */
  function hasMoved() {
    const before = drawn;
    drawn = flights
      .at(now_us, tape.slowdown)
      .messages.map((message) => message.id)
      .join();
    return before !== drawn;
  }

  function view() {
    const { messages, seen, all } = flights.at(now_us, tape.slowdown);
    tape.sampled = { seen, all: all + gaps.missing(now_us - 1e6 / tape.slowdown, now_us) };
    const servers = serversOf(cluster);
    for (const server of servers) {
      const condition = tape.following ? tape.conditions.get(server.node_id) : null;
      if (condition) Object.assign(server, { paused: condition.is_paused, isolated: condition.is_isolated });
      if (condition?.is_running === false) server.role = "stopped";
    }
    return {
      now_us,
      seed: 0,
      servers,
      messages,
      links: cutLinks(servers),
      clients: [],
      loss_permille: 0,
      settings: { one_way_us: 0, disk_us: 0 },
      committed: committedOf(servers),
      violations: [],
      scene: null,
      // The nodes to which people may do something now.
      offers: tape.following ? [...tape.conditions.keys()] : [],
    };
  }

  /** All connections of the nodes that people have cut off. */
  function cutLinks(servers) {
    const ids = servers.map((server) => server.node_id);
    const alone = (id) => tape.following && tape.conditions.get(id)?.is_isolated;
    const pairs = ids.flatMap((from) =>
      ids.filter((to) => to !== from && (alone(from) || alone(to))).map((to) => ({ from, to })),
    );
    return pairs.map((pair) => ({ ...pair, cut: true, delay_us: 0 }));
  }

  /** What was told, as a recording. */
  function recording() {
    const head = { event: "recording", version: 1, by: "the page", common_clock: true };
    return [head, ...told.map(({ at_us, event }) => ({ ...event, at_us }))]
      .map((event) => `${JSON.stringify(event)}\n`)
      .join("");
  }

  function call(request) {
    switch (request.do) {
      case "view":
        return view();
      case "advance":
        return advance(request.to_us);
      case "seek":
        return seek(request.to_us);
      case "step":
        return step();
      case "load":
        return request.run ? leave(request) : rewind();
      case "act":
        return act?.(request.action) ?? { error: "This is a recording: what happened cannot be changed." };
      case "run":
        return { recording };
      case "scenes":
        return { scenes: [] };
      default:
        return { error: "A cluster does not know this." };
    }
  }

  return tape;
}
