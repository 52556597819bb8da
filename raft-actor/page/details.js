// One thing seen closely: a server with all it knows, a message with its content, or an entry and where it is.

import { isCut, messageActions, serverActions } from "./actions.js";
import { html } from "./dom.js";
import { describedIn } from "./member-table.js";
import { duration, list, messageType, moment, serverName, termClass } from "./names.js";

/** How slow a link can be made. */
const DELAYS_US = [50_000, 200_000, 1_000_000];
const DISK_DELAYS_US = [10_000, 100_000, 1_000_000];
const CLOCK_RATES = [
  [500, "half as fast"],
  [900, "10 % slow"],
  [1000, "as usual"],
  [1100, "10 % fast"],
  [2000, "twice as fast"],
];

/** Draws into `element`. `on.act(action)` carries an action out, and `on.choose(item)` an item of a menu. */
export function createDetails(element, on) {
  let selection = null;
  // The parts that are drawn, each with the text of its elements as they were made.
  let drawn = [];

  function select(what) {
    selection = what;
    drawn = [];
    element.replaceChildren();
  }

  function draw(view) {
    if (!element.checkVisibility()) return;
    const focused = element.contains(document.activeElement) ? document.activeElement.dataset.focus : null;
    const was_open = element.querySelector("details")?.open;
    // A part that is being used stays as it is until its own content changes.
    const parts = describe(selection, view, on).map((made) => made || html("div"));
    const next = parts.map((part, at) =>
      drawn[at]?.text === part.outerHTML ? drawn[at] : { part, text: part.outerHTML },
    );
    drawn.forEach(
      ({ part }, at) => part !== next[at]?.part && (next[at] ? part.replaceWith(next[at].part) : part.remove()),
    );
    element.append(...next.slice(drawn.length).map(({ part }) => part));
    drawn = next;
    if (was_open) element.querySelector("details")?.setAttribute("open", "");
    if (focused) element.querySelector(`[data-focus="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
  }

  return { select, draw, selected: () => selection };
}

function describe(selection, view, on) {
  if (selection?.server) {
    const server = view.servers.find((one) => one.node_id === selection.server);
    if (server) return ofServer(server, view, on);
  }
  if (selection?.message) return ofMessage(selection.message, view, on);
  if (selection?.entry) return ofEntry(selection.entry, view);
  return [html("p", { class: "nothing" }, "Choose a server, a message or an entry to see all about it.")];
}

function ofServer(server, view, on) {
  if (server.standing === "waiting") {
    const rows = [server.waits?.address && ["address", server.waits.address], ["log", "empty"]];
    return [heading(serverName(server.node_id), "waits to be added", 0), facts(rows)];
  }
  const known = (field) => describedIn(view, server, field);
  const role = server.standing === "removed" ? "removed" : server.role;
  const labels = Object.entries(known("labels") ?? {}).map((pair) => pair.join("="));
  return [
    heading(
      `${serverName(server.node_id)}`,
      `${role}${server.pre_vote ? ", pre-vote" : ""}${server.silent ? ", silent" : ""}, term ${server.term}`,
      server.term,
    ),
    buttons(serverActions(server, view), on),
    facts([
      ["voted for", server.voted_for ? serverName(server.voted_for) : "nobody"],
      ["leader", server.leader_id ? serverName(server.leader_id) : "not known"],
      ["log", server.last_log_index ? `${server.first_log_index} to ${server.last_log_index}` : "empty"],
      ["on disk", through(server.durable_index)],
      ["committed", through(server.commit_index)],
      ["applied", through(server.last_applied)],
      server.snapshot && ["snapshot", `through ${server.snapshot.index} of term ${server.snapshot.term}`],
      server.data && [
        "holds",
        Object.entries(server.data)
          .map(([name, value]) => `${name}=${value}`)
          .join(", ") || "no values",
      ],
      view.offers && known("addresses") && ["address", known("addresses")],
      known("versions") && ["version", known("versions")],
      labels.length > 0 && ["labels", labels.join(", ")],
    ]),
    peers(server),
    !view.offers && connections(server, view, on),
    !view.offers &&
      html(
        "div",
        { class: "knobs" },
        choice(
          "Disk",
          delays(view.settings.disk_us, DISK_DELAYS_US, server.disk_delay_us),
          server.disk_delay_us,
          (us) => on.act({ act: "disk_delay", server: server.node_id, us }),
        ),
        choice("Clock", CLOCK_RATES, server.clock_permille, (permille) =>
          on.act({ act: "clock_rate", server: server.node_id, permille }),
        ),
      ),
  ];
}

const through = (index) => (index ? `through ${index}` : "nothing");

/** What a leader knows of the others. */
function peers(server) {
  const known = Object.entries(server.peers ?? {});
  if (!known.length) return null;
  const row = ([id, peer]) =>
    html(
      "tr",
      {},
      html("th", { scope: "row" }, serverName(id)),
      html("td", {}, peer.match_index),
      html("td", {}, peer.next_index),
      html("td", {}, peer.state),
    );
  return html(
    "table",
    { class: "facts-table" },
    html(
      "thead",
      {},
      html(
        "tr",
        {},
        ["peer", "match", "next", "state"].map((name) => html("th", { scope: "col" }, name)),
      ),
    ),
    html("tbody", {}, known.map(row)),
  );
}

/** The links of a server, each with its two directions and its speed. */
function connections(server, view, on) {
  const id = server.node_id;
  const others = view.servers.map((other) => other.node_id).filter((other) => other !== id);
  const way = (from, to, label) => {
    const cut = isCut(view, from, to);
    return html(
      "button",
      {
        class: "switch",
        "aria-pressed": String(!cut),
        "data-focus": `${from}>${to}`,
        title: cut ? "Cut" : "Works",
        onclick: () => on.act({ act: cut ? "heal" : "cut", from, to }),
      },
      label,
    );
  };
  const usual = view.settings.one_way_us;
  const delay = (other) => view.links.find((link) => link.from === id && link.to === other)?.delay_us ?? usual;
  const row = (other) =>
    html(
      "li",
      {},
      html("span", {}, serverName(other)),
      way(id, other, `to ${serverName(other)}`),
      way(other, id, `from ${serverName(other)}`),
      choice(
        "",
        delays(usual, DELAYS_US, delay(other)),
        delay(other),
        (us) => {
          on.act({ act: "link_delay", from: id, to: other, us });
          on.act({ act: "link_delay", from: other, to: id, us });
        },
        `Speed between ${serverName(id)} and ${serverName(other)}`,
      ),
    );
  return html("details", { class: "connections" }, html("summary", {}, "Connections"), html("ul", {}, others.map(row)));
}

function ofMessage(message, view, on) {
  const flies = view.messages.some((other) => other.id === message.id);
  const type = messageType(message.message.kind);
  return [
    heading(type.name, `${serverName(message.from)} → ${serverName(message.to)}`, message.message.term),
    buttons(flies ? messageActions(message) : [], on),
    facts([
      ...messageFacts(message),
      ["sent", moment(message.sent_us)],
      [flies ? "arrives" : "arrived", message.lost ? "never: it is lost" : moment(message.arrives_us)],
    ]),
  ];
}

/** What a message says, as pairs of a name and a value. */
export function messageFacts({ message, entries = [] }) {
  const position = ({ term, index }) => (index ? `entry ${index} of term ${term}` : "nothing");
  const names = {
    last: "last entry",
    prev: "follows",
    commit_index: "committed",
    leadership_transfer: "handed over",
    through: "through",
    success: "accepted",
    index: "entry",
  };
  return Object.entries(message)
    .filter(
      ([name, value]) =>
        !["kind", "round"].includes(name) &&
        !(name === "leadership_transfer" && !value) &&
        !(name === "last" && message.kind === "append_entries"),
    )
    .map(([name, value]) => {
      if (name === "entries")
        return [
          "entries",
          entries.length
            ? entries.map((entry) => `${entry.index}: ${entry.text || entry.kind}`).join(", ")
            : value || "none: a heartbeat",
        ];
      if (typeof value === "boolean") return [names[name] ?? name, value ? "yes" : "no"];
      return [names[name] ?? name.replaceAll("_", " "), typeof value === "object" && value ? position(value) : value];
    });
}

function ofEntry({ index, term }, view) {
  const holders = view.servers.filter((server) =>
    server.log?.some((entry) => entry.index === index && entry.term === term),
  );
  const entry = holders[0]?.log.find((one) => one.index === index);
  const where = (test) => list(holders.filter(test).map((server) => server.node_id)) || "no server";
  const rows = [
    ["content", entry?.text || entry?.kind || "no longer in a log"],
    ["in the log of", where(() => true)],
    ["on the disk of", where((server) => server.durable_index >= index)],
    ["committed for", where((server) => server.commit_index >= index)],
    ["applied by", where((server) => server.last_applied >= index)],
  ];
  return [heading(`Entry ${index}`, `term ${term}`, term), facts(rows)];
}

/** The usual delay, longer ones, and the one that there is. */
const delays = (usual, longer, now) =>
  [...new Set([usual, ...longer.filter((us) => us > usual), now])]
    .sort((a, b) => a - b)
    .map((us) => [us, us === usual ? `${duration(us)}, as usual` : duration(us)]);

const heading = (name, note, term) =>
  html("h2", { class: termClass(term) }, html("span", { class: "swatch" }), name, html("small", {}, note));

const buttons = (items, on) =>
  html(
    "div",
    // The buttons are made anew when their actions change.
    { class: "actions-row", "data-actions": JSON.stringify(items) },
    items.map((item) =>
      html(
        "button",
        { class: `plain${item.harsh ? " harsh" : ""}`, "data-focus": item.label, onclick: () => on.choose(item) },
        item.label,
      ),
    ),
  );

const facts = (rows) =>
  html(
    "dl",
    { class: "facts" },
    rows.filter(Boolean).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))),
  );

function choice(label, options, value, change, name = label) {
  const select = html(
    "select",
    { "aria-label": name, "data-focus": name, onchange: () => change(Number(select.value)) },
    options.map(([number, text]) => html("option", { value: number, selected: number === value }, text)),
  );
  return html("label", {}, label && html("span", {}, label), select);
}
