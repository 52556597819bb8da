// What people can do to servers, messages and links, as the lab's actions. Menus and details offer the same.

import { newestLeader } from "./members.js";
import { serverName } from "./names.js";

/** Everything that makes sense for a server now: `{label, action}` or `{label, actions}`, the most frequent first. */
export function serverActions(server, view) {
  const id = server.node_id;
  if (view.offers) return view.offers.includes(id) ? chaos(server) : [];
  if (server.role === "stopped") {
    return [
      { label: "Resume", action: { act: "resume", server: id } },
      { label: "Lose its disk", action: { act: "lose_disk", server: id }, harsh: true },
    ];
  }
  if (server.paused) return [{ label: "Wake up", action: { act: "unpause", server: id } }, stop(id)];
  const leader = newestLeader(view);
  const leads = server.role === "leader";
  return [
    { label: "Send a request", action: { act: "request", server: id } },
    !leads && { label: "Time out", action: { act: "time_out", server: id } },
    leader && !leads && { label: "Make it the leader", action: { act: "transfer", to: id } },
    { label: "Take a snapshot", action: { act: "snapshot", server: id } },
    stop(id),
    view.servers.length > 1 && cutOff(id, view),
    { label: "Restart", action: { act: "restart", server: id } },
    { label: "Hang", action: { act: "pause", server: id } },
    { label: "Lose its disk", action: { act: "lose_disk", server: id }, harsh: true },
  ].filter(Boolean);
}

/** Cuts all links of a server, or mends them if they are cut. */
function cutOff(id, view) {
  const others = view.servers.map((server) => server.node_id).filter((other) => other !== id);
  const links = [...others.map((other) => [id, other]), ...others.map((other) => [other, id])];
  const cuts = switchLinks(links, view, true);
  return cuts.length
    ? { label: "Cut off", actions: cuts }
    : { label: "Connect", actions: switchLinks(links, view, false) };
}

/** What can be done to a wall that cuts these links. */
export const wallActions = (links, view) =>
  view.offers ? [] : [{ label: "Mend the network", actions: switchLinks(links, view, false) }];

/** What a cluster that runs allows people to do to its nodes. */
function chaos(server) {
  const id = server.node_id;
  if (server.role === "stopped") return [{ label: "Resume", action: { act: "resume", server: id } }];
  return [
    stop(id),
    { label: "Restart", action: { act: "restart", server: id } },
    server.paused
      ? { label: "Wake up", action: { act: "unpause", server: id } }
      : { label: "Hang", action: { act: "pause", server: id } },
    server.isolated
      ? { label: "Connect", action: { act: "rejoin", server: id } }
      : { label: "Cut off", action: { act: "isolate", server: id } },
  ];
}

const stop = (id) => ({ label: "Stop", action: { act: "stop", server: id } });

/** Everything that can be done to a message on its way. */
export const messageActions = (message) =>
  message.lost || message.real ? [] : [{ label: "Drop", action: { act: "drop", message: message.id } }];

/** What can be done to the two directions between a pair of servers. */
export function linkActions([a, b], view) {
  if (view.offers) return [];
  const cut = (from, to) => isCut(view, from, to);
  const both = cut(a, b) && cut(b, a);
  const any = cut(a, b) || cut(b, a);
  const way = (from, to) => ({
    label: `${cut(from, to) ? "Mend" : "Cut"} ${serverName(from)} → ${serverName(to)}`,
    action: { act: cut(from, to) ? "heal" : "cut", from, to },
  });
  return [
    !both && {
      label: "Cut both directions",
      actions: switchLinks(
        [
          [a, b],
          [b, a],
        ],
        view,
        true,
      ),
    },
    any && {
      label: "Mend both directions",
      actions: switchLinks(
        [
          [a, b],
          [b, a],
        ],
        view,
        false,
      ),
    },
    way(a, b),
    way(b, a),
  ].filter(Boolean);
}

/** Whether what `from` sends does not reach `to`. */
export const isCut = (view, from, to) => view.links.some((link) => link.from === from && link.to === to && link.cut);

/** The actions that cut or mend those of `links` that are not so already. */
export const switchLinks = (links, view, cut) =>
  links
    .filter(([from, to]) => isCut(view, from, to) !== cut)
    .map(([from, to]) => ({ act: cut ? "cut" : "heal", from, to }));
