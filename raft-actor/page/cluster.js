// Keeps asking a cluster of entities for its hosts and shards: `GET /raft/cluster` (docs/reference/HTTP.md).

import { baseOf, chosenGroup } from "./streams.js";

const LOOK_MS = 100;
/** The pause between two requests. */
const PAUSE_MS = { seen: 2000, hidden: 5000 };
/** Maximum time for a request. The host waits for about three election timeouts if another host has just gone silent. */
const REQUEST_MS = 10_000;
/** An older view is stale. Browsers run the timers of a hidden page only once a minute. */
const STALE_MS = { seen: 8000, hidden: 90_000 };
/** Maximum number of hosts that are tried before the page says that it has no view. */
const ATTEMPTS_MAX = 3;

/** The hosts that have a member of a shard, or will get one. */
export const holdersOf = ({ voters, moving_to, leader_id }) => [
  ...new Set([leader_id, ...voters, ...(moving_to ?? [])].filter((id) => id !== null)),
];

/**
 * Asks the hosts at `bases`, or other hosts while these fail. It begins once `hasGroups()` holds, because a node with one group
 * has no such route. `isHeard()` says whether the events of a host arrive. `onView(view)` is called for each answer.
 */
export function watchCluster(bases, fetch, { hasGroups, isHeard, onView }) {
  const timer = setInterval(look, LOOK_MS);
  const visibility = () => (document.hidden ? "hidden" : "seen");
  // The ids of the hosts at `bases`, once they have told them.
  const ids = new Map();
  // The last answer: `{view, base, at_ms}`.
  let last = null;
  let failure = null;
  let [begun_ms, ended_ms] = [null, -Infinity];
  let is_over = false;

  async function look() {
    if (!hasGroups() || performance.now() - ended_ms < PAUSE_MS[visibility()]) return;
    begun_ms ??= performance.now();
    ended_ms = Infinity;
    let first = null;
    for (const base of candidates().slice(0, ATTEMPTS_MAX)) {
      const reason = await ask(base);
      first = reason && (first ?? reason);
      if (!reason) break;
    }
    [failure, ended_ms] = [first, performance.now()];
  }

  function candidates() {
    const answering = last?.view.hosts.filter((host) => host.answers) ?? [];
    const given = bases.filter((base) => !ids.has(base) || answering.some(({ id }) => id === ids.get(base)));
    const others = answering.filter(({ id, http }) => http && ![...ids.values()].includes(id));
    // The order changes, so that each host is tried in the end.
    const rest = [...bases, ...others.map(({ http }) => baseOf(http))].sort(() => Math.random() - 0.5);
    return [...new Set([...given, last?.base ?? [], ...rest].flat())];
  }

  /** Resolves to why the host has given no view, or to null. */
  async function ask(base) {
    const options = { signal: AbortSignal.timeout(REQUEST_MS), cache: "no-store" };
    const answer = await fetch(`${base}cluster`, options).catch(() => null);
    const body = await answer?.json().catch(() => null);
    // A host whose groups are not shards. The browser hides its 404 from a page of another origin.
    const is_hidden = !answer && !options.signal.aborted && base.includes("://") && isHeard();
    if (!last && (answer?.status === 404 || is_hidden)) close();
    if (is_over) return null;
    if (!answer) return "The host does not answer.";
    if (!answer.ok || !body?.shards || !body.hosts) return `The host answers: ${body?.detail ?? answer.status}.`;
    if (bases.includes(base)) ids.set(base, body.node_id);
    last = { view: body, base, at_ms: performance.now() };
    onView(body);
    return null;
  }

  function close() {
    is_over = true;
    clearInterval(timer);
  }

  return {
    /** What is known, or null if these are no hosts of entities. `view` is undefined before the first answer. */
    state() {
      if (is_over || begun_ms === null) return null;
      const age_ms = performance.now() - (last?.at_ms ?? begun_ms);
      return {
        view: last?.view,
        age_ms,
        watched_ms: performance.now() - begun_ms,
        failure: failure ?? (age_ms > STALE_MS[visibility()] ? "The host has not answered yet." : null),
        is_from_home: bases.includes(last?.base),
      };
    },
    /** Whether a node, by its id or its base, may have the group of `?group=N`. The other nodes would answer 404. */
    mayHoldGroup(node) {
      if (chosenGroup === null || is_over || failure) return true;
      const shard = last?.view.shards.find(({ group }) => group === Number(chosenGroup));
      const id = ids.get(node) ?? node;
      return shard && typeof id === "number" ? holdersOf(shard).includes(id) : Boolean(last);
    },
    /** Asks again at once, unless a request is on its way. */
    retry() {
      failure = null;
      if (ended_ms < Infinity) ended_ms = -Infinity;
    },
    close,
  };
}
