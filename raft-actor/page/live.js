// Live mode and recordings: the page shows a cluster that runs, or what one has done, in place of the lab.

import { holdersOf, watchCluster } from "./cluster.js";
import { clusterPartsOf, clusterProblemsOf } from "./cluster-health.js";
import { html, set, setText } from "./dom.js";
import { headlineOf } from "./health.js";
import { fromFile } from "./link.js";
import { count, duration, list, moment, serverName, timeOfDay, verb } from "./names.js";
import { SLOWDOWN, newRun } from "./player.js";
import { isAnswering, nodeProblemsOf } from "./problems.js";
import { readRecording } from "./recording.js";
import { factsOf } from "./shard-facts.js";
import { createSignIn } from "./sign-in.js";
import { baseOf, chosenGroup, connect } from "./streams.js";
import { createTape } from "./tape.js";
import { createToken, takeLinkedToken } from "./token.js";

const LOOK_MS = 500;
/** How often nodes are asked what people have done to them. */
const CONDITIONS_MS = 1000;
/** A picture that is held for longer, as by an open menu, counts as the past. */
const BEHIND_US = 2_000_000;

/** While a file is read, the page draws after this time. */
const READING_MS = 100;

/** The actions of the page, and what nodes call them. */
const ACTS = new Set(["stop", "resume", "restart", "pause", "unpause", "isolate", "rejoin"]);

/**
 * Says in `bar` what is seen, and lets `player` play it. The answers of `lab.call` are replaced meanwhile. `button` changes
 * between the lab and the cluster. `form` and `sign_button` sign in and out. `news` says why something was not done.
 */
export function createLive({ bar, button, form, sign_button }, { lab, player, news }) {
  const { refuse } = news;
  const ofLab = lab.call;
  const { title } = document;
  const text = html("span", {});
  const now = html("button", { class: "plain", hidden: true, onclick: follow }, "Back to now");
  const choices = html("div");
  bar.append(text, choices, now);
  button.addEventListener("click", () => (shown ? toLab() : watch(home)));
  const sign_in = createSignIn(
    { form, button: sign_button },
    { signIn: (entered, base) => shown.signIn(entered, base), signOut: () => shown.signOut() },
  );
  let home = homeNodes();
  takeLinkedToken(home?.bases);
  // A link that is pasted into the tab of its page does not load the page again.
  addEventListener("hashchange", () => takeLinkedToken(homeNodes()?.bases));
  // What is shown in place of the lab: `{tape, says(), close()}`.
  let shown = null;
  // The file that is being read. A later one takes its place.
  let reading = null;
  // What `clusterOf` has returned last.
  let cluster = null;
  // The state of a running cluster at the last look.
  let present = null;

  function show(next) {
    shown?.close();
    shown = next;
    document.body.dataset.source = next.name;
    choices.replaceChildren(...(next.choices ?? []));
    lab.call = (request) => {
      next.tape.slowdown = player.slowdown;
      return next.tape.call(request);
    };
    player.setSlowdown(next.slowdown);
    player.load(null);
    player.play();
    look();
  }

  /** The lab answers again. */
  function toTheLab() {
    shown?.close();
    shown = null;
    delete document.body.dataset.source;
    lab.call = ofLab;
    player.setSlowdown(SLOWDOWN.usual);
    look();
  }

  function leave(request) {
    const answer = ofLab(request);
    if (!answer.error) toTheLab();
    return answer;
  }

  const toLab = () => player.load(newRun(1, 5)) && player.play();

  /** Shows the cluster to which these nodes belong. */
  function watch(nodes) {
    const begun_ms = performance.now();
    const tape = createTape({ clock: () => Math.round((performance.now() - begun_ms) * 1000), act, leave });
    const token = createToken(nodes.bases);
    const shards = watchCluster(nodes.bases, token.fetch, {
      hasGroups: () => links.group() !== null,
      isHeard: () => links.heard().length > 0,
      onView,
    });
    const links = connect(nodes.bases, tape, token.fetch, shards.mayHoldGroup);
    const chaos = createChaos(nodes.actions, tape, refuse, token.fetch);
    function act(action) {
      const error = chaos.act(action);
      return error ? { error } : { now_us: player.now_us, events: [] };
    }
    function onView(view) {
      const shard = chosenShard(view);
      const hosts = shard ? view.hosts.filter(({ id }) => id !== view.node_id && holdersOf(shard).includes(id)) : [];
      for (const { id, http } of hosts) if (http) links.add(id, http);
      look();
    }
    function close() {
      shards.close();
      links.close();
      chaos.close();
    }
    async function signIn(entered, base) {
      const mistake = await token.signIn(entered, base);
      if (mistake) return mistake;
      shards.retry();
      links.retry();
      look();
      return null;
    }
    // The page begins anew, so that the next user cannot play the events that the token has let it read.
    function signOut() {
      token.signOut();
      watch(nodes);
    }
    const says = () => (isBehind() ? sayBehind(tape, player) : sayLive(tape, links, cluster));
    show({ name: "live", slowdown: 1, tape, links, shards, token, close, says, signIn, signOut });
  }

  /** Plays a recording. `which` may name its `group` and its `part`. Resolves to whether it is one. */
  async function replay(file, which = {}) {
    const tape = createTape({ leave });
    const mine = (reading = {});
    let drawn_ms = performance.now();
    const found = await readRecording(file, tape, which, (part) => {
      if (reading !== mine) throw new Error("another file was opened");
      if (performance.now() - drawn_ms < READING_MS) return null;
      refuse(`Reading ${file.name}: ${Math.floor(100 * part)} %`, Infinity);
      return new Promise((done) => setTimeout(done)).then(() => (drawn_ms = performance.now()));
    }).catch((error) => void (reading === mine && refuse(`${file.name} cannot be read: ${error.message}.`)));
    if (!found) return false;
    news.clear();
    const { head, lines, damaged } = found;
    if (tape.isEmpty()) {
      refuse(`${file.name} ${head.event ? "has no events" : "is neither a run that was saved here nor a recording"}.`);
      return false;
    }
    const warnings = [
      damaged > 0 && `${count(damaged)} of ${count(lines)} lines ${damaged === 1 ? "is" : "are"} damaged and left out`,
      head.version > 1 && `it has version ${head.version}, and this page knows version 1`,
    ].filter(Boolean);
    if (warnings.length) refuse(`${file.name}: ${warnings.join("; ")}. The picture may be wrong.`);
    const day = () => player.view.epoch_ms && new Date(player.view.epoch_ms).toLocaleDateString();
    const says = () => [...warnings, `Recording ${file.name}`, day(), sampled(tape)];
    const choices = choicesOf(found, (other) => replay(file, other));
    show({ name: "recording", slowdown: 1, tape, close() {}, says, choices });
    // Once through it, so that all of it is on the timeline and has its sentences.
    player.seek(tape.edge());
    player.seek(0);
    look();
    return true;
  }

  function follow() {
    player.setSlowdown(1);
    shown.tape.following = true;
    player.play();
    player.seek(shown.tape.edge());
    look();
  }

  /** Whether the picture shows the past of a running cluster, because it is paused, slowed down, held or rewound. */
  function isBehind() {
    if (shown?.name !== "live" || cluster?.is_shown) return false;
    const keeps_pace = player.playing && player.slowdown === 1 && shown.tape.following;
    return !keeps_pace || shown.tape.edge() - player.now_us > BEHIND_US;
  }

  /** Says what is seen. */
  function look() {
    bar.hidden = !shown;
    if (shown?.name === "live" && !player.playing) shown.tape.following = false;
    present = shown?.name === "live" ? shown.tape.present() : null;
    cluster = present ? clusterOf(shown.shards.state(), present) : null;
    const access = present && accessOf(shown);
    sign_in.update(access);
    const state = present && (access.is_locked_out ? "▲ Not signed in" : headlineOf(present, cluster));
    const headline = present ? [state, present.name].filter(Boolean).join(" · ") : title;
    if (document.title !== headline) document.title = headline;
    // A reader who studies the past would lose it.
    if (present && shown.tape.following) reloadForNewMembers(shown.links);
    setText(text, shown ? shown.says().filter(Boolean).join(" · ") : "");
    set(text, "title", text.textContent);
    set(bar, "data-behind", isBehind());
    now.hidden = !isBehind();
    button.hidden = !shown && !home;
    setText(button.querySelector("span"), shown ? "Lab" : "Live");
    button.title = shown ? "Go to the simulated servers" : "Watch the cluster that serves this page";
  }
  setInterval(look, LOOK_MS);

  /** Plays a file that was saved here, or a recording. Returns whether it is one. */
  async function open(file) {
    const saved = await fromFile(file);
    if (!saved) return replay(file);
    player.pause();
    return player.load(saved.run, saved.at_us);
  }

  // Files can also be dropped on the page.
  document.addEventListener("dragover", (event) => event.preventDefault());
  document.addEventListener("drop", (event) => {
    event.preventDefault();
    const [file] = event.dataTransfer.files;
    if (file) open(file);
  });

  look();
  return {
    /** Begins with the cluster whose node serves the page, or that the address names. Returns whether there is one. */
    begin() {
      home = homeNodes();
      if (home) watch(home);
      return Boolean(home);
    },
    open,
    /** What is known of a running cluster of entities, or null. It is a new object whenever it may have changed. */
    cluster: () => cluster,
    /** The present of a running cluster while the picture shows its past, or null. Like `cluster()`, it is often a new object. */
    unseenPresent: () => (isBehind() ? present : null),
    /** Lets the lab answer again, for a caller that then loads a run. */
    toLab: () => shown && toTheLab(),
  };
}

/**
 * Where to begin: the node that serves the page, or `#nodes=URL,URL` in its address. `{bases, actions}`, or null for a page
 * that belongs to no cluster.
 */
function homeNodes() {
  const named = new URLSearchParams(location.hash.replace(/^#/, "")).get("nodes");
  if (named) return { bases: named.split(",").map(baseOf), actions: null };
  const served = document.querySelector("meta[name='raft-node']");
  return served && { bases: [served.content], actions: served.dataset.actions ?? null };
}

/** The `state` of cluster.js, with the `parts` that it adds to the health line. Without `?group=N`, the overview `is_shown`. */
function clusterOf(state, present) {
  if (!state) return null;
  const is_shown = chosenGroup === null;
  const parts = is_shown ? clusterPartsOf(state, nodeProblemsOf(present)) : clusterProblemsOf(state);
  return { ...state, is_shown, parts };
}

/** What sign-in.js draws. A node that has never admitted this page may have other tokens, so it alone locks nobody out. */
function accessOf({ links, token }) {
  const deciding = links.denying().find((node) => node.is_given || node.has_admitted);
  const node = deciding ?? links.denying()[0];
  return {
    denial: node && { base: node.base, detail: node.denial },
    is_locked_out: Boolean(deciding) && !links.heard().length,
    has_token: token.isKept(),
  };
}

const chosenShard = (view) => view.shards.find(({ group }) => String(group) === chosenGroup);

/** Lists from which the reader chooses a group and a part of a recording, if it has several. */
function choicesOf({ group, groups, part, parts }, choose) {
  const select = (name, values, chosen, label) =>
    html(
      "select",
      {
        "aria-label": name,
        onchange: ({ target }) => choose({ group, part, [name.toLowerCase()]: Number(target.value) }),
      },
      values.map((value) => html("option", { value, selected: value === chosen }, label(value))),
    );
  const ids = [...groups].sort((a, b) => a - b);
  return [
    ids.length > 1 && select("Group", ids, group, (id) => `group ${id} (of ${ids.length})`),
    parts > 1 && select("Part", [...Array(parts).keys()], part, (at) => `part ${at + 1} of ${parts}`),
  ].filter(Boolean);
}

/** What people may do to the nodes of the process that serves the page, where they may. */
function createChaos(path, tape, refuse, fetch) {
  let timer = null;
  let closed = false;

  async function look() {
    clearTimeout(timer);
    const answer = await fetch(path, { cache: "no-store" })
      .then((response) => response.ok && response.json())
      .catch(() => null);
    if (answer) take(answer.nodes);
    if (!closed) timer = setTimeout(look, CONDITIONS_MS);
  }

  function take(conditions, ago_us = 0) {
    for (const condition of conditions) {
      const { node_id: node } = condition;
      // What was done to a node goes on the tape, as the faults of a simulated run do.
      for (const [field, kind] of Object.entries({ is_paused: "pause", is_isolated: "isolate" })) {
        if (condition[field] === Boolean(tape.conditions.get(node)?.[field])) continue;
        const number = `${kind} ${node}`;
        tape.take({ event: condition[field] ? "fault" : "fault_ended", number, kind, node, lasts: true }, ago_us);
      }
      tape.conditions.set(node, condition);
    }
  }

  async function send(action) {
    const body = JSON.stringify({ act: action.act === "rejoin" ? "heal" : action.act, node: action.server });
    const headers = { "content-type": "application/json" };
    const sent_ms = performance.now();
    try {
      const response = await fetch(path, { method: "POST", headers, body });
      const answer = await response.json();
      if (response.ok) take([answer], Math.round((performance.now() - sent_ms) * 1000));
      else refuse(`${answer.detail}.`);
    } catch {
      refuse("The node that serves this page does not answer.");
    }
  }

  if (path) look();
  return {
    /** Returns why an action is not possible, or undefined. */
    act(action) {
      if (!ACTS.has(action.act) || !action.server) return "This is possible in the lab only.";
      if (!tape.conditions.has(action.server)) return "This node does not allow that here. Open its own page.";
      send(action);
      return undefined;
    },
    close() {
      closed = true;
      clearTimeout(timer);
    },
  };
}

/** Says which group is drawn, or which host the overview comes from. */
function sayGroup(group, cluster) {
  const view = cluster?.view;
  if (cluster?.is_shown) {
    const hint = view?.shards.length ? " · choose a shard to see its Raft group" : "";
    return view && `as ${serverName(view.node_id)} sees it${hint}`;
  }
  if (view && chosenShard(view)) return factsOf(chosenShard(view));
  if (view?.directory.group === Number(group)) return `the directory (group ${group}), which places the shards`;
  return group !== null && `group ${group} is drawn (choose with ?group=N); the health line covers all`;
}

/** Says which moment of a running cluster the picture shows, and how the cluster was then. */
function sayBehind(tape, { view, now_us, playing }) {
  const when = view.epoch_ms ? timeOfDay(view.epoch_ms, now_us) : moment(now_us);
  const age = duration(Math.max(1e6, tape.edge() - now_us), 0);
  return [`${playing ? "Not live" : "Paused"}: cluster ${tape.present().name} at ${when}, ${age} ago`, headlineOf(view)];
}

function sayLive(tape, links, cluster) {
  const heard = links.heard();
  const { name, servers } = tape.present();
  const needs = `--allow-origin ${window.origin}`;
  if (!heard.length) {
    const refusing = links.refusing().map((base) => String(base).replace(/\/raft\/$/, ""));
    if (!refusing.length) return ["Waiting for the nodes to answer", cluster?.view && sayGroup(links.group(), cluster)];
    return [`No node can be read: start ${refusing.join(", ")} with ${needs}`];
  }
  const members = servers.filter((server) => server.standing === "member");
  const among = (ids) => members.map((server) => server.node_id).filter((id) => ids.includes(id));
  if (servers.length && servers.every(({ standing }) => standing === "waiting")) return [`Live: cluster ${name}`];
  // The members do not let the page of a node that waits, or that was removed, read them.
  if (servers.length && !among(heard).length && servers.some(({ standing }) => standing !== "member"))
    return [
      `Live: cluster ${name}`,
      `${list(heard)} ${verb(heard, "is no member", "are no members")}: open the page of one`,
    ];
  // Those that run, as the others say.
  const unread = among(members.filter(isAnswering).map(({ node_id }) => node_id)).filter((id) => !heard.includes(id));
  // A node that the members refuse does not know their pages. The health line says what is wrong with it.
  const refused = members.flatMap((server) => server.conflicts ?? []).map(({ node_id }) => node_id);
  const refusing = among(links.refusing()).filter((id) => !refused.includes(id));
  const denying = links.denying().filter(({ id }) => among([id]).length);
  const denied = denying.map(({ id }) => id);
  const blocked = among(links.blocked().map(({ id }) => id));
  return [
    `Live: cluster ${name}`,
    sayGroup(links.group(), cluster),
    unread.length > 0 && `${list(unread)} cannot be read from here`,
    refusing.length > 0 && `start ${list(refusing)} with ${needs}`,
    denied.length > 0 && `${list(denied)} ${verb(denied, "denies", "deny")} access: ${denying[0].denial}`,
    blocked.length > 0 && `reload the page to read ${list(blocked)}`,
    !cluster?.is_shown && sampled(tape),
  ];
}

/**
 * A node lets its page connect only to the nodes that it knows when it serves the page, so a new member needs a new page. This
 * loads it once for each address, because a proxy may set a policy of its own.
 */
function reloadForNewMembers(links) {
  const keys = links.blocked().flatMap((node) => (node.is_named_by_home ? [`raft-reloaded ${node.base}`] : []));
  if (!links.isHomeHeard() || keys.every((key) => sessionStorage.getItem(key))) return;
  for (const key of keys) sessionStorage.setItem(key, "yes");
  location.reload();
}

/** Says it if there are more messages than people can see. */
const sampled = (tape) => tape.sampled && "not all messages are drawn";
