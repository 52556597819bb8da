// What the picture means, and the keys.

import { html, icon, svg } from "./dom.js";
import { KEYS } from "./keys.js";

const PAPER = "https://raft.github.io/raft.pdf";

/** Fills `dialog`. */
export function createHelp(dialog) {
  const check = html("input", { type: "checkbox", checked: true });
  dialog.append(
    html("form", { method: "dialog" }, html("button", { class: "close", "aria-label": "Close" }, icon("close"))),
    html("h2", {}, "What you see"),
    html(
      "p",
      {},
      "Each server runs the code that runs in production, in a simulated world. Its additions to the paper are off at first; Servers switches them on. Choose a server to see all it knows, or open its menu with a right click, a long touch or the key M. Draw a line across the ring to cut connections.",
    ),
    html("div", { class: "legend" }, legend()),
    html("h2", {}, "Keys"),
    html(
      "dl",
      { class: "keys" },
      KEYS.map(([keys, does]) =>
        html(
          "div",
          {},
          html(
            "dt",
            {},
            keys.map((key) => html("kbd", {}, key)),
          ),
          html("dd", {}, does),
        ),
      ),
    ),
    html("label", { class: "check" }, check, "letters and signs are keys"),
    html(
      "p",
      { class: "source" },
      "§ means a section of ",
      html("a", { href: PAPER, target: "_blank", rel: "noopener" }, "the Raft paper"),
      ", D one of Diego Ongaro's dissertation.",
    ),
  );
  function open() {
    if (!dialog.open) dialog.showModal();
    dialog.focus();
  }
  return { open, charactersAreKeys: () => check.checked };
}

function legend() {
  const sample = (classes, ...drawn) =>
    svg(
      "svg",
      { class: "sample", viewBox: "-20 -14 40 28", "aria-hidden": "true" },
      svg("g", { class: classes }, drawn),
    );
  const disc = (letter) => [svg("circle", { class: "shape", r: 9 }), svg("text", { class: "letter", y: 3.6 }, letter)];
  const entry = (classes) =>
    html(
      "span",
      { class: "logs sample-entry many" },
      html("span", { class: `entry term-1 ${classes}` }, html("div", {}, html("b", {}, "1"))),
    );
  const sign = (text) => html("span", { class: "sample-sign" }, text);
  const tick = [
    svg("circle", { class: "shape", r: 7.5 }),
    svg("path", { class: "sign", d: "M-3.4 .3 -1 2.8 3.5 -2.6" }),
  ];
  const cross = [
    svg("circle", { class: "shape", r: 7.5 }),
    svg("path", { class: "sign", d: "M-2.6 -2.6 2.6 2.6 M2.6 -2.6 -2.6 2.6" }),
  ];
  const box = [
    svg("rect", { class: "shape", x: -9, y: -9, width: 18, height: 18, rx: 4 }),
    svg(
      "g",
      { class: "parcel term-1" },
      svg("rect", { x: -7, y: -7, width: 14, height: 14, rx: 2 }),
      svg("text", { y: 3.6 }, "1"),
    ),
  ];
  const rows = [
    [sample("message vote", disc("P")), "Would you vote for me? (PreVote, an addition)"],
    [sample("message vote", disc("V")), "Vote for me! (RequestVote)"],
    [sample("message vote reply", tick), "yes"],
    [sample("message vote reply", cross), "no"],
    [sample("message append", box), "new entries (AppendEntries)"],
    [sample("message append", svg("circle", { class: "shape", r: 5 })), "a heartbeat: no entries"],
    [sample("message snapshot", disc("S")), "a snapshot instead of old entries"],
    [sample("message transfer", disc("T")), "take over at once (TimeoutNow, an addition)"],
    [entry(""), "an entry in memory"],
    [entry("durable"), "on disk"],
    [entry("durable committed"), "the server knows that it is committed"],
    [entry("durable committed applied"), "applied to the server's state"],
    [sign("●"), "the leader knows that the server has this entry (matchIndex)"],
    [sign("▲"), "the next entry that the leader will send (nextIndex)"],
    [sign("no-op"), "an empty entry: each leader begins its term with one"],
  ];
  return rows.map(([picture, text]) => html("div", {}, picture, html("span", {}, text)));
}
