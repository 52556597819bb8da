// Below the ring: the button that sends a request, and for each client what it wants and what it was told.

import { html, keyed, set, setText } from "./dom.js";
import { answerText, commandText, outcomeOf, serverName, shortened } from "./names.js";

/** A longer command would push its outcome out of sight. */
const COMMAND_CHARACTERS_MAX = 27;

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
        set(item, "class", waiting ? "waiting" : outcomeOf(last));
        setText(item.command, shortened(commandText((waiting ?? last).command), COMMAND_CHARACTERS_MAX));
        setText(item.answer, waiting ? `waits for ${serverName(waiting.server)}` : outcomeText(last));
      },
    );
  }

  return { update };
}

function outcomeText(last) {
  if (!last.error) return `→ ${answerText(last.answer)}`;
  return outcomeOf(last) === "unknown" ? "outcome unknown" : "failed";
}

function make() {
  const command = html("b");
  const answer = html("span");
  const item = html("li", {}, command, " ", answer);
  return Object.assign(item, { command, answer });
}
