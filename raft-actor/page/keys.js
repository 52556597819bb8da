// The keyboard. Letters mean what they mean in RaftScope.

/** All keys, as the help shows them. */
export const KEYS = [
  [["Space", "."], "pause, or go on"],
  [["→", "←"], "next event, or back by 10 ms; in the tour, turn the page"],
  [["PgDn", "PgUp"], "turn the page of the tour"],
  [["+", "−", "N"], "faster, slower, usual speed"],
  [["C"], "a client sends a request to the leader"],
  [["R"], "restart the leader"],
  [["T"], "keep election timers apart: no split vote"],
  [["A"], "let two election timers end together: a split vote"],
  [["L"], "a leader whose followers lack entries"],
  [["B"], "resume all servers"],
  [["F"], "forget what comes, and go on from here"],
  [["?"], "this help"],
];

const ALWAYS = { " ": "toggle", ArrowRight: "next", ArrowLeft: "back" };
const PAGES = { ArrowRight: 1, ArrowLeft: -1, PageDown: 1, PageUp: -1 };
const CHARACTERS = {
  ".": "toggle",
  "?": "help",
  "+": "faster",
  "=": "faster",
  "-": "slower",
  n: "usual_speed",
  c: "request",
  r: "restart_leader",
  t: "spread_timers",
  a: "align_timers",
  l: "replication",
  b: "resume_all",
  f: "fork",
};

/**
 * Calls `commands[name]()` for a key. `characters()` says whether keys that write a character count: people who speak to
 * their computer switch them off. `turn(by)` turns the page of the tour, and returns false if that is not open.
 */
export function listenToKeys(commands, characters, turn) {
  // The element to which the keyboard has moved the focus. Space presses it, and arrows move on from it. An element that
  // has the focus only because it was clicked takes no keys from the page.
  let reached = null;
  let is_moving = false;
  let has_taken_space = false;
  document.addEventListener("focusin", ({ target }) => (reached = is_moving ? target : reached));
  document.addEventListener("pointerdown", () => ([reached, is_moving] = [null, false]), true);
  document.addEventListener("keyup", (event) => {
    is_moving = false;
    // Some browsers press a button when Space goes up.
    if (event.key === " " && has_taken_space) event.preventDefault();
  });

  function onKey(event) {
    const { target, key } = event;
    is_moving = key === "Tab" || key.startsWith("Arrow");
    has_taken_space = false;
    const is_ring_hidden = document.body.matches("[data-overview], [data-sign-in]");
    if (event.ctrlKey || event.metaKey || event.altKey || is_ring_hidden) return;
    if (target.closest("input:not([type=range], [type=checkbox]), select, textarea, dialog, #menu")) return;
    const is_in_use = target === reached || target.closest("[popover]");
    const has_arrows = target.matches("input") || (is_in_use && target.closest("#ring, #tabs, #logs, [popover]"));
    if ((key === " " && is_in_use) || (key.startsWith("Arrow") && has_arrows)) return;
    const name = ALWAYS[key] ?? (characters() ? CHARACTERS[key.toLowerCase()] : undefined);
    if (!name && !(key in PAGES)) return;
    is_moving = false;
    if (!(key in PAGES && turn(PAGES[key]))) {
      if (!name) return;
      commands[name]();
    }
    has_taken_space = key === " ";
    event.preventDefault();
    event.stopPropagation();
  }
  document.addEventListener("keydown", onKey, true);
}
