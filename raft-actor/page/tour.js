// The guided tour: chapters of steps, each played by the lab, and a task at the end of each chapter.
//
// Besides its `text` and the scripts of tour-script.js, a step or a task may have these fields. A chapter may set them for
// all of its steps.
//
// | field | |
// |---|---|
// | `section` | where the paper says it |
// | `hides` | the parts of the picture that it does not need; tour.css has their names |
// | `draws` | the kinds of messages that are drawn; by default all but heartbeats |
// | `seconds` | how long its movement takes on the screen |
// | `columns` | how many entries the logs have room for |
// | `tools`, `acts` | of a task: the tools that it needs, and the actions in the menu of a server |
// | `pace`, `waits` | of a task: its slowdown, and `waits(view, has_acted)`: whether time stands still for the reader |

import { createAttempt, createSolved, judgeLink } from "./attempt.js";
import { consensus } from "./chapters/consensus.js";
import { election } from "./chapters/election.js";
import { failover } from "./chapters/failover.js";
import { figure7 } from "./chapters/figure-7.js";
import { figure8 } from "./chapters/figure-8.js";
import { membership } from "./chapters/membership.js";
import { partition } from "./chapters/partition.js";
import { replication } from "./chapters/replication.js";
import { untilActed } from "./chapters/shared.js";
import { snapshot } from "./chapters/snapshot.js";
import { splitVote } from "./chapters/split-vote.js";
import { set } from "./dom.js";
import { copyLink, toLink } from "./link.js";
import { SLOWDOWN } from "./player.js";
import { createSpotlight } from "./spotlight.js";
import { createTourPanel } from "./tour-panel.js";
import { plan } from "./tour-script.js";

const CHAPTERS = [
  consensus,
  election,
  replication,
  failover,
  splitVote,
  partition,
  figure7,
  figure8,
  membership,
  snapshot,
];

/** The picture stands still this long after a page is turned, so that the reading comes before the movement. */
const READING_MS = 1400;
/** How long the movement of a step takes, unless it says so itself. */
const SECONDS = 2.5;

/** The end of the address of a step, or of the task behind the last step. */
const hashOf = ({ name, steps }, at) => (at === steps.length ? `#task=${name}` : `#tour=${name}${at > 0 ? `.${at + 1}` : ""}`);

/**
 * Draws into `panel` and `bar`. `button` opens the tour, `tab` shows its text again after something else was looked at.
 * `toLab()` ends live mode, or a recording.
 */
export function createTour({ panel, bar, button, tab }, { lab, player, tabs, refuse, toLab }) {
  const spotlight = createSpotlight();
  const still = matchMedia("(prefers-reduced-motion: reduce)");
  /** The steps of a chapter as the lab plays them. */
  const plans = new Map();
  const solved = createSolved();
  let chapter = null;
  /** The number of the step; one more than there are stands for the task. */
  let at = 0;
  /** The attempt at the task, until it is solved, and the last remark on it. */
  let attempt = null;
  let remarked = null;
  /** The link to the reader's solution. */
  let solution = null;
  let loading = false;
  /** Whether the reader plays on alone, has acted in this task, and whether time stands still for that. */
  let [away, has_acted, waiting] = [false, false, false];
  /** Where the tour goes on after it was left. */
  let place_left = [CHAPTERS[0], 0];
  /** The heartbeats of the step and the replies to them, by the numbers of the messages; and the rounds of the former. */
  const [heartbeats, rounds] = [new Set(), new Set()];

  const page = createTourPanel({ panel, bar }, CHAPTERS, solved, { go, open: turnTo, again: () => show(), copy, leave });
  button.addEventListener("click", () => (chapter ? tabs.show("tour") : turnTo(...place_left)));
  tab.hidden = true;

  const isTask = () => at === chapter.steps.length;
  const current = () => ({ ...chapter, ...(isTask() ? chapter.task : chapter.steps[at]) });

  /**
   * Opens the chapter or the task that an address names: `#tour=partition`, `#tour=partition.3`, `#task=partition`.
   * `linked` is the run in that address, if it has one: somebody's attempt at the task.
   */
  function follow(hash, linked) {
    const fields = new URLSearchParams(hash.replace(/^#/, ""));
    const [name, step] = (fields.get("task") ?? fields.get("tour") ?? "").split(".");
    if (!name) return false;
    const found = CHAPTERS.find((one) => one.name === name);
    if (!found) {
      refuse(`The tour has no chapter "${name}".`);
      return false;
    }
    const number = Math.min(Math.max(Math.floor(step) || 1, 1), found.steps.length) - 1;
    open(found, fields.has("task") ? found.steps.length : number);
    if (linked && isTask()) showLinked(linked, hash);
    return true;
  }

  /** Opens a step that the reader has chosen. It gets an entry in the browser's history, so that Back leads to the step before. */
  function turnTo(what, step) {
    if (what !== chapter || step !== at) history.pushState(null, "", hashOf(what, step));
    open(what, step);
  }

  function open(what, step) {
    [chapter, at] = [what, step];
    tab.hidden = false;
    set(button, "aria-pressed", "true");
    show();
    page.focus();
  }

  function close() {
    const over = isTask() && chapter === CHAPTERS.at(-1);
    place_left = over ? [CHAPTERS[0], 0] : [chapter, at];
    chapter = attempt = null;
    tab.hidden = true;
    set(button, "aria-pressed", "false");
    for (const name of ["tour", "hides", "tools"]) delete document.body.dataset[name];
    spotlight.on([]);
    Object.assign(player, { halt_us: Infinity, delay_ms: 0, changed: true });
    if (!document.body.dataset.source) player.setSlowdown(SLOWDOWN.usual);
    tabs.show("story");
    // If another address has ended the tour, that one stays.
    if (/[#&](tour|task)=/.test(location.hash)) history.pushState(null, "", "#");
  }

  function leave() {
    close();
    player.play();
    button.focus({ focusVisible: false });
  }

  function go(by) {
    const number = CHAPTERS.indexOf(chapter);
    if (at + by >= 0 && at + by <= chapter.steps.length) turnTo(chapter, at + by);
    else if (CHAPTERS[number + by]) turnTo(CHAPTERS[number + by], by > 0 ? 0 : CHAPTERS[number + by].steps.length);
    else if (by > 0) leave();
  }

  /** Loads a run that belongs to the tour. */
  function load(run, at_us) {
    heartbeats.clear();
    rounds.clear();
    loading = true;
    player.load(run, at_us);
    loading = false;
  }

  /** Plays the current step from its beginning. */
  function show() {
    toLab();
    const step = current();
    if (!plans.has(chapter)) plans.set(chapter, plan(lab, chapter));
    const { run, from_us, to_us } = plans.get(chapter)[at];
    const moves = !isTask() && !still.matches && from_us < to_us;
    load(run, moves ? from_us : to_us);
    [away, has_acted, remarked, solution] = [false, false, null, null];
    attempt = isTask() ? createAttempt(chapter.task) : null;
    // With reduced motion, nothing moves before the reader acts.
    waiting = isTask() && (Boolean(step.waits) || still.matches);
    player.setSlowdown(moves ? ((step.seconds ?? SECONDS) * 1e6) / (to_us - from_us) : (step.pace ?? SLOWDOWN.usual));
    Object.assign(player, { halt_us: moves ? to_us : Infinity, delay_ms: moves ? READING_MS : 0 });
    if (moves || (isTask() && !waiting)) player.play();
    else player.pause();
    Object.assign(document.body.dataset, {
      tour: isTask() ? "task" : "step",
      hides: step.hides ?? "",
      tools: step.tools ?? "",
    });
    spotlight.on(page.show(chapter, at));
    page.setWaiting(waiting);
    tabs.show("tour");
    history.replaceState(null, "", hashOf(chapter, at));
  }

  /** Shows the attempt that a link brings, and whether it solves the task. It does not count as the reader's own. */
  function showLinked(linked, hash) {
    const verdict = judgeLink(lab, chapter.task, plans.get(chapter)[at], linked);
    if (!verdict) {
      show();
      page.remark("The run in this link does not begin as this task does, so it is no solution.");
      return;
    }
    load(linked.run, linked.at_us);
    player.pause();
    [attempt, waiting] = [null, false];
    history.replaceState(null, "", hash);
    const actions = `${verdict.actions} ${verdict.actions === 1 ? "action" : "actions"}`;
    if (verdict.solved) page.praise(`This link solves the task, with ${actions}.`, false);
    else page.remark(`This link does not solve the task. ${verdict.why ?? ""}`);
  }

  /** Looks at another view of the servers. */
  function update(view) {
    if (!chapter) return;
    if (attempt) judge(view);
    else if (!isTask() && !away && player.now_us > plans.get(chapter)[at].to_us) leaveAlone();
    spotlight.draw();
  }

  function judge(view) {
    if (waiting && (player.playing || !(chapter.task.waits ?? untilActed)(view, has_acted))) {
      waiting = false;
      page.setWaiting(false);
      player.play();
    }
    const { solved: is_solved, why } = attempt.judge(view);
    if (!is_solved) {
      if (why !== remarked) page.remark(why);
      remarked = why;
      return;
    }
    attempt = null;
    solved.add(chapter.name);
    spotlight.on([]);
    page.praise("Done.", true);
    const link = (solution = toLink(player.run(), view.now_us, chapter.name));
    link.then(
      (address) => solution === link && chapter && history.replaceState(null, "", address.slice(address.indexOf("#"))),
    );
  }

  async function copy(pressed) {
    if (!(await copyLink(await solution, pressed))) refuse("The link to your solution is in the address bar.");
  }

  /** The reader goes another way than the step. */
  function leaveAlone() {
    away = true;
    spotlight.on([]);
    Object.assign(document.body.dataset, { tour: "away", tools: "all" });
    Object.assign(player, { halt_us: Infinity, delay_ms: 0, changed: true });
    player.setSlowdown(SLOWDOWN.usual);
    page.remark("You play on by yourself. The tour waits here.");
  }

  function tell(events) {
    if (!chapter) return;
    if (!loading) attempt?.tell(events);
    if (isTask() || away) return;
    for (const { event, from, to, message, message_id } of events) {
      if (event !== "message_sent") continue;
      if (message.entries === 0) rounds.add(`${from}>${to} ${message.term} ${message.round}`);
      if (message.entries === 0 || (message.success && rounds.has(`${to}>${from} ${message.term} ${message.round}`)))
        heartbeats.add(message_id);
    }
  }

  /** The view without the messages that a step does not speak of. */
  function calm(view) {
    if (!chapter || isTask() || away) return view;
    const draws = current().draws?.split(" ");
    const kindOf = ({ id, message: { kind } }) =>
      heartbeats.has(id) ? kind.replace("append_entries", "heartbeat") : kind;
    const isDrawn = (message) => (draws ? draws.includes(kindOf(message)) : !heartbeats.has(message.id));
    return { ...view, messages: view.messages.filter(isDrawn) };
  }

  return {
    follow,
    leave,
    update,
    tell,
    calm,
    isOpen: () => chapter !== null,
    /** Whether the past of a step is being told: it is no news. */
    isLoading: () => loading,
    /** The name of the task that is shown, or null. */
    task: () => (chapter && isTask() ? chapter.name : null),
    /** How many entries the logs need room for, or null. */
    columns: () => (chapter ? (current().columns ?? null) : null),
    /** Whether the menu of a server offers this action. */
    offers: (name) => !attempt || current().acts.split(" ").includes(name),
    /** Turns the page. Returns whether the tour is open. */
    turn(by) {
      if (!chapter) return false;
      go(by);
      return true;
    },
    forked(after_us) {
      if (!chapter || loading) return;
      if (after_us < 0) return close();
      attempt?.forget(after_us);
      has_acted = true;
      if (isTask() || away) return;
      leaveAlone();
      if (!still.matches) player.play();
    },
  };
}
