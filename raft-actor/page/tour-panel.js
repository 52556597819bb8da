// What the reader of the tour sees of it: the text, the buttons, the list of chapters, and how far the tour has come.

import { html, icon, set, setText } from "./dom.js";
import { head, placeBelow } from "./fields.js";
import { written } from "./spotlight.js";
import { section } from "./story.js";

/**
 * Draws into `panel`, and the progress into `bar`. `on` has what the buttons call: `go(by)`, `open(chapter, step)`,
 * `again()`, `copy(button)` and `leave()`.
 */
export function createTourPanel({ panel, bar }, chapters, solved, on) {
  let shown = { chapter: null, at: 0 };
  let hinted = 0;
  const title = html("button", { class: "chapter", popovertarget: "chapters" });
  const place = html("span", { class: "place" });
  const words = html("p");
  // Below the text, a hint, a remark on what the reader has done, or a note.
  const below = html("p", { hidden: true });
  const text = html("div", { class: "told", "aria-live": "polite" }, words, below);
  const back = html("button", { class: "plain", onclick: () => on.go(-1) }, "Back");
  const again = html("button", { class: "plain", id: "tour-again", onclick: on.again }, icon("again"));
  const hint = html("button", { class: "plain", id: "tour-hint", onclick: showHint }, "Hint");
  const copy = html("button", { class: "plain", title: "A link to your solution", onclick: () => on.copy(copy) });
  const next = html("button", { class: "plain primary", id: "tour-next", onclick: () => on.go(1) });
  const close = html("button", { class: "close", "aria-label": "Leave the tour", onclick: on.leave }, icon("close"));
  panel.append(
    html("div", { class: "chapter-row" }, title, place, close),
    text,
    html("div", { class: "steps" }, back, again, hint, copy, next),
  );
  const list = html("div", { id: "chapters", popover: true });
  document.body.append(list);
  placeBelow(list);
  list.addEventListener("beforetoggle", (event) => event.newState === "open" && listChapters());
  const parts = chapters.map((chapter) => {
    const part = html("span", { title: chapter.title, onclick: () => on.open(chapter, 0) }, html("i"));
    part.style.flexGrow = chapter.steps.length + 1;
    return part;
  });
  const total = html("output");
  bar.append(html("div", {}, parts), total);

  /** Shows a step, or the task that follows the steps. Returns selectors of what its text speaks of. */
  function show(chapter, at) {
    shown = { chapter, at };
    const is_task = at === chapter.steps.length;
    const step = is_task ? chapter.task : chapter.steps[at];
    const number = chapters.indexOf(chapter);
    setText(title, `${number + 1}. ${chapter.title}`);
    setText(place, is_task ? (solved.has(chapter.name) ? "task ✓" : "task") : `${at + 1} of ${chapter.steps.length}`);
    set(back, "disabled", number === 0 && at === 0);
    for (const name of ["aria-label", "title"]) set(again, name, is_task ? "Start again" : "Show it again");
    const { parts: nodes, targets } = written(step.text);
    text.dataset.place = `${chapter.name} ${is_task ? "task" : at + 1}`;
    set(words, "class", null);
    words.replaceChildren(
      is_task ? html("strong", {}, "Your turn. ") : "",
      ...nodes,
      ...(step.section?.split(", ").map(section) ?? []),
    );
    [hint.hidden, copy.hidden, below.hidden, hinted] = [!is_task, true, true, 0];
    setText(hint, "Hint");
    drawNext();
    drawProgress(number, at);
    return targets;
  }

  function drawNext() {
    const { chapter, at } = shown;
    const left = chapter.steps.length - at;
    const done = solved.has(chapter.name);
    const after_task = chapter === chapters.at(-1) ? "Finish" : done ? "Next" : "Skip";
    setText(next, left > 1 ? "Next" : left === 1 ? "Try it" : after_task);
    next.classList.toggle("primary", left > 0 || done);
  }

  function drawProgress(number, at) {
    const lengths = chapters.map((chapter) => chapter.steps.length + 1);
    const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
    parts.forEach((part, one) => {
      part.firstChild.style.width = `${one === number ? (100 * (at + 1)) / lengths[one] : one < number ? 100 : 0}%`;
    });
    setText(total, `page ${sum(lengths.slice(0, number)) + at + 1} of ${sum(lengths)}`);
  }

  /** Shows the next hint, and after the last one the first. */
  function showHint() {
    const { hints } = shown.chapter.task;
    const at = hinted++ % hints.length;
    showBelow("hint", hints.length > 1 ? `${at + 1} of ${hints.length}: ${hints[at]}` : hints[at]);
    if (hints.length > 1) setText(hint, "Next hint");
  }

  function showBelow(kind, sentence) {
    below.hidden = false;
    set(below, "class", kind);
    setText(below, sentence);
  }

  /** Shows a remark below the text, or takes it away. */
  function remark(sentence) {
    if (sentence) showBelow("remark", sentence);
    else if (below.matches(".remark")) below.hidden = true;
  }

  /** Says whether time stands still for the reader. */
  function setWaiting(whether) {
    if (whether) showBelow("note", "Time stands still, so take your time.");
    else if (below.matches(".note")) below.hidden = true;
  }

  /** Replaces the text of a task, because it is solved. `can_copy` offers the link to the solution. */
  function praise(first, can_copy) {
    set(words, "class", "done");
    words.replaceChildren(html("strong", {}, `${first} `), shown.chapter.task.done);
    [hint.hidden, copy.hidden, below.hidden] = [true, !can_copy, true];
    setText(copy, "Copy link");
    if (solved.has(shown.chapter.name)) setText(place, "task ✓");
    drawNext();
  }

  function listChapters() {
    const choose = (one, step) => () => {
      list.hidePopover();
      on.open(one, step);
    };
    const item = (one) =>
      html(
        "li",
        {},
        html("button", { "aria-current": one === shown.chapter && "true", onclick: choose(one, 0) }, one.title),
        html(
          "button",
          { class: "to-task", title: `Task: ${one.title}`, onclick: choose(one, one.steps.length) },
          solved.has(one.name) ? "task ✓" : "task",
        ),
      );
    list.replaceChildren(head(list, "Chapters"), html("ol", { class: "choices" }, chapters.map(item)));
  }

  function focus() {
    if (!panel.contains(document.activeElement)) next.focus({ preventScroll: true, focusVisible: false });
  }

  return { show, remark, setWaiting, praise, focus };
}
