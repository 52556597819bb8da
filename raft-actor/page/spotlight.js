// Ties words to the picture: what a sentence speaks of is marked where it is drawn.

import { html } from "./dom.js";

/** What can be marked, by the words that texts use for it. */
const SELECTORS = {
  server: (id) => `[data-node="${id}"]`,
  leader: () => "[data-role=leader]",
  timer: (id) => `[data-node="${id}"] .timer-track`,
  timers: () => "[data-node]:not([data-role=leader], [data-role=stopped]) .timer-track",
  message: (kind) => `[data-kind="${kind}"]`,
  entry: (index, server) => `[data-log${server ? `="${server}"` : ""}] [data-index="${index}"]`,
  log: (server) => `[data-log="${server}"]`,
  logs: () => ".logs tbody",
  snapshots: () => ".logs .snapshot",
  wall: () => "[data-wall]",
  trip: () => "[data-trip], [data-client]",
  client: (id) => (id ? `[data-client="${id}"]` : "[data-client]"),
};

/**
 * Reads a text with marks: `[S3]` and `[its timer|timer 3]`, and `*term*` for a word that it introduces. Returns the nodes
 * of the text as `parts`, and selectors of what they mean as `targets`.
 */
export function written(text) {
  const targets = [];
  // "x = 1" stays on one line.
  const parts = text
    .replaceAll(" = ", "\u00a0=\u00a0")
    .replace(/\b(term|entry|index|Figure) (\d)/g, (words, word, digit, at) =>
      /\|[^\]]*$/.test(text.slice(0, at)) ? words : `${word}\u00a0${digit}`,
    )
    .split(/\[([^\]]+)\]/)
    .map((part, at) => {
      if (at % 2 === 0) return defined(part);
      const [words, meaning = `server ${part.slice(1)}`] = part.split("|");
      const meant = meaning.split(", ").map((one) => {
        const [what, ...which] = one.split(" ");
        return SELECTORS[what](...which);
      });
      targets.push(...meant);
      return html("mark", { "data-means": meant.join(", ") }, defined(words));
    });
  return { parts: parts.flat(), targets };
}

const defined = (text) => text.split("*").map((part, at) => (at % 2 ? html("dfn", {}, part) : part));

/** Marks what selectors find. Elements come and go, so `draw` follows each change of the picture. */
export function createSpotlight() {
  let selector = "";
  let marked = [];

  function draw() {
    const now = selector ? [...document.querySelectorAll(selector)] : [];
    for (const element of marked) if (!now.includes(element)) element.removeAttribute("data-marked");
    for (const element of now) element.setAttribute("data-marked", "");
    marked = now;
  }

  return {
    draw,
    on(targets) {
      selector = targets.join(", ");
      draw();
    },
  };
}
