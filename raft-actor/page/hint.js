// What a message says, next to it, while the mouse rests on it. Time waits meanwhile.

import { html } from "./dom.js";
import { messageFacts } from "./details.js";
import { pointIn } from "./geometry.js";
import { messageType, serverName } from "./names.js";

const REACH = 16;
/** The mouse has to rest for this long: on its way to somewhere else it stops nothing. */
const REST_MS = 90;

/** Shows `element` for the messages in `drawing`. `hold(whether)` stops time. */
export function createHint(element, drawing, messages, hold) {
  let timer = null;
  let shown = null;

  drawing.addEventListener("pointermove", (event) => {
    clearTimeout(timer);
    if (event.pointerType !== "mouse" || event.buttons) return hide();
    const { x, y } = pointIn(drawing, event);
    if (shown && messages.nearest(x, y, REACH * 1.5) !== shown) hide();
    timer = setTimeout(() => show(messages.nearest(x, y, REACH), event), REST_MS);
  });
  drawing.addEventListener("pointerleave", () => {
    clearTimeout(timer);
    hide();
  });
  drawing.addEventListener("pointerdown", () => {
    clearTimeout(timer);
    hide();
  });

  function show(message, { clientX, clientY }) {
    if (!message || shown === message) return;
    shown = message;
    hold(true);
    element.replaceChildren(
      html(
        "strong",
        {},
        `${messageType(message.message.kind).name} `,
        html("span", {}, `${serverName(message.from)} → ${serverName(message.to)}`),
      ),
      html(
        "dl",
        {},
        messageFacts(message).map(([name, value]) => [html("dt", {}, name), html("dd", {}, value)]),
      ),
    );
    element.hidden = false;
    const { offsetWidth: width, offsetHeight: height } = element;
    element.style.left = `${Math.max(8, Math.min(clientX + 16, innerWidth - width - 8))}px`;
    element.style.top = `${clientY + 18 + height > innerHeight ? clientY - height - 14 : clientY + 18}px`;
  }

  function hide() {
    if (!shown) return;
    shown = null;
    element.hidden = true;
    hold(false);
  }
}
