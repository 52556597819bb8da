// Messages on their way, made of the events that they were sent and received. Real ones arrive within microseconds, and
// there are thousands of them: here they take long enough to be seen, and only some are drawn.

import { messageKey } from "./order.js";
import { countThrough } from "./sorted.js";

/** How long people see a message at least, in milliseconds on the screen. */
const SEEN_MS = 450;
/** How many messages with entries, heartbeats and replies are drawn, per second on the screen. */
const DRAWN_PER_SECOND = { usual: 90, busy: 24 };
/** Maximum number of messages that are looked at for one picture, and of those that are drawn. */
const LOOKED_AT_MAX = 4000;
const DRAWN_MAX = 80;
/** Messages of which is remembered that they wait for their arrival, or for a reply. */
const REMEMBERED_MAX = 5_000;
/** Entries that are drawn in a message. */
const ENTRIES_MAX = 3;

export function createFlights() {
  // By the time at which they were sent.
  let flights = [];
  // Those that have not arrived, and requests that may get a reply.
  const waiting = new Map();
  const latest = new Map();
  let number = 0;
  // How many requests each server has sent to each other.
  const requests = new Map();

  /** Takes in the events `message_sent` and `message_received`. `told` says whether the sender tells what it sends. */
  function take(event, told) {
    const key = messageKey(event);
    if (event.event === "message_sent") {
      remember(waiting, key, add(event));
    } else if (waiting.has(key)) {
      waiting.get(key).received_us = event.at_us;
      waiting.delete(key);
    } else if (!told) {
      add(event).received_us = event.at_us;
    }
  }

  function add(event) {
    const { from, to, message, at_us } = event;
    const reply = message.kind.endsWith("_reply");
    const cause = reply ? latest.get(requestKey({ from: to, to: from, message })) : null;
    const pair = `${from}>${to}`;
    if (!cause) requests.set(pair, (requests.get(pair) ?? 0) + 1);
    const flight = { id: ++number, event, at_us, received_us: null, cause, order: cause?.order ?? requests.get(pair) };
    if (!reply) remember(latest, requestKey(event), flight);
    flights.push(flight);
    return flight;
  }

  /** The messages of a VIEW, and whether some are left out: `{messages, sampled}`. A `busy` one gets few. */
  function at(now_us, slowdown, busy) {
    const second_us = 1e6 / slowdown;
    const least_us = (SEEN_MS / 1000) * second_us;
    const end = countThrough(flights, now_us);
    const recent = end - countThrough(flights, now_us - second_us);
    let step = 1;
    while (recent / step > DRAWN_PER_SECOND[busy ? "busy" : "usual"]) step *= 2;
    // Nothing that was sent long before is still seen, unless it was really under way for so long.
    const begin = Math.max(end - LOOKED_AT_MAX, countThrough(flights, now_us - 3 * second_us));
    const messages = [];
    for (let place = end - 1; place >= begin && messages.length < DRAWN_MAX; place -= 1) {
      const flight = flights[place];
      const { from, to, message } = flight.event;
      // Each message of an election is drawn.
      if (flight.order % step !== 0 && message.kind.startsWith("append_entries")) continue;
      const [sent_us, arrives_us] = drawn(flight, least_us);
      if (sent_us > now_us || arrives_us <= now_us) continue;
      const [entries, unreceived] = [busy ? [] : entriesOf(message), flight.received_us === null];
      messages.push({ id: flight.id, from, to, message, entries, sent_us, arrives_us, unreceived, real: true });
    }
    return { messages, sampled: step > 1 };
  }

  function forget(through_us) {
    flights = flights.slice(countThrough(flights, through_us));
  }

  return { take, at, forget };
}

function remember(map, key, value) {
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value);
}

/** When a message is seen to leave and to arrive. A reply leaves after the request has arrived. */
function drawn({ at_us, received_us, cause }, least_us) {
  const begin = cause ? Math.max(at_us, drawn(cause, least_us)[1]) : at_us;
  return [begin, begin + Math.max(least_us, (received_us ?? at_us) - at_us)];
}

/** The same for a request and its reply. */
const requestKey = ({ from, to, message }) => `${from}>${to} ${message.round ?? message.kind.replace("_reply", "")}`;

/** Contents are not told, but indexes and terms. Of a range that has several terms, only the last entry's is known. */
function entriesOf({ kind, entries, prev, last }) {
  if (kind !== "append_entries" || !entries) return [];
  const length = prev.term === last.term ? Math.min(entries, ENTRIES_MAX) : 1;
  return Array.from({ length }, (_, at) => ({
    index: last.index - length + 1 + at,
    term: last.term,
    kind: "command",
    text: "",
  }));
}
