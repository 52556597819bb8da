// Cuts links with a line that is drawn across them, with the mouse or a finger.

import { set, svg } from "./dom.js";
import { crossing, pointIn } from "./geometry.js";

/** A shorter line was a click. */
const LENGTH_MIN = 16;

/**
 * Listens on `drawing`. `on.cut(links)` gets the crossed links as pairs `[from, to]`. With Shift, or while `oneWay()` says
 * so, only the directions that go from the left of the line to its right, seen from where it began.
 */
export function createCut(drawing, plan, on) {
  const line = svg("path", { class: "knife" });
  const sides = svg("path", { class: "knife-sides" });
  const threatened = svg("path", { class: "threatened" });
  drawing.append(threatened, line, sides);
  let start = null;

  drawing.addEventListener("pointerdown", (event) => {
    if (event.button !== 0 || event.target.closest("[role=button]")) return;
    start = { ...point(event), id: event.pointerId };
    drawing.setPointerCapture(event.pointerId);
  });
  drawing.addEventListener("pointermove", (event) => {
    if (start?.id === event.pointerId) show(point(event), oneWay(event));
  });
  drawing.addEventListener("pointerup", (event) => {
    if (start?.id !== event.pointerId) return;
    const end = point(event);
    const from = start;
    hide();
    if (Math.hypot(end.x - from.x, end.y - from.y) < LENGTH_MIN) on.click(end);
    else on.cut(crossed(plan(), from, end, oneWay(event)));
  });
  drawing.addEventListener("pointercancel", hide);

  const oneWay = (event) => event.shiftKey || on.oneWay();

  const point = (event) => pointIn(drawing, event);

  function show(end, one) {
    set(line, "d", `M${start.x} ${start.y}L${end.x} ${end.y}`);
    set(sides, "d", one ? arrows(start, end) : null);
    const { places } = plan();
    const links = crossed(plan(), start, end, one).map((pair) => pair.map((id) => places.get(id)));
    set(threatened, "d", links.map(([a, b]) => `M${a.x} ${a.y}L${b.x} ${b.y}`).join("") || null);
  }

  function hide() {
    start = null;
    set(line, "d", null);
    set(sides, "d", null);
    set(threatened, "d", null);
  }
}

/** Short arrows across the line, in the direction that is cut. */
function arrows(start, end) {
  const length = Math.hypot(end.x - start.x, end.y - start.y);
  if (length < LENGTH_MIN) return null;
  const [x, y] = [(end.x - start.x) / length, (end.y - start.y) / length];
  let path = "";
  for (let at = 12; at < length; at += 28) {
    const [px, py] = [start.x + x * at, start.y + y * at];
    // To the right of the direction in which the line is drawn.
    const tip = [px - y * 9, py + x * 9];
    path += `M${px + y * 9} ${py - x * 9}L${tip}M${tip[0] + y * 5 - x * 4} ${tip[1] - x * 5 - y * 4}L${tip}L${tip[0] + y * 5 + x * 4} ${tip[1] - x * 5 + y * 4}`;
  }
  return path;
}

/** The links between servers on different sides of the line, as far as it crosses them. */
function crossed(plan, start, end, one) {
  const found = [];
  for (const [from, a] of plan.places) {
    for (const [to, b] of plan.places) {
      if (from === to) continue;
      const side = crossing(start, end, a, b);
      // On a screen, where y grows downwards, a negative side lies to the left.
      if (side !== 0 && (!one || side < 0)) found.push([from, to]);
    }
  }
  return found;
}
