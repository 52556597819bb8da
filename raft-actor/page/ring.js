// The servers on their ring: role, term, value, vote, and the time that is left until an election timeout.

import { keyed, set, setText, svg } from "./dom.js";
import { TIMER_GAP, labelPlace } from "./geometry.js";
import { membersOf } from "./members.js";
import { duration, serverName, termClass, writeText } from "./names.js";

/** Labels for a crowded ring. */
const SHORT = {
  "not a member": "out",
  "no connection": "gone",
  "has no vote": "no vote",
  "waits to be added": "waits",
};

/** Draws into `group`. `plan()` returns the places of the servers. */
export function createRing(group, plan) {
  let servers = [];
  let settings = null;

  function update(view, selected) {
    servers = view.servers;
    settings = view.settings;
    const members = membersOf(view);
    keyed(
      group,
      servers,
      (server) => server.node_id,
      make,
      (element, server) => {
        draw(element, server, members, view.now_us);
        element.classList.toggle("selected", selected?.server === server.node_id);
      },
    );
    // One of them can be reached with Tab.
    if (!group.querySelector("[tabindex='0']")) group.firstChild?.setAttribute("tabindex", 0);
    animate(view.now_us);
  }

  /** Moves what changes with time alone. */
  function animate(now_us) {
    const circle = 2 * Math.PI * (plan().disc + TIMER_GAP);
    for (const server of servers) {
      const timer = group.elements_by_key.get(String(server.node_id)).parts.timer;
      const left = server.timer ? remaining(server.timer, now_us) : 0;
      set(timer, "stroke-dasharray", `${(left * circle).toFixed(1)} ${circle.toFixed(1)}`);
    }
  }

  function draw(element, server, members, now_us) {
    const { disc, places, crowded } = plan();
    const place = places.get(server.node_id);
    const { parts } = element;
    const state = stateOf(server, members, settings, now_us);
    // A small disc has no room for a third line.
    const [value, stored] = disc < 21 ? ["", ""] : valuesOf(server);
    set(element, "transform", `translate(${place.x.toFixed(1)} ${place.y.toFixed(1)})`);
    set(
      element,
      "class",
      `server ${termClass(server.term)} ${state.classes}${value ? " has-value" : stored ? " stores" : ""}`,
    );
    set(element, "data-node", server.node_id);
    set(element, "data-role", server.role);
    set(element, "data-term", server.term);
    set(element, "data-silent", server.silent ? "true" : null);
    set(element, "data-standing", server.standing);
    // Its name is the text that it shows, which is what users of voice control say.
    set(element, "aria-description", describe(server, state, value));
    for (const circle of [parts.track, parts.timer]) set(circle, "r", disc + TIMER_GAP);
    set(parts.focus, "r", disc + TIMER_GAP + 5);
    set(parts.disc, "r", disc);
    // The texts in the disc have sizes and places that are parts of its radius.
    set(parts.texts, "font-size", disc);
    setText(parts.value, value);
    set(parts.value, "class", `value${[...value].length > 5 ? " long" : ""}`);
    setText(parts.stored, value ? "" : stored);
    setText(parts.term, server.waits ? "" : disc < 24 ? `t${server.term}` : `term ${server.term}`);

    const has_room = !crowded || (place.side !== 0 && places.size <= 5);
    const votes = has_room && server.role === "candidate" && !server.silent ? server.votes : null;
    const [x, y] = labelPlace(place, plan());
    set(parts.label, "transform", `translate(${x.toFixed(1)} ${y.toFixed(1)})`);
    set(parts.label, "class", crowded ? "label small" : "label");
    const short =
      state.word === "follower" || places.size > 5 ? "" : (SHORT[state.word] ?? state.word.replace(/ for .*|.*, /, ""));
    setText(parts.role, crowded ? short : state.word);
    setText(parts.vote, votes || crowded ? "" : state.note);
    drawVotes(parts.votes, votes, server.voters ?? []);
  }

  return { update, animate };
}

function make(server) {
  const parts = {
    focus: svg("circle", { class: "focus-ring" }),
    track: svg("circle", { class: "timer-track" }),
    timer: svg("circle", { class: "timer", transform: "rotate(-90)" }),
    disc: svg("circle", { class: "disc" }),
    name: svg("text", { class: "name" }, serverName(server.node_id)),
    value: svg("text"),
    stored: svg("text", { class: "stored" }),
    term: svg("text", { class: "term" }),
    role: svg("text", { class: "role" }),
    vote: svg("text", { class: "vote", y: 14 }),
    votes: svg("g", { class: "votes", transform: "translate(0 11)" }),
  };
  parts.label = svg("g", { class: "label" }, parts.role, parts.vote, parts.votes);
  parts.texts = svg("g", {}, parts.name, parts.value, parts.stored, parts.term);
  const drawn = [parts.focus, parts.track, parts.timer, parts.disc, parts.texts, parts.label];
  const element = svg("g", { role: "button", tabindex: "-1", "aria-haspopup": "menu" }, drawn);
  element.parts = parts;
  return element;
}

/** The value that a server has applied last, and the latest one that it has only stored. Each is empty if there is none. */
function valuesOf({ role, data, log, last_applied }) {
  if (!data || role === "stopped") return ["", ""];
  const writes = log.filter((entry) => entry.kind === "command" && entry.text);
  const applied = writes.findLast((entry) => entry.index <= last_applied)?.text;
  const pairs = Object.entries(data).map((pair) => pair.join("="));
  const stored = writes.at(-1)?.index > last_applied ? writes.at(-1).text : "";
  return [pairs.includes(applied) ? applied : (pairs[0] ?? ""), stored].map((text) => writeText(text, 6));
}

/** One dot for each voter, filled once its vote has arrived. */
function drawVotes(group, votes, voters) {
  const shown = votes ? voters : [];
  const step = 10;
  keyed(
    group,
    shown,
    (id) => id,
    () => svg("circle", { r: 3.5 }),
    (dot, id) => {
      set(dot, "cx", (shown.indexOf(id) - (shown.length - 1) / 2) * step);
      set(dot, "class", votes.includes(id) ? "granted" : "missing");
    },
  );
}

function stateOf(server, { voters, voters_outgoing, learners, changing_to }, settings, now_us) {
  const id = server.node_id;
  const stopped = server.role === "stopped";
  const classes = [server.role];
  if (server.paused) classes.push("paused");
  if (server.standing === "waiting")
    return {
      classes: "outsider",
      word: "waiting",
      note: server.waits?.has_other_disk ? "has a new disk" : "to be added",
    };
  if (server.standing === "removed")
    return { classes: stopped ? "stopped" : "outsider", word: "removed", note: stopped ? "" : "still runs" };
  if (stopped && server.is_denied) return { classes: "outsider", word: "no access", note: "" };
  if (stopped && server.down !== undefined && server.down !== "stopped")
    return { classes: "stopped silent", word: server.down ? "no connection" : "not seen", note: "" };
  if (server.silent && !stopped) {
    const word = server.paused ? "hangs" : `silent for ${duration(now_us - server.heard_us, 0)}`;
    return { classes: "silent", word, note: `was ${server.role}` };
  }
  let word = server.role;
  let note = "";
  if (server.paused && !stopped) word = `${server.role}, hangs`;
  else if (server.role === "candidate" && server.pre_vote) word = "pre-vote";
  const is_outside = !stopped && voters.length && !voters.includes(id) && !learners.includes(id);
  if (is_outside && server.role === "leader") {
    note = "leaves";
  } else if (is_outside) {
    classes.push("outsider");
    word = "not a member";
  } else if (!stopped && server.has_vote === false && voters.includes(id) && !voters_outgoing.length) {
    word = "has no vote";
  } else if (!stopped && server.role === "follower" && server.voted_for) {
    note = `voted for ${serverName(server.voted_for)}`;
  }
  const trouble = troubleOf(server, settings);
  if (trouble && !stopped) note = trouble;
  if (changing_to && (voters.includes(id) || learners.includes(id))) {
    const stays = changing_to.voters.includes(id) || changing_to.learners.includes(id);
    const before = note;
    const gains = changing_to.voters.includes(id);
    if (!stays) note = "will leave";
    else if (voters_outgoing.length && gains !== voters_outgoing.includes(id)) note = gains ? "new voter" : "old voter";
    else if (!voters_outgoing.length && gains !== voters.includes(id)) note = gains ? "no vote yet" : "will only learn";
    if (note !== before) classes.push("changes");
  }
  return { classes: classes.join(" "), word, note };
}

/** What is wrong with a server's hardware. */
function troubleOf({ trouble, disk_delay_us, clock_permille }, settings) {
  if (trouble) return trouble;
  if (settings && disk_delay_us > settings.disk_us) return `disk takes ${duration(disk_delay_us)}`;
  if (clock_permille && clock_permille !== 1000) return `clock × ${clock_permille / 1000}`;
  return "";
}

function describe(server, state, value) {
  const parts = [serverName(server.node_id), value, `term ${server.term}`, state.word, state.note].filter(Boolean);
  if (server.votes && server.role === "candidate")
    parts.push(`${server.votes.length} of ${server.voters.length} votes`);
  if (server.last_log_index) parts.push(`${server.last_log_index} entries, committed through ${server.commit_index}`);
  return parts.join(", ");
}

function remaining({ from_us, until_us }, now_us) {
  return Math.max(0, Math.min(1, (until_us - now_us) / Math.max(1, until_us - from_us)));
}
