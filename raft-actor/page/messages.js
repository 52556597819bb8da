// Messages on their way between the servers. Requests are filled, replies are outlined; entries travel as the boxes that
// they become in the log.

import { keyed, set, svg } from "./dom.js";
import { along, lane } from "./geometry.js";
import { messageType, serverName, termClass, writeText } from "./names.js";
import { distanceTo, wallBetween } from "./walls.js";

const ENTRIES_SHOWN = 3;
const BOX = 17;
/** Where on its way a lost message is seen to vanish, unless a wall stops it. */
const LOST_AT = 0.5;

/** Draws into `group`. `plan()` returns the places of the servers. */
export function createMessages(group, plan) {
  let messages = [];
  const still = matchMedia("(prefers-reduced-motion: reduce)");

  function update(view, selected) {
    messages = view.messages;
    keyed(group, messages, keyOf, make, (element, message) => {
      element.lane = lane(plan(), message.from, message.to);
      element.lost_at = lostAt(element.lane, wallBetween(plan().walls, message.from, message.to));
      element.marks = `${message.lost ? " lost" : ""}${selected?.message?.id === message.id ? " selected" : ""}`;
    });
    animate(view.now_us);
  }

  function animate(now_us) {
    for (const message of messages) {
      const element = group.elements_by_key.get(keyOf(message));
      if (!element?.lane) continue;
      const moved = position(message, now_us);
      const stretch = message.lost ? element.lost_at / LOST_AT : 1;
      // Without motion, a message is seen at three places on its way.
      const part = still.matches ? 0.2 + 0.3 * Math.min(2, Math.floor(moved * 3)) : moved;
      const at = along(element.lane, Math.min(message.lost ? LOST_AT : 1, part) * stretch);
      set(element.body, "transform", `translate(${at.x.toFixed(1)} ${at.y.toFixed(1)}) scale(${plan().scale})`);
      const { from } = element.lane;
      for (const [name, value] of [
        ["x1", from.x],
        ["y1", from.y],
        ["x2", at.x],
        ["y2", at.y],
      ]) {
        set(element.trail, name, value.toFixed(1));
      }
      set(element, "class", `${element.classes}${element.marks}${message.lost && part >= LOST_AT ? " vanished" : ""}`);
    }
  }

  /** The message next to a point of the picture, if one is within `reach` pixels. */
  function nearest(x, y, reach) {
    let best = null;
    let least = reach;
    for (const message of messages) {
      const element = group.elements_by_key.get(keyOf(message));
      const [, left, top] = element?.body.getAttribute("transform")?.match(/^translate\((\S+) ([^)]+)\)/) ?? [];
      const distance = Math.hypot(left - x, top - y);
      if (distance < least) [best, least] = [message, distance];
    }
    return best;
  }

  return { update, animate, nearest };
}

/** Another run has other messages under the same numbers. */
const keyOf = ({ id, sent_us, from, to, message }) => `${id} ${sent_us} ${from} ${to} ${message.kind}`;

/** After which part of its lane a lost message ends. */
function lostAt(line, wall) {
  if (!line || !wall) return LOST_AT;
  const [before, behind] = [line.from, line.to].map((point) => distanceTo(wall, point));
  return Math.max(0, Math.min(1, (Math.abs(before) - 12) / Math.abs(before - behind)));
}

function position(message, now_us) {
  const part = (now_us - message.sent_us) / Math.max(1, message.arrives_us - message.sent_us);
  return Math.max(0, Math.min(message.lost ? LOST_AT : 1, part));
}

function make(message) {
  const { kind } = message.message;
  const type = messageType(kind);
  const element = svg("g", { role: "button", tabindex: "-1", "aria-label": describe(message) });
  element.classes = `message ${type.family}${type.reply ? " reply" : ""}`;
  element.trail = svg("line", { class: "trail" });
  element.body = svg("g", {}, kind === "append_entries" ? entries(message) : sign(message.message, type));
  element.append(element.trail, element.body);
  set(element, "data-message", message.id);
  set(element, "data-kind", kind);
  return element;
}

/** A letter in a disc; for a reply a tick or a cross. */
function sign(message, type) {
  const radius = type.reply ? 7.5 : 9;
  const parts = [svg("circle", { class: "shape", r: radius })];
  if (type.reply) {
    const yes = message.granted ?? message.success;
    parts.push(
      svg("path", { class: "sign", d: yes ? "M-3.4 .3 -1 2.8 3.5 -2.6" : "M-2.6 -2.6 2.6 2.6 M2.6 -2.6 -2.6 2.6" }),
    );
  } else {
    parts.push(svg("text", { class: "letter", y: 3.6 }, type.letter));
  }
  return parts;
}

/** The entries of an AppendEntries as boxes in the colour of their terms, with their term or a single command; a dot for a heartbeat. */
function entries(message) {
  const carried = message.entries ?? [];
  const count = message.message.entries ?? carried.length;
  if (count === 0) return [svg("circle", { class: "shape heartbeat", r: 5 })];
  const shown = carried.slice(0, ENTRIES_SHOWN);
  const more = count - shown.length;
  const command = count === 1 && shown[0]?.kind === "command" ? writeText(shown[0].text, 8) : "";
  const box = command ? 8 + 7 * [...command].length : BOX;
  const width = shown.length * (box + 1) + (more ? 12 + 6 * String(more).length : 0) + 3;
  const left = -width / 2;
  const parts = [svg("rect", { class: "shape", x: left, y: -BOX / 2 - 2, width, height: BOX + 4, rx: 4 })];
  shown.forEach((entry, at) => {
    const x = left + 2 + at * (box + 1);
    parts.push(
      svg(
        "g",
        { class: `parcel ${termClass(entry.term)}` },
        svg("rect", { x, y: -BOX / 2, width: box, height: BOX, rx: 2 }),
        svg("text", { x: x + box / 2, y: 4.2 }, command || String(entry.term)),
      ),
    );
  });
  if (more)
    parts.push(svg("text", { class: "more", x: left + width - 7 - 3 * String(more).length, y: 3.5 }, `+${more}`));
  return parts;
}

function describe({ from, to, message }) {
  return `${messageType(message.kind).name} from ${serverName(from)} to ${serverName(to)}`;
}
