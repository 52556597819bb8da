// What happened, one sentence after the other. What several servers do is one sentence that grows.

import { html, keyed, set } from "./dom.js";
import { SECTIONS, causesFirst, createExplainer } from "./explain.js";
import { count, moment, timeOfDay } from "./names.js";
import { countThrough } from "./sorted.js";
import { DETAIL, MAIN, NORMAL } from "./weight.js";

/** Sentences that are kept, by what is shown. Those of a recording are bounded by the part of it that is open. */
const KEPT_MAX = { lab: 20_000, live: 2_000, recording: Infinity };
const SENTENCES_SHOWN = 80;
/** What another server does within this time after the others joins their sentence. Later, it begins a new one. */
const TOGETHER_US = 25_000;
/** After this many commits in a row, the next ones are told in short. */
const COMMITS_TOLD = 3;
/** Maximum number of commits that such a short sentence remembers. With more, it forgets every other one. */
const COMMITS_KEPT = 400;

/**
 * Draws into `element`; `every` is a checkbox for those who want to see all. `on.seek(us)` is called for a sentence that is
 * chosen, and `on.main(say)` for important news, whose text `say()` returns.
 */
export function createStory(element, every, on) {
  const explainer = createExplainer();
  // Details are many, and must not push out what matters.
  const told = { sentences: [], details: [] };
  // The latest sentence of each key, to which others are added.
  const latest = new Map();
  let number = 0;
  // The number of the last important sentence, and how many commits were told since writes may go another way.
  let last_main = -1;
  let commits = 0;
  let told_us = -1;
  let kept_max = KEPT_MAX.lab;
  let has_dropped = false;
  const nothing = html("p", { class: "nothing" });
  const sentences = html("ol", { class: "sentences" });
  let seen = null;
  every.addEventListener("change", () => draw(...seen));
  sentences.addEventListener("keydown", (event) => {
    const line = event.target.closest("li");
    const next = { ArrowUp: line?.previousSibling, ArrowDown: line?.nextSibling }[event.key];
    if (!next) return;
    next.firstChild.focus();
    event.preventDefault();
  });
  element.append(html("div", {}, nothing, sentences));

  function tell(events) {
    for (const event of causesFirst(events)) {
      told_us = event.at_us;
      const sentence = explainer.explain(event);
      if (!sentence) continue;
      // The first writes after something has happened are told step by step, the others in one sentence.
      const short = sentence.routine && commits >= COMMITS_TOLD;
      add(sentence, sentence.weight === DETAIL || short ? told.details : told.sentences);
      if (short && sentence.commits) sumUp(sentence.commits);
      // A busy leader leaves out events, and tells its status.
      if (event.event === "status" && sentence.weight === DETAIL) sumUp(event.commit_index);
    }
  }

  function add(sentence, place) {
    const same = latest.get(sentence.key);
    const is_known = same?.who.some(([id]) => id === sentence.who);
    // A sentence does not grow behind an important one, which may be the cause of what is added.
    const is_open = same && same.number >= last_main && told_us - same.who.at(-1)[1] <= TOGETHER_US;
    if ((is_known || is_open) && (!sentence.adjacent || same === told.sentences.at(-1))) {
      if (!is_known) same.who.push([sentence.who, told_us]);
      return;
    }
    const item = Object.assign(sentence, { number: number++, at_us: told_us, who: [[sentence.who, told_us]] });
    place.push(item);
    if (item.key) latest.set(item.key, item);
    if (place.length > kept_max) {
      place.splice(0, kept_max / 10).forEach(drop);
      has_dropped ||= place === told.sentences;
    }
    if (place !== told.sentences) return;
    commits = item.upsets ? 0 : commits + Number(Boolean(item.commits));
    if (item.weight === MAIN || item.upsets) last_main = item.number;
    if (item.weight === MAIN) on.main(() => item.say([item.who[0][0]]));
  }

  /** Tells a commit in the one sentence for all that follow each other. */
  function sumUp(index) {
    const last = told.sentences.at(-1);
    if (!last?.sums_up) return add({ ...AND_SO_ON, who: index }, told.sentences);
    if (last.who.length >= COMMITS_KEPT) last.who = last.who.filter((_, at) => at % 2 === 0);
    // The latest commit takes the place of the one before, until that is far enough from the others.
    const spacing_us = (told_us - last.at_us) / COMMITS_KEPT;
    if (last.who.length > 1 && last.who.at(-1)[1] - last.who.at(-2)[1] < spacing_us) last.who.pop();
    last.who.push([index, told_us]);
  }

  function drop(item) {
    if (latest.get(item.key) === item) latest.delete(item.key);
  }

  /** Forgets what was told of later moments, and goes on from what the servers of `view` say. */
  function forget(after_us, view) {
    if (after_us >= 0 && after_us >= told_us) return;
    if (after_us < 0) [kept_max, has_dropped] = [KEPT_MAX[document.body.dataset.source ?? "lab"], false];
    for (const place of Object.values(told)) {
      place.splice(countThrough(place, after_us)).forEach(drop);
      for (const item of place) item.who = item.who.filter(([, at_us]) => at_us <= after_us);
    }
    [told_us, commits] = [after_us, 0];
    explainer.learn(view);
  }

  /** The last `length` sentences as they read at a moment: `{item, at_us, text}`. */
  function linesAt(now_us, with_details, length) {
    const tail = (place) => {
      const end = countThrough(place, now_us);
      return place.slice(Math.max(0, end - length), end);
    };
    const items = with_details
      ? [...tail(told.sentences).filter((item) => !item.sums_up), ...tail(told.details)]
      : tail(told.sentences);
    items.sort((a, b) => a.number - b.number);
    return items.slice(-length).map((item) => {
      const who = item.who.filter(([, at_us]) => at_us <= now_us);
      // A sum is true from its last commit on. Other sentences stand where they begin.
      return { item, at_us: item.sums_up ? who.at(-1)[1] : item.at_us, text: item.say(who.map(([id]) => id)) };
    });
  }

  function draw(now_us, view) {
    seen = [now_us, view];
    const lines = linesAt(now_us, every.checked, SENTENCES_SHOWN);
    nothing.hidden = lines.length > 0;
    if (!lines.length) nothing.textContent = whyNothing(view);
    sentences.classList.toggle("of-day", Boolean(view.epoch_ms));
    keyed(
      sentences,
      lines,
      ({ item }) => item.number,
      make,
      (line, { item, at_us, text }) => {
        if (line.text === text) return;
        Object.assign(line, { text, at_us });
        line.firstChild.textContent = view.epoch_ms ? timeOfDay(view.epoch_ms, at_us) : moment(at_us).slice(0, -2);
        line.lastChild.replaceChildren(...marked(text), item.section ? section(item.section) : "");
      },
    );
    // Of all the times, Tab reaches the last one, and arrows the others.
    const last = sentences.lastChild?.firstChild;
    if (!last || last.tabIndex === 0) return;
    for (const button of sentences.querySelectorAll("[tabindex='0']")) button.tabIndex = -1;
    last.tabIndex = 0;
  }

  function whyNothing(view) {
    if (has_dropped) return "The sentences of this time are no longer kept.";
    if (view.offers || view.servers.some((server) => server.role === "leader")) return "Nothing has happened yet.";
    return "The servers wait for a leader. The first whose timer runs out asks the others for their votes.";
  }

  function make({ item }) {
    const back = { class: "when", tabindex: -1, title: "Go back to this moment", onclick: () => on.seek(line.at_us) };
    const line = html("li", { class: item.weight === MAIN ? "main" : "" }, html("button", back), html("span"));
    return line;
  }

  return { tell, forget, draw, linesAt };
}

/** The sentence for commits that are not told one by one. */
const AND_SO_ON = {
  weight: NORMAL,
  section: "§5.3",
  sums_up: true,
  say: (commits) => `Writes go on: everything through entry ${count(commits.at(-1))} is committed.`,
};

/** The names of servers stand out, and numbers stay with their words. */
function marked(text) {
  return text
    .replace(/\b(term|entry|entries|client) (\d)/gi, "$1\u00a0$2")
    .split(/\b(S\d+)\b/)
    .map((part, at) => (at % 2 ? html("b", { "data-select": part.slice(1) }, part) : part));
}

/** The mark for a section of the paper or the dissertation. It says so if the rule is not in the paper. */
export function section(name) {
  const is_addition = SECTIONS[name].startsWith("An addition");
  const mark = html("abbr", { class: "section" }, is_addition ? `addition, ${name}` : name);
  set(mark, "title", SECTIONS[name]);
  return mark;
}
