// Where things are in the picture of the ring: places of the servers, and the lanes on which their messages travel.

const LABEL_HEIGHT = 34;
const MARGIN = { usual: 14, crowded: 9 };
/** How much wider than high the ring may be. */
const STRETCH = { usual: 1.4, crowded: 2.6 };
/** Room between a server's disc and its election timer. */
export const TIMER_GAP = 6;

/** The places of servers `ids` in an area of `width` x `height` units. */
export function layout(ids, width, height) {
  const count = ids.length;
  // A live cluster of which nothing is known.
  if (!count) return { ...layout([0], width, height), places: new Map() };
  const angles = ids.map((_, at) => -Math.PI / 2 + (2 * Math.PI * at) / count);
  const room = Math.min(width, height * 1.05);
  const disc = Math.round(Math.max(19, Math.min(46, room * (count > 7 ? 0.058 : count > 5 ? 0.068 : 0.09))));
  const edge = disc + TIMER_GAP + 2;
  // Many servers on a phone, or a phone on its side, leave room for one word beside them at most.
  const crowded = height < 310 || (count > 5 && room < 380);
  const label = crowded ? 0 : LABEL_HEIGHT;
  const margin = crowded ? MARGIN.crowded : MARGIN.usual;
  const tops = angles.map((angle) => Math.sin(angle));
  const sides = angles.map((angle) => Math.abs(Math.cos(angle)));
  // Three servers leave the lower end of the ring empty, and it is to be seen.
  const [top, bottom] = [Math.min(...tops), count === 3 ? 0.8 : Math.max(...tops)];
  // The ring is as large as its servers and their labels leave room. Where there is more to the sides, it is an ellipse.
  const tall = (height - 2 * (edge + label + margin)) / Math.max(0.1, bottom - top);
  const wide = (width / 2 - Math.max(edge, crowded ? 0 : 34) - margin) / Math.max(0.1, ...sides);
  const ry = count === 1 ? 0 : Math.max(40, Math.min(tall, wide * 1.1, 300));
  const rx = count === 1 ? 0 : Math.max(40, Math.min(wide, ry * (crowded ? STRETCH.crowded : STRETCH.usual), 340));
  const center = { x: width / 2, y: height / 2 - (ry * (top + bottom)) / 2 };
  const places = new Map();
  ids.forEach((id, at) => {
    const [cos, sin] = [Math.cos(angles[at]), Math.sin(angles[at])];
    places.set(id, {
      // A single server leaves the left half to its client.
      x: center.x + (count === 1 ? Math.min(width / 4, 130) : rx * cos),
      y: center.y + ry * sin,
      // Labels stand on the outer side, where no messages pass.
      above: sin < 0.1,
      shift: cos * disc * 0.35,
      // In a crowded ring, a label stands left or right of a server at the top or the bottom.
      side: Math.abs(cos) > 0.8 ? 0 : cos < -0.01 ? -1 : 1,
    });
  });
  // Messages grow with the servers, and stay legible on phones.
  const scale = Math.max(0.92, Math.min(1.3, disc / 30)).toFixed(2);
  return { width, height, center, rx, ry, disc, edge, scale, crowded, places, walls: [] };
}

/** Where the label of a server stands, seen from the server. */
export function labelPlace({ x, above, shift, side }, { width, disc, crowded }) {
  const near = disc + TIMER_GAP + 14;
  if (!crowded) return [shift, above ? -near - 14 : near + 4];
  if (!side) return [0, above ? -near + 5 : near + 2];
  return [Math.max(32 - x, Math.min(width - 32 - x, side * (near + 24))), above ? 0 : 0.9 * disc];
}

/** How many pixels one unit of the drawing has. It grows with the type of the page. */
export const unitOf = (drawing) => parseFloat(getComputedStyle(drawing).fontSize) / 14;

/** Where in the drawing a pointer is. */
export function pointIn(drawing, { clientX, clientY }) {
  const { left, top } = drawing.getBoundingClientRect();
  const unit = unitOf(drawing);
  return { x: (clientX - left) / unit, y: (clientY - top) / unit };
}

/** The middle of some points. */
export function centerOf(points) {
  const mean = (axis) => points.reduce((sum, point) => sum + point[axis], 0) / points.length;
  return { x: mean("x"), y: mean("y") };
}

/** The line on which messages go from one server to another. Each direction has its own, as on a road. */
export function lane(plan, from, to) {
  const [a, b] = [plan.places.get(from), plan.places.get(to)];
  if (!a || !b) return null;
  const length = Math.hypot(b.x - a.x, b.y - a.y) || 1;
  const [x, y] = [(b.x - a.x) / length, (b.y - a.y) / length];
  const side = Math.min(7, plan.disc / 4);
  const start = plan.edge + 11 * plan.scale;
  return {
    from: { x: a.x + x * start - y * side, y: a.y + y * start + x * side },
    to: { x: b.x - x * start - y * side, y: b.y - y * start + x * side },
  };
}

/** The point on a line after `part` of it, from 0 to 1. */
export function along(line, part) {
  return { x: line.from.x + (line.to.x - line.from.x) * part, y: line.from.y + (line.to.y - line.from.y) * part };
}

/** Whether the lines a-b and c-d cross. Positive or negative: from which side c-d comes; 0: they do not. */
export function crossing(a, b, c, d) {
  const side = (p, q, r) => Math.sign((q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x));
  if (side(a, b, c) === side(a, b, d) || side(c, d, a) === side(c, d, b)) return 0;
  return side(a, b, c);
}
