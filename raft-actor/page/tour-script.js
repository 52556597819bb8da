// Computes the steps of a chapter in the lab before they are shown: which actions happen when, and where each step ends.

import { CLIENT_US, newRun } from "./player.js";

/** A chapter that no seed up to here can play is broken. */
const SEEDS_MAX = 400;
/** What a step waits for comes within this time. */
const PATIENCE_MS = 3000;

/** What a script waits for does not happen with this seed. */
class Miss extends Error {}

/**
 * Plays the scripts of a chapter. Returns for each step, and at last for the task, `{run, from_us, to_us}`: the run, and what part of it is watched.
 * Chance decides who asks first or whose message is quicker, so seeds are tried until one tells the story.
 */
export function plan(lab, chapter) {
  const first = chapter.seed ?? 1;
  let furthest = { step: -1 };
  for (let seed = first; seed < first + SEEDS_MAX; seed++) {
    const done = [];
    try {
      for (const step of [...chapter.steps, chapter.task]) done.push(playStep(lab, step, done, seed));
      return done;
    } catch (miss) {
      if (!(miss instanceof Miss)) throw miss;
      if (done.length > furthest.step) furthest = { step: done.length, miss };
    }
  }
  throw new Error(`${chapter.name}: no seed gets beyond step ${furthest.step + 1}. ${furthest.miss.message}`);
}

function playStep(lab, step, done, seed) {
  const world = createWorld(lab, seed);
  if (step.begin) world.begin(step.begin);
  else if (step.after !== undefined) world.load(done[step.after].run, done[step.after].to_us);
  // What leads to a step is not watched.
  step.before?.(world);
  const from_us = world.now_us();
  world.never(step.never);
  // The first picture of a step is still the last one of the step before.
  if (step.play) world.wait(0.001);
  step.play?.(world);
  return { run: lab.call({ do: "run" }), from_us, to_us: world.now_us() };
}

/** What scripts do with the lab. */
function createWorld(lab, seed) {
  let now_us = lab.call({ do: "advance", to_us: 0 }).now_us;
  /** What must not happen in a step: `event => boolean`. */
  let never = null;

  function take({ now_us: then_us, events }) {
    now_us = then_us;
    const event = never && events.find(never);
    if (event) throw new Miss(`Not ${JSON.stringify(event)}`);
    return events;
  }

  const world = {
    now_us: () => now_us,
    view: () => lab.call({ do: "view" }),
    server: (id) => world.view().servers.find((server) => server.node_id === id),
    never: (happens) => {
      never = happens;
    },
    insist: (holds) => {
      if (!holds) throw new Miss("It went another way");
    },

    load(run, at_us = 0) {
      lab.call({ do: "load", run });
      now_us = lab.call({ do: "advance", to_us: at_us }).now_us;
    },
    /** Begins anew, by the rules of the paper unless `more` says otherwise. */
    begin: ({ servers = 5, ...more }) => world.load({ ...newRun(seed, servers), ...more }),

    /** Does something. Returns what happens at once. */
    act(act, fields = {}) {
      const answer = lab.call({ do: "act", action: { act, ...fields } });
      if (answer.error) throw new Miss(answer.error);
      return take(answer);
    },

    wait: (ms) => take(lab.call({ do: "advance", to_us: now_us + Math.round(ms * 1000) })),

    /** Goes on until an event has happened that has these fields, or so many of them. Returns the last one. */
    until(fields, count = 1) {
      const end_us = now_us + PATIENCE_MS * 1000;
      let left = count;
      while (now_us < end_us) {
        for (const event of take(lab.call({ do: "step" }))) if (matches(event, fields) && --left === 0) return event;
      }
      throw new Miss(`No ${JSON.stringify(fields)}`);
    },

    /** Lets a client send "x = value", to the leader or to `server`. Goes on until that has arrived. */
    send(value, server) {
      world.act("request", { command: { set: ["x", String(value)] }, server });
      world.until({ event: "client_request" });
    },

    /** Goes on until a client has its answer. */
    answer() {
      world.until({ event: "client_answer" });
      world.returns();
    },

    /** Waits while an answer travels to its client. */
    returns: () => world.wait(CLIENT_US / 1000),

    // ---- to prepare what is watched later ----

    /** Makes a server the leader, and lets all others know what it has committed. */
    elect(id) {
      world.lead(id);
      world.settle();
    },

    /** Goes on to the moment at which a server leads. If it has missed a term, it learns that and asks again. */
    lead(id) {
      for (let tries = 0; tries < 5; tries++) {
        world.act("time_out", { server: id });
        for (const end_us = now_us + 70_000; now_us < end_us;) {
          // Replies leave when a disk has the vote. If none does, the election is over.
          const is_quiet = !world.view().messages.length;
          const events = is_quiet ? world.wait(2) : take(lab.call({ do: "step" }));
          if (events.some((event) => event.node === id && event.role === "leader")) return;
          if (is_quiet && !world.view().messages.length) break;
        }
      }
      throw new Miss(`S${id} does not lead`);
    },

    /** Starts these servers again, and only these. */
    restart(...ids) {
      for (const { node_id: id, role } of world.view().servers)
        if (role !== "stopped") world.act("stop", { server: id });
      for (const id of ids) world.act("resume", { server: id });
    },

    /** Cuts a server off from all others. */
    isolate(id) {
      const others = world
        .view()
        .servers.map((server) => server.node_id)
        .filter((other) => other !== id);
      world.act("partition", { groups: [[id], others] });
    },

    /** Has a server write entries to its disk, whether or not they are ever committed. The clients must take no time. */
    write(id, count) {
      for (let sent = 0; sent < count; sent++) world.act("request", { server: id });
      world.wait(2);
    },

    /** Loses the messages on their way for which `is_meant({from, to, entries})` holds. */
    lose(is_meant) {
      for (const message of world.view().messages)
        if (!message.lost && is_meant(message)) world.act("drop", { message: message.id });
    },

    /** Waits until all that run have committed the same. */
    settle() {
      const last = (server) => `${server.commit_index} ${server.last_log_index}`;
      for (let tries = 0; tries < 100; tries++) {
        const running = world.view().servers.filter((server) => server.role !== "stopped");
        if (
          running.every((server) => server.commit_index === server.durable_index && last(server) === last(running[0]))
        )
          return;
        world.wait(10);
      }
      throw new Miss("They do not agree");
    },
  };
  return world;
}

/** Whether an event has all of `fields`, also in what it contains. */
function matches(event, fields) {
  return Object.entries(fields).every(([name, value]) =>
    value !== null && typeof value === "object"
      ? Boolean(event[name]) && matches(event[name], value)
      : event[name] === value,
  );
}
