// Sentences for what people do to servers and links, as far as no event of a server tells it.

import { duration, list, serverName as S, verb } from "./names.js";
import { MAIN, NORMAL } from "./weight.js";

/** By the action: what sentences.js has for an event. */
export const INTERVENTIONS = {
  cut: ({ from, to }, at_us) => [MAIN, "§5.5", ofCutLinks, `cut ${at_us}`, `${from}>${to}`],
  heal: ({ from, to }, at_us) => [MAIN, "§5.5", (links) => ofLinks(links, MENDED), `heal ${at_us}`, `${from}>${to}`],
  heal_all: () => [MAIN, "§5.5", () => "No connection is cut any more."],
  partition: ({ groups }) => [
    MAIN,
    "§5.5",
    () => `The network falls apart: ${groups.map((group) => list(group)).join(" | ")}.`,
  ],
  pause: ({ server }) => [MAIN, "§5.5", () => `${S(server)} hangs: it neither reads nor sends.`],
  unpause: ({ server }) => [MAIN, "§5.5", () => `${S(server)} wakes up and reads what has arrived.`],
  time_out: ({ server }) => [NORMAL, "§5.2", () => `The election timer of ${S(server)} runs out.`],
  lose_disk: ({ server }) => [
    MAIN,
    "§5.5",
    () => `${S(server)} loses its disk: it forgets its log and whom it voted for.`,
  ],
  snapshot: ({ server }) => [NORMAL, "§7", () => `${S(server)} is asked for a snapshot.`],
  disk_delay: ({ server, us }) => [MAIN, "§5.5", () => `The disk of ${S(server)} now takes ${duration(us)}.`],
  clock_rate: ({ server, permille }) => [
    MAIN,
    "§5.6",
    () => `The clock of ${S(server)} now runs ${permille / 1000} times as fast.`,
  ],
  link_delay: ({ from, to, us }, at_us) => [
    MAIN,
    "§5.6",
    (links) =>
      `Messages from ${links.map((link) => link.split(">").map(S).join(" to ")).join(" and from ")} now take ${duration(us)}.`,
    `delay ${us} ${at_us}`,
    `${from}>${to}`,
  ],
  loss: ({ permille }) => [MAIN, "§5.5", () => `From now on, ${permille / 10} % of the messages are lost.`],
};

/** What is said of one or several servers, in both directions, in one direction, and of single links. */
const CUT = {
  both: ["is cut off from", "are cut off from"],
  one: ["no longer reaches", "no longer reach"],
  end: "",
  single: ["is cut", "are cut"],
};
const MENDED = {
  both: ["is connected to", "are connected to"],
  one: ["reaches", "reach"],
  end: " again",
  single: ["works again", "work again"],
};

/** Says that these links, given as "1>3", are cut. */
export function ofCutLinks(links) {
  return ofLinks(links, CUT);
}

/** Says of links, given as "1>3", what has become of them: of two groups, if they are all between these. */
function ofLinks(links, { both, one, end, single }) {
  const pairs = links.map((link) => link.split(">").map(Number));
  const has = (from, to) => links.includes(`${from}>${to}`);
  const first = pairs[0][0];
  const servers = [...new Set(pairs.flat())];
  const here = servers.filter((id) => !has(first, id));
  const there = servers.filter((id) => has(first, id));
  const directions = pairs.length / (here.length * there.length);
  const whole = here.every((a) => there.every((b) => has(a, b) && (directions < 2 || has(b, a))));
  if (whole && (directions === 1 || directions === 2))
    return `${list(here)} ${verb(here, ...(directions === 2 ? both : one))} ${list(there)}${end}.`;
  return `${pairs.map((pair) => pair.map(S).join(" → ")).join(", ")} ${verb(pairs, ...single)}.`;
}
