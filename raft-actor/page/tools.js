// The panels for the cluster as a whole: its servers and members, its network, and its clients.

import { html } from "./dom.js";
import { head, roundNumbers, segments, slider } from "./fields.js";
import { membersOf } from "./members.js";
import { answerText, commandText, duration, serverName } from "./names.js";

/**
 * Fills each panel when it opens. `on.view()` is what the lab says now. `on.act(action)` carries an action out, `on.start(count, rules)`
 * begins anew, `on.run()` returns the run, and `on.cutting` says how a line across the ring cuts.
 */
export function createTools({ servers, network, clients }, on) {
  const onOpen = (panel, fill) =>
    panel.addEventListener("beforetoggle", (event) => {
      if (event.newState === "open") panel.replaceChildren(...fill(panel, on.view(), on).filter(Boolean));
    });
  onOpen(servers, ofServers);
  onOpen(network, ofNetwork);
  onOpen(clients, ofClients);
}

function ofServers(panel, view, { act, start, view: viewNow }) {
  const members = membersOf(view);
  const next = members.changing_to ?? members;
  const roles = new Map(
    view.servers.map(({ node_id: id }) => [
      id,
      next.voters.includes(id) ? "voter" : next.learners?.includes(id) ? "learner" : "none",
    ]),
  );
  const row = ([id, role]) =>
    segments({
      label: serverName(id),
      options: [
        ["voter", "votes"],
        ["learner", "learns"],
        ["none", "is out"],
      ],
      value: role,
      change: (to) => roles.set(id, to),
    });
  const having = (role) => [...roles].filter(([, one]) => one === role).map(([id]) => id);
  const { settings } = view;
  // A scene or a link may have another range than the slider sets.
  const longest = (ms) => (ms === settings.election_ms_min ? settings.election_ms_max : 2 * ms);
  function setTiming(change) {
    const running = viewNow().servers.filter((server) => server.role !== "stopped");
    return act({ act: "settings", ...change }) && running.every(({ node_id }) => act({ act: "restart", server: node_id }));
  }
  return [
    head(panel, "Servers"),
    html("h3", {}, "Members"),
    html("div", { class: "members" }, [...roles].map(row)),
    html(
      "div",
      { class: "actions-row" },
      html(
        "button",
        {
          class: "plain primary",
          onclick: () => {
            if (act({ act: "membership", voters: having("voter"), learners: having("learner") })) panel.hidePopover();
          },
        },
        "Change the members",
      ),
      html(
        "button",
        {
          class: "plain",
          disabled: view.servers.length >= 9,
          onclick: () => {
            act({ act: "add_server" });
            panel.hidePopover();
          },
        },
        "Add a server",
      ),
    ),
    html("h3", {}, "Timing"),
    html("p", {}, "A server reads these values when it starts, so a change restarts all running servers."),
    slider({
      label: "Election timeout",
      stops: roundNumbers(50, 5000),
      value: settings.election_ms_min,
      show: (ms) => `${ms} to ${longest(ms)} ms`,
      change: (ms) => setTiming({ election_ms_min: ms, election_ms_max: longest(ms) }),
    }),
    slider({
      label: "Heartbeat",
      stops: roundNumbers(10, 2000),
      value: settings.heartbeat_ms,
      show: (ms) => `every ${ms} ms`,
      change: (ms) => setTiming({ heartbeat_ms: ms }),
    }),
    html("h3", {}, "Begin anew"),
    segments({
      label: "Rules",
      options: [
        ["paper", "as in the paper"],
        ["production", "with additions"],
      ],
      value: view.rules ?? "production",
      change(rules) {
        start(view.servers.length, rules);
        panel.hidePopover();
      },
    }),
    html(
      "p",
      {},
      "Production adds pre-vote and check-quorum to the paper's Figure 2, and ignores candidates while a leader is alive.",
    ),
    html(
      "div",
      { class: "actions-row" },
      [1, 3, 5, 7, 9].map((count) =>
        html(
          "button",
          {
            class: "plain",
            onclick: () => {
              start(count);
              panel.hidePopover();
            },
          },
          count === 1 ? "1 server" : `${count}`,
        ),
      ),
    ),
  ];
}

function ofNetwork(panel, view, { act, cutting }) {
  const cut = view.links.filter((link) => link.cut);
  const oneWay = html("input", {
    type: "checkbox",
    checked: cutting.one_way,
    onchange: () => {
      cutting.one_way = oneWay.checked;
    },
  });
  return [
    head(panel, "Network"),
    html(
      "p",
      {},
      "Draw a line across the ring to cut the connections that it crosses. The same line again mends them.",
    ),
    html("label", { class: "check" }, oneWay, "cut one direction only (or hold Shift)"),
    slider({
      label: "Lost messages",
      stops: [0, 10, 20, 50, 100, 200, 300, 500],
      value: view.loss_permille,
      show: (permille) => `${permille / 10} %`,
      change: (permille) => act({ act: "loss", permille }),
    }),
    slider({
      label: "A message takes",
      stops: roundNumbers(500, 500_000),
      value: view.settings.one_way_us,
      show: (us) => `${duration(us)} or a little more`,
      change: (one_way_us) => act({ act: "settings", one_way_us }),
    }),
    html(
      "div",
      { class: "actions-row" },
      html(
        "button",
        {
          class: "plain",
          disabled: !view.links.length,
          onclick: () => {
            act({ act: "heal_all" });
            panel.hidePopover();
          },
        },
        "Mend all connections",
      ),
      html("small", {}, cut.length ? `${cut.length} directions are cut` : "All connections work"),
    ),
  ];
}

function ofClients(panel, view, { act, run }) {
  const key = html("input", { value: "x", size: 4, "aria-label": "Key", required: true });
  const value = html("input", { size: 6, "aria-label": "Value", placeholder: "value" });
  const server = html(
    "select",
    { "aria-label": "Server" },
    html("option", { value: "" }, "the leader"),
    view.servers.map(({ node_id }) => html("option", { value: node_id }, serverName(node_id))),
  );
  const send = (command) => {
    const to = server.value ? { server: Number(server.value) } : {};
    if (act({ act: "request", command, ...to })) panel.hidePopover();
  };
  const write = (event) => {
    event.preventDefault();
    send({ set: [key.value, value.value || String(Math.floor(Math.random() * 100))] });
  };
  // The view does not tell which clients go on by themselves; the last action of this kind does.
  const asked = run().actions.findLast(([at_us, { act }]) => act === "clients" && at_us <= view.now_us);
  const rate = { count: asked?.[1].count ?? 0, every_us: asked?.[1].every_us ?? 200_000 };
  const answered = view.clients.filter((client) => client.last);
  return [
    head(panel, "Clients"),
    html(
      "form",
      { onsubmit: write },
      html("div", { class: "request-form" }, key, " = ", value, " to ", server),
      html(
        "div",
        { class: "actions-row" },
        html("button", { class: "plain primary" }, "Write"),
        html("button", { class: "plain", type: "button", onclick: () => send({ get: key.value }) }, "Read"),
      ),
    ),
    html("h3", {}, "Clients that go on by themselves"),
    slider({
      label: "Clients",
      stops: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
      value: rate.count,
      show: (count) => `${count || "none"}`,
      change: (count) => {
        rate.count = count;
        return act({ act: "clients", ...rate });
      },
    }),
    slider({
      label: "Each asks",
      stops: roundNumbers(20_000, 2_000_000),
      value: rate.every_us,
      show: (us) => `every ${duration(us)}`,
      change: (every_us) => {
        rate.every_us = every_us;
        return act({ act: "clients", ...rate });
      },
    }),
    answered.length > 0 &&
      html(
        "table",
        { class: "facts-table" },
        html(
          "tbody",
          {},
          answered.map(({ id, last }) =>
            html(
              "tr",
              {},
              html("th", { scope: "row" }, `client ${id}`),
              html("td", {}, commandText(last.command)),
              html("td", {}, last.error ?? answerText(last.answer)),
            ),
          ),
        ),
      ),
  ];
}
