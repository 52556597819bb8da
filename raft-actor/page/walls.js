// Partitions as walls: where all links between groups of servers are cut, one line stands between them.

import { centerOf } from "./geometry.js";

/** How far a wall reaches beyond the ring, as a part of the ring's radius. */
const OVERHANG = 0.3;

/**
 * The walls of a VIEW, each as `{group, links, from, to}`: the servers behind it, the directions that it cuts, and its two
 * ends. There is none for a group whose servers are not neighbours on the ring.
 */
export function wallsOf(view, plan) {
  const ids = [...plan.places.keys()];
  const cut = new Set(view.links.filter((link) => link.cut).map(({ from, to }) => `${from}>${to}`));
  if (!cut.size) return [];
  const groups = groupsOf(ids, (a, b) => !cut.has(`${a}>${b}`) || !cut.has(`${b}>${a}`));
  // The largest group is what the walls leave.
  const smaller = groups.sort((a, b) => a.length - b.length).slice(0, -1);
  return smaller.flatMap((group) => {
    const has = (at) => group.includes(ids.at(at % ids.length));
    const firsts = ids.map((_, at) => at).filter((at) => has(at) && !has(at - 1));
    if (firsts.length !== 1) return [];
    const place = (at) => plan.places.get(ids.at(at % ids.length));
    const between = (at) => centerOf([place(at - 1), place(at)]);
    let [a, b] = [between(firsts[0]), between(firsts[0] + group.length)];
    // Two servers stand above each other.
    if (ids.length === 2) [a, b] = [-1, 1].map((way) => ({ x: a.x + way * plan.disc, y: a.y }));
    const more = (OVERHANG * Math.min(plan.rx, plan.ry)) / Math.hypot(b.x - a.x, b.y - a.y);
    const beyond = (p, q) => ({ x: p.x + (p.x - q.x) * more, y: p.y + (p.y - q.y) * more });
    const others = ids.filter((id) => !group.includes(id));
    const links = group.flatMap((id) =>
      others.flatMap((other) => [
        [id, other],
        [other, id],
      ]),
    );
    return [{ group, links, from: beyond(a, b), to: beyond(b, a) }];
  });
}

/** The groups of servers that are connected, directly or through others. */
function groupsOf(ids, areConnected) {
  const groups = [];
  for (const id of ids) {
    if (groups.some((group) => group.includes(id))) continue;
    const group = [id];
    for (const member of group)
      group.push(...ids.filter((other) => !group.includes(other) && areConnected(member, other)));
    groups.push(group);
  }
  return groups;
}

/** The wall that cuts the direction from one server to another, or undefined. */
export const wallBetween = (walls, from, to) => walls.find(({ group }) => group.includes(from) !== group.includes(to));

/** How far a point is from the straight line of a wall. The sign tells the side. */
export function distanceTo({ from, to }, { x, y }) {
  return ((to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x)) / Math.hypot(to.x - from.x, to.y - from.y);
}
