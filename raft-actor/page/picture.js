// The ring with everything on it. It draws a VIEW, wherever that comes from.

import { createClients } from "./clients.js";
import { createCut } from "./cut.js";
import { set, svg } from "./dom.js";
import { layout, unitOf } from "./geometry.js";
import { createHint } from "./hint.js";
import { createInteraction } from "./interact.js";
import { createLinks } from "./links.js";
import { createMessages } from "./messages.js";
import { createRing } from "./ring.js";
import { wallsOf } from "./walls.js";

/** How far from a message a click may be. */
const REACH = 22;

/**
 * Draws into the SVG element `drawing`. `on` has what createInteraction and createCut call, and `hold(whether)`, which stops
 * time while the mouse rests on a message.
 */
export function createPicture(drawing, hint, on) {
  const groups = ["links", "clients", "messages", "servers", "trips"].map((name) => svg("g", { class: name }));
  const orbit = svg("ellipse", { class: "orbit" });
  drawing.append(orbit, ...groups);
  let plan = null;
  let drawn = "";
  const places = () => plan;
  const links = createLinks(groups[0], places);
  const messages = createMessages(groups[2], places);
  const ring = createRing(groups[3], places);
  const clients = createClients(groups[1], groups[4], places);
  createInteraction(drawing, on);
  createCut(drawing, places, {
    ...on,
    /** Messages are small, so a click next to one means it. */
    click({ x, y }) {
      const near = messages.nearest(x, y, REACH);
      if (near) on.select({ message: near.id });
      else on.select(null);
    },
  });
  createHint(hint, drawing, messages, on.hold);
  let resized = true;
  new ResizeObserver(() => {
    resized = true;
  }).observe(drawing);

  /** Draws another view, or the same one where it has another size. */
  function update(view, selected) {
    const ids = view.servers.map((server) => server.node_id);
    if (resized || drawn !== String(ids)) {
      const { width, height } = drawing.getBoundingClientRect();
      const unit = unitOf(drawing);
      plan = layout(ids, width / unit, height / unit);
      set(drawing, "viewBox", `0 0 ${plan.width} ${plan.height}`);
      for (const [name, value] of [
        ["cx", plan.center.x],
        ["cy", plan.center.y],
        ["rx", plan.rx],
        ["ry", plan.ry],
      ])
        orbit.setAttribute(name, value);
      drawn = String(ids);
      resized = false;
    }
    plan.walls = wallsOf(view, plan);
    ring.update(view, selected);
    clients.update(view);
    links.update(view);
    messages.update(view, selected);
  }

  function animate(now_us) {
    ring.animate(now_us);
    clients.animate(now_us);
    messages.animate(now_us);
  }

  return {
    update,
    animate,
    isResized: () => resized,
    /** The directions that the wall around these servers cuts. */
    linksOf: (group) => plan.walls.find((wall) => String(wall.group) === String(group))?.links ?? [],
  };
}
