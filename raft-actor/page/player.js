// Time: plays, pauses, steps and seeks, and lets actions change what comes. It owns the lab's clock; the drawing only asks
// for `now_us` and `view`.

/** Virtual time is this many times slower than real time. */
export const SLOWDOWN = { min: 1, max: 1000, usual: 100 };
/** A tab that was in the background goes on where it was, instead of catching up. */
const FRAME_MS_MAX = 100;
/** How far it goes in one frame on the way to a moment that was not played yet. */
const RACE_US = 300_000;
/** Scenes show the same to everybody. */
const SCENE_SEED = 1;
/** While all servers only wait for a timeout, time passes this many times faster. */
const QUIET_FACTOR = 4;

/** How long a command takes from its client to a server, so that it is seen to travel. */
export const CLIENT_US = 8000;

/** A run without actions. `rules` is "paper" or "production". */
export const newRun = (seed, servers, rules = "paper") => ({
  version: 1,
  seed,
  servers,
  settings: {},
  actions: [],
  rules,
  client_us: CLIENT_US,
});

/**
 * Plays what `lab` computes. `on.events(events)` gets each event of the run once, `on.forked(now_us)` says that everything
 * after that moment is void, `on.refused(sentence)` why an action made no sense, `on.paced()` that the speed is another.
 */
export function createPlayer(lab, on) {
  const player = {
    now_us: 0,
    /** How far the run has been played. */
    end_us: 0,
    playing: false,
    /** Time stands still while somebody looks at a message. */
    held: false,
    slowdown: SLOWDOWN.usual,
    /** Where it pauses once. */
    halt_us: Infinity,
    /** How long time still stands after it has begun to play. */
    delay_ms: 0,
    view: lab.call({ do: "view" }),
    /** Whether `view` is another one than at the last frame. */
    changed: true,
    tick,
    play: () => play(true),
    pause: () => play(false),
    toggle: () => play(!player.playing),
    setSlowdown,
    seek,
    race,
    next,
    act,
    load,
    fork,
    scene,
    run: () => lab.call({ do: "run" }),
  };
  // Events up to here have been told already, and come again when the past is played again.
  let told_us = -1;
  // What is left of the last microsecond.
  let part_us = 0;
  // Where `race` is to arrive.
  let goal_us = -1;

  function take(answer) {
    player.now_us = answer.now_us;
    const news = told_us < 0 ? answer.events : answer.events.filter((event) => event.at_us > told_us);
    if (player.now_us >= told_us) told_us = -1;
    player.end_us = Math.max(player.end_us, player.now_us);
    if (news.length) on.events(news);
    if (answer.events.length || answer.changed) refresh();
  }

  function refresh() {
    player.view = lab.call({ do: "view" });
    player.changed = true;
  }

  function play(whether) {
    player.playing = whether;
    on.paced();
  }

  function setSlowdown(slowdown) {
    player.slowdown = Math.max(SLOWDOWN.min, Math.min(SLOWDOWN.max, slowdown));
    on.paced();
  }

  /** Lets time pass, `real_ms` milliseconds after the last call. */
  function tick(real_ms) {
    if (goal_us > player.now_us) {
      seek(Math.min(goal_us, player.now_us + RACE_US));
      return;
    }
    if (!player.playing || player.held) return;
    const frame_ms = Math.max(0, Math.min(real_ms, FRAME_MS_MAX));
    player.delay_ms = Math.max(0, player.delay_ms - frame_ms);
    if (player.delay_ms) return;
    const { messages, servers, offers } = player.view;
    // What runs to a halt has its own pace, and real nodes have theirs.
    const may_hurry = player.halt_us === Infinity && !offers;
    const quiet = may_hurry && !messages.length && !servers.some((server) => server.role === "leader");
    part_us += (frame_ms * 1000 * (quiet ? QUIET_FACTOR : 1)) / player.slowdown;
    const us = Math.floor(part_us);
    part_us -= us;
    if (!us) return;
    const halts = player.now_us <= player.halt_us && player.now_us + us >= player.halt_us;
    take(lab.call({ do: "advance", to_us: halts ? player.halt_us : player.now_us + us }));
    if (!halts) return;
    player.halt_us = Infinity;
    play(false);
  }

  /** Goes to any moment. One that has not been played yet is reached in a few frames, so that the page stays usable. */
  function race(to_us) {
    // Real nodes have told what they have: nothing needs to be computed, and nothing lies beyond it.
    goal_us = to_us > player.end_us && !player.view.offers ? to_us : -1;
    seek(player.view.offers ? to_us : Math.min(to_us, player.end_us));
  }

  function seek(to_us) {
    const target = Math.max(0, Math.round(to_us));
    if (target > player.end_us) {
      // Through what is known, then on into what nobody has seen.
      if (player.now_us < player.end_us) seek(player.end_us);
      take(lab.call({ do: "advance", to_us: target }));
    } else {
      player.now_us = lab.call({ do: "seek", to_us: target }).now_us;
      told_us = target < player.end_us ? player.end_us : -1;
    }
    refresh();
  }

  function next() {
    take(lab.call({ do: "step" }));
    refresh();
  }

  /** Does something now, and returns the lab's answer; null if it makes no sense. */
  function act(action) {
    const answer = lab.call({ do: "act", action });
    if (answer.error) {
      on.refused(answer.error);
      return null;
    }
    // The view is still that of before the action: its events are explained by what the servers knew then.
    if (!player.view.offers) void_future();
    take(answer);
    refresh();
    return answer;
  }

  /** Forgets what was played after this moment, and the actions in it. */
  function fork() {
    if (player.view.offers) return;
    const run = player.run();
    run.actions = run.actions.filter(([at_us]) => at_us <= player.now_us);
    const { now_us } = player;
    lab.call({ do: "load", run });
    lab.call({ do: "seek", to_us: now_us });
    void_future();
    refresh();
  }

  function void_future() {
    told_us = goal_us = -1;
    player.end_us = player.now_us;
    on.forked(player.now_us, player.view);
  }

  function load(run, at_us = 0) {
    const answer = lab.call({ do: "load", run });
    if (answer.error) {
      on.refused(answer.error);
      return false;
    }
    player.now_us = player.end_us = 0;
    told_us = goal_us = -1;
    refresh();
    on.forked(-1, player.view);
    take(lab.call({ do: "advance", to_us: at_us }));
    refresh();
    return true;
  }

  /**
   * Begins a scene of the lab, at the moment from which it is worth watching. Returns `{name, title, begins_us, ends_us}`,
   * the last being when it has led to what its title says.
   */
  function scene(name) {
    load({ version: 1, seed: SCENE_SEED, servers: 1, settings: {}, actions: [] });
    const begun = act({ act: "scene", name })?.scene;
    if (begun) seek(begun.begins_us);
    return begun;
  }

  return player;
}
