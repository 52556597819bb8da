// Nodes tell the time by clocks of their own, and their streams arrive with different delays. This merges their events into
// one line of time, on which a message is sent before it is received.

/** What identifies a message, for its sender and its receiver alike. */
export const messageKey = ({ from, to, message }) =>
  `${from}>${to} ${message.kind} ${message.term} ${message.round ?? ""} ${message.index ?? ""}`;

/** In a recording, the cause of an event stands at most this many lines below it. */
const LOOK_AHEAD = 2000;
/** Sent messages that are remembered until they arrive. */
const REMEMBERED_MAX = 5000;
/** How much slower than the page's clock that of a node may run. */
const DRIFT = 0.0005;
/** Messages of these kinds are repeated word for word, so a later one looks like the one that was received. */
const REPEATED = /^(pre_vote|timeout_now)/;
/** Where a cause cannot be told for certain, one is accepted only within this time. */
const SAME_US = 100_000;
/** Maximum time for which a follower's news of a commit waits for the stream of a running leader. */
const AWAITED_US = 1_000_000;
/** Maximum delay of a stream that is not taken for a restart of its node. */
const DELAY_US_MAX = 2_000_000;

/**
 * Calls `emit(event, at_us)` for each event in the merged order. It adds an event `restarted` where the clock of a node has
 * begun anew.
 */
export function createOrder(emit) {
  // For each node: the events that wait, its clock, and whether it is known to be down.
  const nodes = new Map();
  // Sent messages that wait, and those that were emitted and have not arrived.
  const waiting = new Map();
  const emitted = new Set();
  // The highest commit index that was emitted, and the node that has last sent AppendEntries.
  let committed = 0;
  let leader = null;
  let number = 0;
  // The latest time that a recording has reached, and the time of day at its beginning.
  let reached_us = 0;
  let first_unix_ms = null;

  /** Takes in an event. `now_us` is when it was heard; a recording does not tell that. */
  function take(event, now_us) {
    // What people do to a node does not wait for the events of that node.
    const id = event.event.startsWith("fault") ? "faults" : (event.node ?? event.node_id);
    if (!nodes.has(id)) nodes.set(id, { queue: [], clock: null, resumed: false, down: false });
    const node = nodes.get(id);
    if (event.unix_ms) {
      first_unix_ms ??= event.unix_ms - reached_us / 1000;
      reached_us = Math.max(reached_us, Math.round((event.unix_ms - first_unix_ms) * 1000));
    }
    const item = { event, number: ++number, heard_us: now_us ?? reached_us, clock: null };
    if (event.event === "status") {
      Object.assign(item, { after_stop: node.down });
      Object.assign(node, { resumed: true, down: false });
    } else if (event.event === "disconnected") {
      node.down = true;
      // A stopped node whose HTTP server still runs tells its last status to every new stream.
      if (node.queue.at(-1)?.after_stop) return void node.queue.pop();
    } else if (event.at_us !== undefined && event.term !== undefined) {
      readClock(node, item, now_us !== undefined);
    }
    node.queue.push(item);
    if (event.event === "stopped") Object.assign(node, { clock: null, down: true });
    if (event.event === "message_sent" && !waiting.has(messageKey(event))) waiting.set(messageKey(event), item);
    if (now_us === undefined) release((first) => first.number <= number - LOOK_AHEAD);
  }

  /** Learns from an event how far the clock of its node is behind the line of time. */
  function readClock(node, item, is_live) {
    const { event, heard_us } = item;
    if (node.clock && node.resumed && hasRestarted(node.clock, item)) {
      node.clock = null;
      node.queue.push({ ...item, event: { event: "restarted", node: event.node } });
    }
    node.resumed = false;
    const clock = (node.clock ??= { behind_us: heard_us - event.at_us, heard_us });
    // Nothing is heard before it happens, so the quickest event tells most.
    if (is_live)
      clock.behind_us = Math.min(clock.behind_us + (heard_us - clock.heard_us) * DRIFT, heard_us - event.at_us);
    Object.assign(clock, { heard_us, last_us: event.at_us });
    item.clock = clock;
    reached_us = Math.max(reached_us, timeOf(item));
  }

  /** Emits events, the earliest first, as long as `isDue(item, at_us)`. Of a running cluster, more may come after `until_us`. */
  function release(isDue, until_us = Infinity) {
    for (;;) {
      const heads = [...nodes.values()].filter(({ queue }) => queue.length).map(({ queue }) => queue);
      // Only a damaged recording lets all nodes wait for each other.
      const free = heads.filter((queue) => !causeOf(queue[0]) && !awaitsCommit(queue[0], until_us));
      if (!free.length && heads.some((queue) => awaitsCommit(queue[0], until_us))) return;
      const queue = (free.length ? free : heads).reduce(
        (best, one) => (best && headTime(best) <= headTime(one) ? best : one),
        null,
      );
      if (!queue || !isDue(queue[0], headTime(queue))) return;
      const at_us = Math.round(headTime(queue));
      const item = queue.shift();
      note(item);
      emit(item.event, at_us);
    }
  }

  /** The waiting event that has to come before `item`, if there is one. */
  function causeOf(item) {
    if (!item.clock) return null;
    if (item.event.event === "committed") return commitOf(item);
    return item.event.event === "message_received" ? sendingOf(item) : null;
  }

  /** A follower may learn of a commit by a notice that no event tells of. */
  function commitOf(item) {
    const { node, index } = item.event;
    if (index <= committed || node === leader) return null;
    const cause = nodes.get(leader)?.queue.find(({ event }) => event.event === "committed" && event.index >= index);
    return cause && timeOf(cause) - timeOf(item) < SAME_US ? cause : null;
  }

  /** Whether a follower tells of a commit that its leader has not told yet, because the leader's stream is late. */
  function awaitsCommit(item, until_us) {
    const { event, node, index } = item.event;
    if (event !== "committed" || index <= committed || node === leader) return false;
    return nodes.get(leader)?.down === false && until_us - timeOf(item) < AWAITED_US;
  }

  /** Also sets the clock of the receiver to after the sending. */
  function sendingOf(item) {
    const key = (item.key ??= messageKey(item.event));
    const sent = emitted.has(key) ? null : waiting.get(key);
    if (!sent) return null;
    const early_us = timeOf(sent) - timeOf(item);
    if (REPEATED.test(item.event.message.kind)) return early_us < SAME_US ? sent : null;
    item.clock.behind_us += Math.max(0, early_us + 1);
    return sent;
  }

  function note(item) {
    const { event } = item;
    if (event.event === "committed") committed = Math.max(committed, event.index);
    if (event.event === "status" && event.role === "leader") [leader, committed] = [event.node_id, event.commit_index];
    if (event.event === "message_received" && event.message.kind === "append_entries") leader = event.from;
    if (event.event === "message_received") emitted.delete(item.key ?? messageKey(event));
    if (event.event !== "message_sent") return;
    if (event.message.kind === "append_entries") leader = event.node;
    const key = messageKey(event);
    if (waiting.get(key) === item) waiting.delete(key);
    emitted.add(key);
    if (emitted.size > REMEMBERED_MAX) emitted.delete(emitted.values().next().value);
  }

  return { take, releaseThrough: (until_us) => release((_, at_us) => at_us <= until_us, until_us) };
}

const timeOf = ({ event, clock, heard_us }) => (clock ? event.at_us + clock.behind_us : heard_us);

/** An event without a time of its own, such as a status, is not later than the next one of its node. */
function headTime(queue) {
  const timed = queue[0].clock ? null : queue.find((item) => item.clock);
  return Math.min(timeOf(queue[0]), timed ? timeOf(timed) : Infinity);
}

/** Whether the clock of a node has begun anew while nothing was heard of it. */
function hasRestarted(clock, { event, heard_us }) {
  const gap_us = heard_us - clock.heard_us;
  return event.at_us < clock.last_us || (event.at_us < gap_us && event.at_us < clock.last_us + gap_us - DELAY_US_MAX);
}
