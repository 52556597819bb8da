// Judges an attempt at a task of the tour, as it is played or as a link brings it.

/** Events of an attempt that are kept. */
const EVENTS_MAX = 5000;
/** The attempt in a link is looked at this often in virtual time, but at no more than `LOOKS_MAX` moments. */
const LOOK_US = 2000;
const LOOKS_MAX = 2000;
const STORAGE_KEY = "raft-solved-tasks";

/**
 * A task has `solved(view, attempt)`, and `missed(view, attempt)`, which says why the attempt fails, if it does.
 * `attempt.events` is what has happened since the task began, without most messages. `attempt.ever(name, holds)` returns
 * whether something holds now or has held before.
 */
export function createAttempt(task) {
  let events = [];
  // When each thing was first seen to hold.
  const seen = new Map();

  function judge(view) {
    const attempt = {
      events: events.filter((event) => event.at_us <= view.now_us),
      ever(name, holds) {
        if (holds && !(seen.get(name) <= view.now_us)) seen.set(name, view.now_us);
        return seen.get(name) <= view.now_us;
      },
    };
    return task.solved(view, attempt) ? { solved: true } : { solved: false, why: task.missed(view, attempt) || null };
  }

  return {
    judge,
    tell(news) {
      for (const event of news)
        if (!event.event.startsWith("message_") || event.message?.granted === false) events.push(event);
      if (events.length > EVENTS_MAX) events = events.slice(-EVENTS_MAX / 2);
    },
    forget(after_us) {
      events = events.filter((event) => event.at_us <= after_us);
      for (const [name, at_us] of seen) if (at_us > after_us) seen.delete(name);
    },
  };
}

/**
 * Plays the run of a link in the lab, through `at_us`. Returns `{solved, why, actions}`, the last being how many the reader
 * has added; or null if the run does not begin as `start`, the planned beginning of the task, does.
 */
export function judgeLink(lab, task, start, { run, at_us }) {
  if (lab.call({ do: "load", run }).error) return null;
  // The lab writes every run in the same way.
  const { actions, ...world } = lab.call({ do: "run" });
  const { actions: given, ...planned } = start.run;
  const added = actions.slice(given.length);
  const begins_alike = JSON.stringify([world, actions.slice(0, given.length)]) === JSON.stringify([planned, given]);
  if (!begins_alike || added.some(([us, { act }]) => us < start.to_us || act === "scene")) return null;
  const attempt = createAttempt(task);
  // What the reader does at the first moment is part of the attempt.
  lab.call({ do: "seek", to_us: start.to_us - 1 });
  const step_us = Math.max(LOOK_US, Math.ceil((at_us - start.to_us) / LOOKS_MAX));
  const moments = added.map(([us]) => us).flatMap((us) => [us - 1, us]);
  for (let us = start.to_us; us < at_us; us += step_us) moments.push(us);
  let verdict = { solved: false, why: null };
  for (const to_us of [...moments.filter((us) => us >= start.to_us && us < at_us).sort((a, b) => a - b), at_us]) {
    attempt.tell(lab.call({ do: "advance", to_us }).events);
    verdict = attempt.judge(lab.call({ do: "view" }));
    if (verdict.solved) break;
  }
  return { ...verdict, actions: added.filter(([us]) => us <= at_us).length };
}

/** The names of the tasks that were solved in this browser. A page in a sandboxed frame has no storage, and forgets them. */
export function createSolved() {
  const names = new Set();
  function read() {
    try {
      for (const name of JSON.parse(localStorage.getItem(STORAGE_KEY)) ?? []) names.add(name);
    } catch {
      // There is no storage, or something else has written there.
    }
  }
  read();
  return {
    has: (name) => names.has(name),
    add(name) {
      read();
      names.add(name);
      try {
        localStorage.setItem(STORAGE_KEY, JSON.stringify([...names]));
      } catch {
        // It is remembered until the page is closed.
      }
    },
  };
}
