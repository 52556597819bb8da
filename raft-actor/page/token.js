// The token that the nodes ask for, if they do. The browser forgets it when the tab is closed.

/** The ports of `raftctl page`, if that serves this page. It then passes on all requests to the nodes. */
export const proxyPorts = document.querySelector("meta[name='raft-node']")?.dataset.proxyPorts?.split(",") ?? null;

/** Maximum time for the request that tries a token. */
const TRY_MS = 10_000;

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

/** Whether no network can read a request to this address. */
export function isPrivate(address) {
  const { protocol, hostname } = new URL(address, location.href);
  return protocol === "https:" || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

/** Resolves to why an answer denies this page access, in the words of its node, or to null. */
export async function denialIn(answer) {
  if (![401, 403].includes(answer.status)) return null;
  const body = await answer.json().catch(() => null);
  // The proxy has not heard of this node yet.
  if (body?.error === "not_passed_on") return null;
  return String(body?.detail || `the answer is HTTP ${answer.status}`);
}

/** The token in a pasted text, which may be a whole header or a whole link. */
const tokenIn = (text) => text.trim().replace(/^(authorization:\s*)?bearer\s+|^https?:\S*[#&]token=/i, "");

/** Why a text is no token, or null. A browser cannot put other characters than those of ASCII into a header intact. */
function flawOf(token) {
  if (!token) return "enter a token";
  const characters = [...token];
  const at = characters.findIndex((character) => !/[ -~]/.test(character));
  if (at < 0) return null;
  const code = characters[at].codePointAt(0).toString(16).toUpperCase().padStart(4, "0");
  const look = /[\p{C}\p{Z}]/u.test(characters[at]) ? "invisible" : characters[at];
  return `character ${at + 1} (${look}, U+${code}) cannot be part of a token. Copy it as plain text, or check the keyboard's layout`;
}

/** Each cluster has its own token: `bases` are the addresses of its nodes. */
export function createToken(bases) {
  const key = keyOf(bases);
  // The nodes that have asked for a token, by their origins.
  const asking = new Set();
  // The nodes that are reached through the proxy, in the order of their first requests.
  const proxied = [];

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
    const { origin } = new URL(address, location.href);
    const answer = token && asking.delete(origin) ? null : await fetch(address, options);
    if (answer && (answer.status !== 401 || !isPrivate(address))) return answer;
    const second = token ? await fetch(address, { ...options, headers }) : answer;
    // If the request has failed, the node may have been restarted without tokens, so the next one asks without.
    asking.add(origin);
    return second;
  }

  function fetchWith(token, address, options) {
    const headers = { ...options.headers, ...(token && { authorization: `Bearer ${token}` }) };
    if (!proxyPorts) return fetchFromNode(address, options, headers, token);
    return fetchThroughProxy(address, options, headers).catch((error) => {
      if (options.signal?.aborted) throw error;
      // The proxy also answers for a node that is down. So this failure says nothing of the node.
      const detail = "raftctl page does not answer. Run it again, and open its new link";
      return Response.json({ detail }, { status: 403 });
    });
  }

  /** Like `fetch`, with the token. */
  async function fetchWithToken(address, options = {}) {
    const token = sessionStorage.getItem(key);
    const answer = await fetchWith(token, address, options);
    const is_outdated = answer.status === 401 && sessionStorage.getItem(key) !== token;
    return is_outdated ? fetchWithToken(address, options) : answer;
  }

  /** Keeps the token in `text` if the node at `base` takes it. Resolves to why it was not kept, or to null. */
  async function signIn(text, base) {
    const token = tokenIn(text);
    const flaw = flawOf(token);
    if (flaw) return flaw;
    const options = { signal: AbortSignal.timeout(TRY_MS), cache: "no-store" };
    const answer = await fetchWith(token, `${base}status`, options).catch(() => null);
    if (!answer) return "the node does not answer, so the token was not checked. Try again";
    const denial = await denialIn(answer);
    if (!denial) sessionStorage.setItem(key, token);
    return denial;
  }

  return {
    fetch: fetchWithToken,
    signIn,
    signOut: () => sessionStorage.removeItem(key),
    isKept: () => sessionStorage.getItem(key) !== null,
  };
}
