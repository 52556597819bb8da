// The ring under mouse, finger and keyboard: what is chosen, and for what a menu opens.

const LONG_PRESS_MS = 500;
/** What lies between the servers. */
const BETWEEN = "[data-message], [data-link], [data-wall]";

/**
 * Listens on `drawing`. A thing is `{server}`, `{message}`, `{link}` or `{wall}` with its id. `on.select(thing)` is called for a click
 * or Enter, `on.menu(thing, x, y)` for a right click, a long touch or the menu key, `on.reach()` before messages get the
 * focus.
 */
export function createInteraction(drawing, on) {
  let press = null;
  // The click that ends a long touch chooses nothing.
  let pressed = false;

  drawing.addEventListener("click", (event) => {
    const thing = thingAt(event.target);
    if (!thing || pressed) return;
    if (thing.link || thing.wall) on.menu(thing, event.clientX, event.clientY);
    else on.select(thing);
  });

  drawing.addEventListener("contextmenu", (event) => {
    event.preventDefault();
    const thing = thingAt(event.target);
    if (thing) on.menu(thing, event.clientX, event.clientY);
  });

  // Not every browser sends `contextmenu` for a long touch.
  drawing.addEventListener("pointerdown", (event) => {
    const thing = thingAt(event.target);
    pressed = false;
    if (event.pointerType === "mouse" || !thing) return;
    press = setTimeout(() => {
      pressed = true;
      on.menu(thing, event.clientX, event.clientY);
    }, LONG_PRESS_MS);
  });
  for (const end of ["pointerup", "pointermove", "pointercancel"]) {
    drawing.addEventListener(end, (event) => {
      if (end !== "pointermove" || Math.hypot(event.movementX, event.movementY) > 4) clearTimeout(press);
    });
  }

  drawing.addEventListener("keydown", (event) => {
    const thing = thingAt(event.target);
    if (!thing) return;
    const { key } = event;
    const chooses = key === "Enter" || key === " ";
    if (chooses && (thing.server || thing.message)) on.select(thing);
    else if (chooses || key === "ContextMenu" || key.toLowerCase() === "m" || (key === "F10" && event.shiftKey)) {
      const { left, top, width, height } = event.target.getBoundingClientRect();
      on.menu(thing, left + width / 2, top + height / 2);
    } else if (key === "ArrowRight" || key === "ArrowLeft") move(event.target, key === "ArrowRight" ? 1 : -1);
    else if (key === "ArrowDown" || key === "ArrowUp") {
      on.reach();
      const others = thing.server ? BETWEEN : "[data-node]";
      drawing.querySelector(others)?.focus();
    } else return;
    event.preventDefault();
  });

  /** From one thing to the next of its kind. */
  function move(element, step) {
    const kind = element.matches("[data-node]") ? "[data-node]" : BETWEEN;
    const all = [...drawing.querySelectorAll(kind)];
    all.at((all.indexOf(element) + step) % all.length).focus();
  }

  // One of the servers can be reached with Tab, and it is the one that had the focus last.
  // Listened to outside, because Chromium gives the focus to drawings that listen to it themselves.
  drawing.parentElement.addEventListener("focusin", ({ target }) => {
    if (!target.matches("[data-node]")) return;
    for (const server of drawing.querySelectorAll("[data-node]"))
      server.setAttribute("tabindex", server === target ? 0 : -1);
  });
}

function thingAt(element) {
  const { node, message, link, wall } = element.closest("[role=button]")?.dataset ?? {};
  if (node) return { server: Number(node) };
  if (message) return { message: Number(message) };
  if (wall) return { wall: wall.split("-").map(Number) };
  return link ? { link: link.split("-").map(Number) } : null;
}
