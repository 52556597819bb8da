// Keeps a stream of events to each node of a cluster that runs, and lets each node be checked.

import { createCheck } from "./checks.js";
import { parseEvent, SILENT_US } from "./follow.js";
import { denialIn } from "./token.js";

/** A node sends about this many events a second at most. It leaves out what is more, and says how things stand then. */
const EVENTS_PER_SECOND = 200;
const RETRY_MS = { min: 250, max: 1000 };
/** How often the streams are looked at. A node whose stream has been quiet for half of `SILENT_US` is asked whether it lives. */
const WATCH_MS = 250;
/** A node writes a comment into its stream every ten seconds, so a stream that is quiet for longer is broken. */
const BROKEN_MS = 13_000;
/** A stream that ends sooner is that of a node that has stopped. */
const STOPPED_MS = 100;
/** The pause between two checks of a node, by whether it was ready. */
const CHECK_MS = { ready: 2000, unready: 500 };
/** The pause between two requests to a node while the page is hidden, and to a removed node that does not answer. */
const SELDOM_MS = 5000;

/** The address of a node's routes, from what people write. */
export const baseOf = (url) => `${url.includes("://") ? url : `http://${url}`}`.replace(/\/*$/, "/raft/");

/** The group that the address of the page names with `?group=N`, or null. */
export const chosenGroup = /[?&]group=(\d+)/.exec(location.search)?.[1] ?? null;

/**
 * Lets `tape` take in what nodes tell. `bases` are the addresses of their routes, such as `http://127.0.0.1:8101/raft/`. Any
 * node is enough to find the others. `fetch` may send a token along. A node is only asked while `mayHoldGroup(id)`.
 */
export function connect(bases, tape, fetch, mayHoldGroup) {
  const nodes = new Map();
  const watching = setInterval(() => nodes.forEach(watch), WATCH_MS);
  let closed = false;
  // The group that is drawn, on hosts with several: that of `?group=N`, or the first one of the first node.
  let group = chosenGroup;

  /** A node is known by its number, or by its address until it has told that. */
  function add(base, id = base) {
    const known = nodes.get(id);
    if (known && !known.heard && !known.is_given && known.base !== base)
      Object.assign(known, { base, check: null, is_blocked: false, is_named_by_home: false });
    // Another node may have taken over the address.
    if (known || [...nodes.values()].some((node) => node.heard && node.base === base)) return known;
    // `data_ms` is when its stream has last had data, and `alive_ms` when the node has last shown in any way that it lives.
    const node = { id, base, is_given: id === base, heard: false, silent: false, data_ms: 0, alive_ms: 0 };
    nodes.set(id, node);
    listen(node);
    return node;
  }

  async function listen(node) {
    let wait_ms = RETRY_MS.min;
    while (!closed) {
      if (tape.conditions.get(node.id)?.is_running === false || !mayHoldGroup(node.id)) {
        await sleep(RETRY_MS.min);
        continue;
      }
      node.stream = new AbortController();
      node.data_ms = performance.now();
      // A hidden page only takes the status, for the title of its tab. A browser has six connections to a node for all tabs.
      const glance = document.hidden && setTimeout(() => giveUp(node), SILENT_US / 1000);
      if (!glance) node.alive_ms = node.data_ms;
      let denial = null;
      try {
        const address = `${node.base}events?per_second=${EVENTS_PER_SECOND}${group === null ? "" : `&group=${group}`}`;
        const answer = await fetch(address, { signal: node.stream.signal, cache: "no-store" });
        node.refuses = false;
        denial = await denialIn(answer);
        if (answer.ok) {
          for await (const event of lasting(eventsOf(answer.body, () => hear(node)))) {
            if (closed) return;
            if (event.event === "status" && node.removed_from && event.cluster !== node.removed_from) break;
            if (event.event === "status" && !meet(node, event)) return node.stream.abort();
            tape.take(event);
            if (event.event === "status") check(node);
            wait_ms = RETRY_MS.min;
            if (!glance) continue;
            node.stream.abort();
            break;
          }
        }
      } catch {
        // It does not run, does not let this page read it, or the page is not seen.
        if (!node.heard && !node.stream.signal.aborted && !node.removed_from) findOutWhy(node);
      }
      clearTimeout(glance);
      if (closed) return;
      // A stream that this page has ended says nothing of its node.
      if (!node.stream.signal.aborted) {
        node.stream.abort();
        const was_heard = node.heard;
        if (was_heard || (node.denial && !denial)) tape.take({ event: "disconnected", node: node.id });
        if (denial && !node.denial) tape.take({ event: "denied", node: node.id });
        Object.assign(node, { heard: false, silent: false, check_ms: 0, denial });
        // A node also ends its stream when the token is revoked. Only the next request tells that from a failure.
        if (!was_heard) await rest(node, node.removed_from ? SELDOM_MS : wait_ms);
        wait_ms = Math.min(2 * wait_ms, RETRY_MS.max);
      }
      if (glance) await whileHidden(SELDOM_MS);
    }
  }

  /** Waits for this long, or until `node.wake()`. */
  function rest(node, ms) {
    return new Promise((done) => {
      node.wake = done;
      setTimeout(done, ms);
    });
  }

  /** Ends a request of a hidden page that a node does not answer. */
  function giveUp(node) {
    if (node.heard && !node.silent) fallSilent(node);
    node.stream.abort();
  }

  function fallSilent(node) {
    node.silent = true;
    tape.take({ event: "silent", node: node.id, quiet_us: Math.round((performance.now() - node.alive_ms) * 1000) });
  }

  /** Checks a node if that is due. */
  async function check(node) {
    if (!node.heard || node.silent || node.is_checking || performance.now() < node.check_ms) return;
    node.is_checking = true;
    node.check ??= createCheck(node.id, node.base, fetch, group);
    const { event, status } = await node.check().finally(() => (node.is_checking = false));
    if (closed || !node.heard || event.node !== node.id) return;
    node.check_ms = performance.now() + (event.ready?.error ? CHECK_MS.unready : CHECK_MS.ready);
    tape.take(event);
    if (status) findOthers(node, status);
  }

  function hear(node) {
    node.data_ms = node.alive_ms = performance.now();
    node.silent = false;
  }

  /** Notices a node whose connection stays open although it says nothing, as that of a frozen process does. */
  function watch(node) {
    if (document.hidden || !node.stream) return;
    const now_ms = performance.now();
    if (!node.heard && now_ms - node.data_ms > BROKEN_MS) node.stream.abort();
    if (!node.heard) return;
    check(node);
    const half_ms = SILENT_US / 2000;
    if (now_ms - node.alive_ms > half_ms && !node.probe) probe(node);
    // Count from the question, not from the last word: the page itself may have been held up.
    if (!node.silent && node.probe?.asked_ms > node.alive_ms && now_ms - node.probe.asked_ms > half_ms)
      fallSilent(node);
  }

  /**
   * Asks a quiet node whether it lives: a quiescent one has nothing to tell. The first line of a new stream comes from the
   * node itself, whereas its HTTP server would answer `status` even if the node hung.
   */
  async function probe(node) {
    const request = new AbortController();
    const timer = setTimeout(() => request.abort(), SILENT_US / 1000);
    node.probe = { asked_ms: performance.now() };
    try {
      const answer = await fetch(`${node.base}events?per_second=2`, { signal: request.signal, cache: "no-store" });
      // An application's own login does not end the streams that it has admitted.
      if (await denialIn(answer)) node.stream.abort();
      if (answer.ok && (await answer.body.getReader().read()).value && !closed) {
        if (node.silent) tape.take({ event: "answers", node: node.id });
        Object.assign(node, { silent: false, alive_ms: performance.now() });
        if (node.alive_ms - node.data_ms > BROKEN_MS) node.stream.abort();
      }
    } catch {
      // No answer.
    }
    await sleep(node.alive_ms > node.probe.asked_ms ? 0 : SILENT_US / 2000 + WATCH_MS);
    clearTimeout(timer);
    request.abort();
    node.probe = null;
  }

  /** A browser does not tell a page why it may not read an answer. But it tells whether there was one. */
  async function findOutWhy(node) {
    if (new URL(node.base, location.href).origin === location.origin) return;
    const answer = await window.fetch(`${node.base}status`, { mode: "no-cors", cache: "no-store" }).catch(() => null);
    node.refuses = answer !== null && !node.heard;
  }

  /** Learns from a status who the node is, and where the others are. Returns false if another stream has this node. */
  function meet(node, status) {
    if (node.id !== status.node_id) {
      nodes.delete(node.id);
      if (nodes.has(status.node_id)) return false;
      Object.assign(node, { id: status.node_id, check: null });
      nodes.set(node.id, node);
    }
    Object.assign(node, { heard: true, has_admitted: true, denial: null });
    group ??= status.group ?? null;
    status.unix_ms = Date.now();
    findOthers(node, status);
    return true;
  }

  function findOthers(node, { cluster, http, removed_http, was_removed }) {
    for (const [id, url] of Object.entries({ ...removed_http, ...http })) {
      // A node that was away when it was removed knows only old addresses.
      if (was_removed && nodes.has(Number(id))) continue;
      const other = add(baseOf(url), Number(id));
      if (!other || other.is_given) continue;
      // A node of another cluster may have the address of a removed one by now.
      other.removed_from = http?.[id] ? null : cluster;
      other.is_named_by_home ||= node.is_given && other.base === baseOf(url);
    }
  }

  /** Notes that the policy with which a node has served this page forbids the address of another node. */
  function block({ blockedURI }) {
    const origin = `${URL.canParse(blockedURI) && new URL(blockedURI).origin}/`;
    for (const node of nodes.values()) node.is_blocked ||= new URL(node.base, location.href).href.startsWith(origin);
  }

  const abortAll = () => nodes.forEach((node) => node.stream?.abort());
  const hide = () => document.hidden && abortAll();
  document.addEventListener("visibilitychange", hide);
  document.addEventListener("securitypolicyviolation", block);

  bases.forEach((base) => add(base));
  return {
    group: () => group,
    /** Adds a node that no status has named, because the first node does not hold the group. */
    add: (id, url) => nodes.has(id) || add(baseOf(url), id),
    heard: () => [...nodes.values()].filter((node) => node.heard).map((node) => node.id),
    /** The nodes that answer, but do not let this page read them: their numbers, or their addresses. */
    refusing: () => [...nodes.values()].filter((node) => node.refuses && !node.heard).map((node) => node.id),
    /** The nodes that deny this page access, each with its `denial`. */
    denying: () => [...nodes.values()].filter((node) => node.denial && !node.removed_from),
    /** Asks the nodes again at once, because the page has another token. */
    retry() {
      for (const node of nodes.values()) {
        node.denial = null;
        node.wake?.();
      }
    },
    /** The nodes that the page's policy forbids. A new page would have another policy if `is_named_by_home`. */
    blocked: () => [...nodes.values()].filter((node) => node.is_blocked && !node.heard && !node.removed_from),
    isHomeHeard: () => [...nodes.values()].some((node) => node.is_given && node.heard && !node.silent),
    close() {
      closed = true;
      abortAll();
      clearInterval(watching);
      document.removeEventListener("visibilitychange", hide);
      document.removeEventListener("securitypolicyviolation", block);
    },
  };
}

const sleep = (ms) =>
  new Promise((done) => {
    setTimeout(done, ms);
  });

/** Waits for this long, or until the page is seen. */
function whileHidden(ms) {
  if (!document.hidden) return null;
  return new Promise((done) => {
    const end = () => done(document.removeEventListener("visibilitychange", end));
    document.addEventListener("visibilitychange", end);
    setTimeout(end, ms);
  });
}

/** The events of a stream of server-sent events. `onData()` is also called for its comments. */
async function* eventsOf(body, onData) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    onData();
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) if (line.startsWith("data: ")) yield parseEvent(line.slice(6));
  }
}

/** Leaves out what a node tells that has stopped, if its server still runs: its last status, and then nothing. */
async function* lasting(events) {
  const first = await events.next();
  const second = events.next();
  if (await Promise.race([second.then(({ done }) => done), sleep(STOPPED_MS).then(() => false)])) return;
  yield first.value;
  for (let next = await second; !next.done; next = await events.next()) yield next.value;
}
