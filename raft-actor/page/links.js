// Connections that are not as usual: cut, in one or both directions, or slow. Those of a partition are one wall.

import { keyed, set, setText, svg } from "./dom.js";
import { along, centerOf, lane } from "./geometry.js";
import { duration, list, serverName } from "./names.js";
import { wallBetween } from "./walls.js";

/** Draws into `group`. `plan()` returns the places of the servers and walls. */
export function createLinks(group, plan) {
  function update(view) {
    const pairs = new Map();
    const { walls } = plan();
    for (const { from, to, cut, delay_us } of view.links) {
      if (wallBetween(walls, from, to)) continue;
      const key = `${Math.min(from, to)}-${Math.max(from, to)}`;
      if (!pairs.has(key)) pairs.set(key, { key, ends: [Math.min(from, to), Math.max(from, to)], cut: [], slow: [] });
      if (cut) pairs.get(key).cut.push([from, to]);
      else if (delay_us !== view.settings.one_way_us) pairs.get(key).slow.push([from, to, delay_us]);
    }
    keyed(
      group,
      [...pairs.values(), ...walls],
      (item) => item.key ?? `wall ${item.group}`,
      (item) => (item.group ? makeWall(item) : make(item)),
      (element, item) => (item.group ? drawWall(element, item) : draw(element, item, plan())),
    );
  }

  return { update };
}

function makeWall({ group }) {
  const attributes = { class: "wall", "data-wall": group.join("-"), role: "button", tabindex: "-1" };
  const lines = ["reach", "stone", "joints"].map((name) => svg("path", { class: name }));
  return svg("g", { ...attributes, "aria-label": `Partition: ${list(group)} apart from the others` }, lines);
}

function drawWall(element, { from, to }) {
  const path = `M${from.x.toFixed(1)} ${from.y.toFixed(1)}L${to.x.toFixed(1)} ${to.y.toFixed(1)}`;
  for (const line of element.children) set(line, "d", path);
}

function make({ key }) {
  const parts = {
    reach: svg("line", { class: "reach" }),
    line: svg("line", { class: "line" }),
    spot: svg("circle", { class: "spot" }),
    cross: svg("path", { class: "cross", d: "M-5 -5 5 5M5 -5-5 5" }),
    arrow: svg("path", { class: "arrow", d: "M-3 -4.5 2 0-3 4.5" }),
    delay: svg("text", { class: "delay", y: 4 }),
  };
  const mark = svg("g", {}, parts.spot, parts.arrow, parts.cross, parts.delay);
  const element = svg("g", { "data-link": key, role: "button", tabindex: "-1" }, parts.reach, parts.line, mark);
  element.parts = { ...parts, mark };
  return element;
}

function draw(element, { ends, cut, slow }, plan) {
  const { reach, line, spot, cross, arrow, delay, mark } = element.parts;
  const one = cut.length === 1;
  const [from, to] = one ? cut[0] : ends;
  const lanes = [lane(plan, from, to), lane(plan, to, from)];
  if (!lanes[0]) return;
  // What goes one way has its lane, what concerns both directions the middle.
  const both = { from: centerOf([lanes[0].from, lanes[1].to]), to: centerOf([lanes[0].to, lanes[1].from]) };
  const path = one ? lanes[0] : both;
  for (const part of [line, reach]) {
    for (const [name, value] of [
      ["x1", path.from.x],
      ["y1", path.from.y],
      ["x2", path.to.x],
      ["y2", path.to.y],
    ]) {
      set(part, name, value.toFixed(1));
    }
  }
  const at = along(path, 0.5);
  const angle = (Math.atan2(path.to.y - path.from.y, path.to.x - path.from.x) * 180) / Math.PI;
  set(mark, "transform", `translate(${at.x.toFixed(1)} ${at.y.toFixed(1)})`);
  set(arrow, "transform", `rotate(${angle.toFixed(1)}) translate(15 0)`);
  set(element, "class", `link ${cut.length ? "cut" : "slow"}${one ? " one-way" : ""}`);
  set(spot, "r", cut.length ? 10 : 19);
  set(cross, "display", cut.length ? null : "none");
  set(arrow, "display", one ? null : "none");
  setText(delay, cut.length ? "" : duration(Math.max(0, ...slow.map(([, , us]) => us))));
  const names = `${serverName(from)} ${one ? "to" : "and"} ${serverName(to)}`;
  set(element, "aria-label", cut.length ? `Cut: ${names}` : `Slow: ${names}`);
}
