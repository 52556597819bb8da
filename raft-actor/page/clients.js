// The clients in the ring: what they ask travels to a server, and the answer travels back. There is one figure on each side of
// a wall, and it shows the latest request of the clients on that side.

import { keyed, set, setText, svg } from "./dom.js";
import { along, labelPlace } from "./geometry.js";
import { commandText, outcomeOf, serverName, shortened, writeText } from "./names.js";
import { distanceTo } from "./walls.js";

/** Half the size of a figure with its words. */
const RADIUS = 30;
/** Commands and answers that are drawn on their way at a time. */
const TRAVELLING_MAX = 6;

/** Draws the figures into `figures`, and what travels into `parcels`. `plan()` returns the places of servers and walls. */
export function createClients(figures, parcels, plan) {
  let sides = [];
  let trips = [];
  let placed = { plan: null, key: "", places: new Map() };

  function update(view) {
    const { walls, places } = plan();
    const sideOf = (server) => walls.findIndex(({ group }) => group.includes(server));
    const requests = view.clients
      .filter((client) => client.waiting || client.last)
      .map(({ id, waiting, last }) => requestOf(id, waiting, last, view.client_us ?? 0))
      .filter(({ server }) => places.has(server))
      .sort((a, b) => a.since_us - b.since_us);
    const latest = new Map(requests.map((request) => [sideOf(request.server), request]));
    if (!latest.size && !view.offers) latest.set(-1, null);
    const key = JSON.stringify(walls);
    if (placed.plan !== plan() || placed.key !== key) placed = { plan: plan(), key, places: new Map() };
    const placeOn = (side) => {
      if (!placed.places.has(side)) placed.places.set(side, freePlace(plan(), side));
      return placed.places.get(side);
    };
    sides = [...latest].map(([side, request]) => ({ side, request, place: placeOn(side) }));
    trips = requests
      .filter((request) => request.until_us > view.now_us)
      .slice(-TRAVELLING_MAX)
      .map((request) => ({ ...request, line: lineOf(placeOn(sideOf(request.server)), request.server, plan()) }));
    keyed(figures, sides, ({ side }) => side, makeFigure, drawFigure);
    keyed(parcels, trips, tripKey, makeParcel, () => {});
    animate(view.now_us);
  }

  function drawFigure(element, { request, place }) {
    const { body, line } = element.parts;
    set(body, "transform", `translate(${place.x.toFixed(1)} ${place.y.toFixed(1)}) scale(${plan().scale})`);
    set(element, "data-client", request?.id ?? 1);
    const { from, to } = request ? lineOf(place, request.server, plan()) : { from: place, to: place };
    set(line, "d", `M${from.x.toFixed(1)} ${from.y.toFixed(1)}L${to.x.toFixed(1)} ${to.y.toFixed(1)}`);
  }

  /** Moves what changes with time alone. */
  function animate(now_us) {
    for (const { side, request } of sides) {
      const element = figures.elements_by_key.get(String(side));
      const waits = request && (request.state === "waiting" || request.until_us > now_us);
      const state = waits ? "waiting" : (request?.state ?? "idle");
      const words = waits ? `${request.asks} …` : (request?.outcome ?? "");
      set(element, "class", `client ${state}`);
      set(element, "aria-label", `Client${request ? ` of ${serverName(request.server)}: ${words}` : ""}`);
      setText(element.parts.words, words);
    }
    for (const trip of trips) {
      const element = parcels.elements_by_key.get(tripKey(trip));
      const part = Math.max(0, 1 - (trip.until_us - now_us) / trip.takes_us);
      const at = along(trip.line, trip.state === "waiting" ? part : 1 - part);
      set(element, "display", part >= 1 ? "none" : null);
      set(element, "transform", `translate(${at.x.toFixed(1)} ${at.y.toFixed(1)}) scale(${plan().scale})`);
    }
  }

  return { update, animate };
}

/** The latest request of a client. `travels` is on its way until `until_us`. */
function requestOf(id, waiting, last, takes_us) {
  const { command, server } = waiting ?? last;
  const asks = command.set ? writeText(command.set.join("="), 8) : shortened(commandText(command), 11);
  const request = { id, server, asks, takes_us };
  if (waiting) {
    const until_us = takes_us ? (waiting.arrives_us ?? 0) : 0;
    return { ...request, state: "waiting", since_us: waiting.since_us, until_us, travels: asks };
  }
  Object.assign(request, { since_us: last.at_us, until_us: last.at_us + takes_us });
  // A server that does not run, or does not answer, sends nothing back.
  const is_unanswered = /does not run|no answer/.test(last.error);
  if (is_unanswered) request.until_us = 0;
  if (outcomeOf(last) === "unknown")
    return { ...request, state: "unknown", travels: "unknown", outcome: "? outcome unknown" };
  if (is_unanswered) return { ...request, state: "failed", outcome: "✗ no answer" };
  if (last.error) return { ...request, state: "failed", travels: "failed", outcome: `✗ ${asks} failed` };
  if (command.set) return { ...request, state: "answered", travels: "done", outcome: `✓ ${asks}` };
  const value = shortened(`${command.get} is ${last.answer.value ?? "not set"}`, 14);
  return { ...request, state: "answered", travels: value, outcome: `✓ ${value}` };
}

const tripKey = ({ id, state, travels }) => `${id} ${state} ${travels}`;

/** From the edge of a figure to the edge of a server. */
function lineOf(place, server, { places, edge, scale }) {
  const whole = { from: place, to: places.get(server) };
  const length = Math.hypot(whole.to.x - place.x, whole.to.y - place.y) || 1;
  return { from: along(whole, (20 * scale) / length), to: along(whole, 1 - edge / length) };
}

/** The middle of the ring if no wall is in the way; otherwise the place on this side that has most room. */
function freePlace(plan, side) {
  const { center, rx, ry, width, height, places, walls, edge, scale } = plan;
  if (places.size === 1) return { x: width - [...places.values()][0].x, y: center.y };
  if (!walls.length) return center;
  const radius = RADIUS * scale;
  const room = (point) =>
    Math.min(
      ...[point.x, width - point.x, point.y, height - point.y].map((distance) => distance - 1.3 * radius),
      ...[...places.values()].map(({ x, y }) => Math.hypot(x - point.x, y - point.y) - edge - 1.3 * radius),
      ...[...places.values()].map((place) => {
        const [x, y] = labelPlace(place, plan);
        return Math.hypot(place.x + x - point.x, place.y + y - point.y) - (plan.crowded ? 8 : 34) - radius;
      }),
      ...walls.map((wall, at) => {
        const behind = Math.sign(distanceTo(wall, places.get(wall.group[0])));
        return (at === side ? behind : -behind) * distanceTo(wall, point) - 1.4 * radius;
      }),
    );
  const steps = Array.from({ length: 25 }, (_, at) => (at - 12) / 9);
  const points = steps.flatMap((x) => steps.map((y) => ({ x: center.x + x * rx, y: center.y + y * ry })));
  const score = (point) => Math.min(room(point), 6) - Math.hypot(point.x - center.x, point.y - center.y) / 50;
  return points.reduce((best, point) => (score(point) > score(best) ? point : best));
}

function makeFigure() {
  const parts = { line: svg("path", { class: "line" }), words: svg("text", { class: "words", y: 31 }) };
  parts.body = svg(
    "g",
    {},
    svg("rect", { class: "screen", x: -23, y: -15, width: 46, height: 24, rx: 4 }),
    svg("path", { class: "base", d: "M-27 13H27" }),
    svg("text", { class: "name", y: 1 }, "client"),
    parts.words,
  );
  return Object.assign(svg("g", { role: "img" }, parts.line, parts.body), { parts });
}

function makeParcel({ state, travels }) {
  const width = 14 + 7.5 * [...travels].length;
  return svg(
    "g",
    { class: `trip ${state}`, "data-trip": state },
    svg("rect", { x: -width / 2, y: -11, width, height: 22, rx: 11 }),
    svg("text", { y: 4.5 }, travels),
  );
}
