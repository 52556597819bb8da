// Plays what nodes have told: a recording, or a cluster that runs now. It answers the same requests as the lab (docs/internals/LAB.md),
// so the same player shows both.

import { createFlights } from "./flights.js";
import { SILENT_US, committedOf, entriesPerSecond, follow, isOwn, serversOf, unknownCluster } from "./follow.js";
import { createOrder } from "./order.js";
import { countThrough } from "./sorted.js";
import { withStanding } from "./standing.js";

/** After so many events, the cluster is kept as it is, so that time can go back to it. */
const KEPT_EVERY = 2000;
/** Events of a cluster that runs which are kept. Older ones are forgotten. */
const EVENTS_MAX = 50_000;
/** What happens in a cluster that runs is shown this much later, when all nodes have told it. */
const DELAY_US = 300_000;
/** Entries per second on the screen above which single ones cannot be followed, and below which they can again. */
const BUSY = { from: 10, until: 5 };
/** How often the view changes although nothing happens, because it tells how long nodes have been silent. */
const REFRESH_US = 250_000;

/**
 * `clock()` is the present time of a cluster that runs, in microseconds; a recording has none. `act(action)` carries an action
 * out, and `leave(request)` is called when a run of the lab is loaded instead.
 */
export function createTape({ clock = null, act = null, leave }) {
  const order = createOrder(append);
  const flights = createFlights();
  // The events in their order, each with its time on the tape. `kept` has the cluster before some of them.
  let told = [];
  let kept = [{ next: 0, at_us: 0, cluster: unknownCluster() }];
  // The cluster after all events, and after those that were played.
  const newest = unknownCluster();
  let cluster = unknownCluster();
  // The first event that has not been played. Negative if it is forgotten.
  let next = 0;
  let now_us = 0;
  // No new event is earlier than this.
  let settled_us = 0;
  let head = {};
  let epoch_ms = null;
  let busy = false;
  let drawn = "";
  const tape = {
    take,
    call,
    edge,
    forget,
    present,
    /** Says that a recording has no more events. */
    finish: () => order.releaseThrough(Infinity),
    isEmpty: () => !Object.keys(newest.servers).length,
    /** How many times slower than real time it is played. */
    slowdown: 1,
    /** Whether the present is shown. */
    following: clock !== null,
    /** Whether there are more messages than are drawn. */
    sampled: false,
    /** What people have done to the nodes, by their numbers. */
    conditions: new Map(),
  };

  /**
   * Takes in an event or a status, as nodes tell them and as recordings have them. The tape owns it from then on. Of a running
   * cluster, it may be known to have happened `ago_us` earlier.
   */
  function take(event, ago_us = 0) {
    if (event.event === "recording") {
      head = event;
    } else if (head.common_clock === true) {
      // A simulation knows that the process has ended. The page only knows that it has lost the connection.
      if (event.event === "disconnected" && head.by !== "the page") event.ended = true;
      append(event, event.at_us ?? 0);
    } else if (clock) {
      order.take(event, clock() - ago_us);
      settle();
      if (told.length > EVENTS_MAX) forget(EVENTS_MAX * 0.8);
    } else {
      order.take(event);
    }
  }

  /** Puts what all nodes of a running cluster have told by now in its order. */
  function settle() {
    if (!clock) return;
    const until_us = edge();
    order.releaseThrough(until_us);
    settled_us = Math.max(settled_us, until_us + 1);
  }

  function append(event, at_us) {
    const id = event.node ?? event.node_id;
    const server = newest.servers[id];
    // It is a node of another group.
    if (["disconnected", "denied", "checked"].includes(event.event) && !server) return;
    if (server?.silent && isOwn(event) && event.event !== "answers") append({ event: "answers", node: id }, at_us);
    event.at_us = settled_us = Math.max(at_us, settled_us);
    if (told.length - kept.at(-1).next >= KEPT_EVERY)
      kept.push({ next: told.length, at_us: told.at(-1).at_us, cluster: structuredClone(newest) });
    told.push(event);
    follow(newest, event);
    if (event.unix_ms) epoch_ms ??= event.unix_ms - event.at_us / 1000;
    if (event.event.startsWith("message_")) flights.take(event, newest.servers[event.from]?.told);
    if (event.event === "message_sent" && !clock) noticeSilence(newest.servers[event.to], event.at_us);
  }

  /** Nobody can ask the nodes of a recording. One is silent if it tells nothing although messages are sent to it. */
  function noticeSilence(server, at_us) {
    if (server?.told && !server.silent && server.role !== "stopped" && at_us - server.asked_us > SILENT_US)
      append({ event: "silent", node: server.node_id, quiet_us: at_us - server.heard_us }, at_us);
  }

  /** Forgets the oldest events, so that about `left` remain. */
  function forget(left) {
    const first = kept.findLastIndex((one) => one.next <= told.length - left);
    if (first < 1) return;
    const gone = kept[first].next;
    told = told.slice(gone);
    kept = kept.slice(first).map((one) => ({ ...one, next: one.next - gone }));
    next -= gone;
    flights.forget(kept[0].at_us);
  }

  /** How far time has come. */
  function edge() {
    return clock ? Math.max(0, clock() - DELAY_US) : settled_us;
  }

  /** Plays through a moment, and returns what happened. */
  function advance(to_us) {
    const end_us = edge();
    settle();
    const events = [];
    if (next < 0) {
      goBackTo(kept[0]);
      // In place of the forgotten events, each node tells its status.
      for (const server of Object.values(cluster.servers).filter((one) => one.told && one.role !== "stopped"))
        events.push({ ...structuredClone(server), event: "status", at_us: now_us, cluster: cluster.name });
    }
    now_us = Math.max(now_us, tape.following && tape.slowdown === 1 ? end_us : Math.min(to_us, end_us));
    for (; next < told.length && told[next].at_us <= now_us; next += 1) {
      events.push(told[next]);
      follow(cluster, told[next]);
    }
    return { now_us, events, changed: hasMoved() };
  }

  function goBackTo(one) {
    cluster = structuredClone(one.cluster);
    ({ next, at_us: now_us } = one);
  }

  function seek(to_us) {
    const target = Math.max(kept[0].at_us, Math.min(to_us, edge()));
    if (clock) tape.following = target >= edge() - DELAY_US;
    const from = kept[countThrough(kept, target) - 1];
    if (target < now_us || from.next > next) goBackTo(from);
    return { ...advance(target), events: [] };
  }

  /** Begins from the beginning, before anything is told. */
  function rewind() {
    if (!kept[0].at_us) goBackTo(kept[0]);
    else next = -1;
    return { now_us, events: [] };
  }

  /** Goes on to the next thing that happened. */
  function step() {
    tape.following = false;
    return advance(told[Math.max(0, next)]?.at_us ?? now_us);
  }

  /** Whether the view is another one than before, although no event may have been played. */
  function hasMoved() {
    const before = drawn;
    const { messages } = flights.at(now_us, tape.slowdown, busy);
    drawn = `${Math.floor(now_us / REFRESH_US)} ${messages.map((message) => message.id)}`;
    return before !== drawn;
  }

  function view() {
    const entries_per_second = entriesPerSecond(cluster, now_us);
    busy = entries_per_second / tape.slowdown > (busy ? BUSY.until : BUSY.from);
    const { messages, sampled } = flights.at(now_us, tape.slowdown, busy);
    tape.sampled = sampled || busy;
    const state = stateOf(cluster, now_us, { entries: !busy, is_present: tape.following });
    const { servers, links } = state;
    for (const message of messages)
      message.lost = links.some(({ from, to }) => from === message.from && to === message.to);
    return {
      ...state,
      seed: 0,
      // A message is drawn for longer than it took, so one that has arrived would be seen to cross a later cut.
      messages: messages.filter(({ lost, unreceived }) => unreceived || !lost),
      clients: [],
      loss_permille: 0,
      settings: { one_way_us: 0, disk_us: 0 },
      committed: committedOf(servers),
      violations: [],
      scene: null,
      // The nodes to which people may do something now.
      offers: tape.following ? [...tape.conditions.keys()] : [],
      // The earliest moment that is kept, and the time of day at 0, if it is known.
      begins_us: kept[0].at_us,
      epoch_ms,
      is_past: clock !== null && !tape.following,
      busy,
    };
  }

  /** The part of a view that the health of the cluster depends on. */
  function stateOf(of, at_us, { entries, is_present }) {
    const is_live = clock !== null;
    const all = serversOf(of, at_us, { entries, is_live });
    for (const server of all)
      if (is_present && tape.conditions.get(server.node_id)?.is_running === false)
        Object.assign(server, { role: "stopped", down: "stopped" });
    const servers = withStanding(all, at_us, is_live);
    const links = cutLinks(
      of,
      servers.map((server) => server.node_id),
    );
    const entries_per_second = entriesPerSecond(of, at_us);
    return { now_us: at_us, servers, links, is_live, entries_per_second, commit_index: of.commit_index };
  }

  /** The same for the present of a running cluster, and its `name`, whatever is played. */
  function present() {
    settle();
    return { ...stateOf(newest, edge(), { entries: false, is_present: true }), name: newest.name };
  }

  /** The directions of links that faults have cut. */
  function cutLinks(of, ids) {
    const faults = Object.values(of.faults);
    const isCut = (from, to) =>
      faults.some(
        ({ kind, node, links = [] }) =>
          (kind === "isolate" && (node === from || node === to)) || links.some(([a, b]) => a === from && b === to),
      );
    return ids.flatMap((from) =>
      ids.filter((to) => to !== from && isCut(from, to)).map((to) => ({ from, to, cut: true, delay_us: 0 })),
    );
  }

  /** What is kept, as the lines of a recording that begins at 0. */
  function recording() {
    const [{ at_us: first_us, cluster: first }] = kept;
    const running = Object.values(first.servers).filter((one) => one.told && one.role !== "stopped");
    const statuses = running.map((server) => ({ ...server, event: "status", cluster: first.name }));
    const lines = [...statuses, ...Object.values(first.faults), ...told].map((event) => {
      const at_us = Math.max(first_us, event.at_us ?? 0);
      const unix_ms = event.event === "status" && epoch_ms ? Math.round(epoch_ms + at_us / 1000) : undefined;
      return { ...event, at_us: at_us - first_us, unix_ms };
    });
    const top = { event: "recording", version: 1, by: "the page", common_clock: true };
    return [top, ...lines].map((line) => `${JSON.stringify(line)}\n`);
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
