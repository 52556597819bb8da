// The token that the nodes ask for, if they do. The browser forgets it when the tab is closed.

import { html } from "./dom.js";

/**
 * A form for the token in `bar`, seen while a node refuses what it gets. Each cluster has its own token: `bases` are the
 * addresses of its nodes.
 */
export function createToken(bar, bases) {
  const key = `raft-token ${bases}`;
  const field = html("input", { type: "password", autocomplete: "off", "aria-label": "Token", required: true });
  const form = html("form", { hidden: true, onsubmit: take }, "The nodes ask for a token ", field);
  form.append(html("button", { class: "plain" }, "Send it"));
  bar.append(form);
  // The nodes that have asked for a token, by their origins.
  const asking = new Set();

  function take(event) {
    event.preventDefault();
    sessionStorage.setItem(key, field.value.trim());
    field.value = "";
    form.hidden = true;
  }

  return {
    /** Like `fetch`. The token is only sent to nodes that ask for it, because others do not let pages send one. */
    async fetch(address, options = {}) {
      const { origin } = new URL(address, location.href);
      const token = sessionStorage.getItem(key);
      const answer = token && asking.delete(origin) ? null : await fetch(address, options);
      if (answer && answer.status !== 401) return answer;
      const headers = { ...options.headers, authorization: `Bearer ${token}` };
      const second = token ? await fetch(address, { ...options, headers }) : answer;
      // If the request has failed, the node may have been restarted without tokens, so the next one asks without.
      asking.add(origin);
      // Another one may have been given meanwhile.
      if (second.status === 401 && sessionStorage.getItem(key) === token) form.hidden = false;
      return second;
    },
    close: () => form.remove(),
  };
}
