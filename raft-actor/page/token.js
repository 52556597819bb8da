// The token that the nodes ask for, if they do. The browser forgets it when the tab is closed.

import { html } from "./dom.js";

/** The ports of `raftctl page`, if that serves this page. It then passes on all requests to the nodes. */
export const proxyPorts = document.querySelector("meta[name='raft-node']")?.dataset.proxyPorts?.split(",") ?? null;

const keyOf = (bases) => `raft-token ${bases}`;

/** Moves `token=` from the page's address to the cluster with these `bases`, so that no bookmark or copied link has it. */
export function takeLinkedToken(bases) {
  const [address, hash = ""] = location.href.split("#");
  const fields = hash.split("&");
  const linked = fields.find((field) => field.startsWith("token="));
  if (!linked) return;
  if (bases) sessionStorage.setItem(keyOf(bases), linked.slice("token=".length));
  const rest = fields.filter((field) => field !== linked).join("&");
  history.replaceState(null, "", rest ? `${address}#${rest}` : address);
}

/** Whether no network can read a request to this URL. */
const isPrivate = ({ protocol, hostname }) =>
  protocol === "https:" || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);

/**
 * A form for the token in `bar`, seen while a node refuses what it gets. Each cluster has its own token: `bases` are the
 * addresses of its nodes.
 */
export function createToken(bar, bases) {
  const key = keyOf(bases);
  const field = html("input", { type: "password", autocomplete: "off", "aria-label": "Token", required: true });
  const form = html("form", { hidden: true, onsubmit: take }, "Open the link of raftctl page, or give a token ", field);
  form.append(html("button", { class: "plain" }, "Send it"));
  const advice = html("span", { hidden: true }, "A token would travel in clear text: open the link of raftctl page");
  bar.append(form, advice);
  // The nodes that have asked for a token, by their origins.
  const asking = new Set();
  // The nodes that are reached through the proxy, in the order of their first requests.
  const proxied = [];
  // The token that a node has refused last.
  let refused = null;

  function take(event) {
    event.preventDefault();
    sessionStorage.setItem(key, field.value.trim());
    field.value = "";
    form.hidden = true;
  }

  /** A browser has only six connections to a port, and each stream keeps one. So the nodes share out the proxy's ports. */
  function fetchThroughProxy(address, options, headers) {
    const end = address.lastIndexOf("/raft/");
    if (end < 0) return fetch(address, { ...options, headers });
    const node = address.slice(0, end);
    if (!proxied.includes(node)) proxied.push(node);
    const port = proxyPorts[(proxied.indexOf(node) + 1) % proxyPorts.length];
    const through = `http://127.0.0.1:${port}${address.slice(end)}`;
    return fetch(through, { ...options, headers: { ...headers, "raft-node": node } });
  }

  /** The token is only sent to nodes that ask for it, because others do not let pages send one. */
  async function fetchFromNode(address, options, headers, token) {
    const url = new URL(address, location.href);
    const answer = token && asking.delete(url.origin) ? null : await fetch(address, options);
    if (answer && answer.status !== 401) return answer;
    if (!isPrivate(url)) {
      advice.hidden = false;
      return answer;
    }
    const second = token ? await fetch(address, { ...options, headers }) : answer;
    // If the request has failed, the node may have been restarted without tokens, so the next one asks without.
    asking.add(url.origin);
    return second;
  }

  return {
    /** Like `fetch`, with the token. */
    async fetch(address, options = {}) {
      const token = sessionStorage.getItem(key);
      if (token !== refused) form.hidden = true;
      const headers = { ...options.headers, authorization: `Bearer ${token}` };
      const answer = await (proxyPorts ? fetchThroughProxy : fetchFromNode)(address, options, headers, token);
      // Another one may have been given meanwhile.
      if (answer.status === 401 && sessionStorage.getItem(key) === token && isPrivate(new URL(answer.url))) {
        refused = token;
        form.hidden = false;
      }
      return answer;
    },
    close: () => [form, advice].forEach((element) => element.remove()),
  };
}
