// Below the ring: the button that sends a request, and for each client what it wants and what it was told.

import { html, keyed, set, setText } from "./dom.js";
import { answerText, commandText, serverName } from "./names.js";

/** Draws into `element`. `on.request()` sends the next request. */
export function createRequests(element, on) {
  const list = html("ul");
  const button = html("button", { class: "plain primary", id: "request", onclick: on.request }, "Send a request");
  element.append(button, list);

  function update(view) {
    const leads = view.servers.some((server) => server.role === "leader");
    set(button, "disabled", !leads);
    set(button, "title", leads ? "Send a request to the leader (C)" : "There is no leader to ask");
    const active = view.clients.filter((client) => client.waiting || client.last);
    keyed(
      list,
      active,
      (client) => client.id,
      make,
      (item, { waiting, last }) => {
        set(item, "title", !waiting && last.error);
        set(item, "class", waiting ? "waiting" : last.error ? "failed" : "answered");
        setText(item.command, commandText((waiting ?? last).command));
        setText(
          item.answer,
          waiting ? `waits for ${serverName(waiting.server)}` : last.error ? "failed" : `→ ${answerText(last.answer)}`,
        );
      },
    );
  }

  return { update };
}

function make() {
  const command = html("b");
  const answer = html("span");
  const item = html("li", {}, command, " ", answer);
  return Object.assign(item, { command, answer });
}
