// Puts the page together.

import { linkActions, messageActions, serverActions, switchLinks, wallActions } from "./actions.js";
import { createCandidates } from "./candidates.js";
import { createCommands } from "./commands.js";
import { createControls } from "./controls.js";
import { createDetails } from "./details.js";
import { setText } from "./dom.js";
import { placeBelow } from "./fields.js";
import { createHealth } from "./health.js";
import { createHelp } from "./help.js";
import { listenToKeys } from "./keys.js";
import { openLab } from "./lab.js";
import { fromLink } from "./link.js";
import { createLive } from "./live.js";
import { createLogs } from "./logs.js";
import { createMemberTable } from "./member-table.js";
import { createMembers } from "./members.js";
import { createMenu } from "./menu.js";
import { messageType, serverName } from "./names.js";
import { createNews } from "./news.js";
import { createOverview } from "./overview.js";
import { createPicture } from "./picture.js";
import { createPlayer, newRun } from "./player.js";
import { createProgress } from "./progress.js";
import { createRequests } from "./requests.js";
import { createScenes } from "./scenes.js";
import { createShare } from "./share.js";
import { createStory } from "./story.js";
import { createTabs } from "./tabs.js";
import { createTimeline } from "./timeline.js";
import { createTools } from "./tools.js";
import { createTour } from "./tour.js";

const SEED = 395;
const SERVERS = 5;
/** While real nodes are played, the panels beside the ring are drawn no more often than this. */
const PANELS_MS = 100;

const at = new Proxy({}, { get: (_, id) => document.getElementById(id) });
const news = createNews(at.news, at.notice);
const lab = await openLab().catch((error) => {
  news.refuse(`The servers cannot run here: ${error.message}.`, Infinity);
  throw error;
});

// Time and what it brings.
const seek = (us) => {
  player.pause();
  player.race(us);
};
const story = createStory(at.story, at.every, {
  seek,
  main: (sentence) => tour.isLoading() || !at.overview.hidden || news.tell(sentence),
});
const timeline = createTimeline(at.timeline, { seek });
const candidates = createCandidates();
const player = createPlayer(lab, {
  events(events) {
    candidates.tell(events);
    story.tell(events);
    timeline.tell(events);
    tour.tell(events);
  },
  forked(us, view) {
    candidates.forget(us);
    story.forget(us, view);
    timeline.forget(us);
    tour.forked(us);
    if (us >= 0) return;
    at.welcome.hidden = true;
    details.select(null);
    if (!view.offers && tabs.shown() === "member-table") tabs.show("story");
    if (view.is_live && at["tab-members"].checkVisibility()) tabs.show("member-table");
  },
  refused: news.refuse,
  paced: () => controls.drawPace(),
});
const start = (servers, rules = player.view.rules ?? "production") =>
  player.load(newRun(Math.floor(Math.random() * 1e6), servers, rules));

// What people do.
const help = createHelp(at.help);
const commands = createCommands(player, { help: help.open, scene: player.scene });
at["help-button"].addEventListener("click", help.open);
const controls = createControls({ play: at.play, next: at.next, now: at.now, speed: at.speed }, player, commands);
// How a line across the ring cuts.
const cutting = { one_way: false };
const act = (item) => (item.actions ?? [item.action]).every(player.act);
const hold = (whether) => {
  player.held = whether;
};
const menu = createMenu(at.menu, { choose: act, hold });
listenToKeys(commands, help.charactersAreKeys, (by) => tour.turn(by));
createTools(
  { servers: at.servers, network: at.network, clients: at.clients },
  { view: () => player.view, act: player.act, run: player.run, start, cutting },
);
createScenes(at.scenes, lab, { play: player.scene, start: () => start(player.view.servers.length) });
const live = createLive(
  { bar: at.source, button: at["live-button"], form: at["sign-in"], sign_button: at["sign-button"] },
  { lab, player, news },
);
createShare(at.share, player, { open: live.open, task: () => tour.task() });
at["start-tour"].addEventListener("click", () => at["tour-button"].click());
at.welcome.querySelector(".close").addEventListener("click", () => (at.welcome.hidden = true));

for (const panel of document.querySelectorAll("[popover]:not(#menu)")) placeBelow(panel);

// What is seen.
const tabs = createTabs(at.tabs, "story");
const logs = createLogs(at.logs, {
  resized: () => {
    player.changed = true;
  },
});
const progress = createProgress(at.progress);
const health = createHealth(at.health);
const overview = createOverview({ element: at.overview, link: at["cluster-link"] }, news.refuse);
const members = createMembers(at.members);
const memberTable = createMemberTable(at["member-table"]);
const details = createDetails(at.details, { act: player.act, choose: act });
const requests = createRequests(at.requests, { request: commands.request });
const picture = createPicture(at.ring, at.hint, {
  // In the tour, the text stays and a menu opens.
  select(thing) {
    const keeps_text = thing && tabs.shown() === "tour";
    if (keeps_text) openMenuOf(thing);
    select(thing, keeps_text);
  },
  menu: openMenu,
  cut(links) {
    if (!links.length) {
      news.refuse("This line crosses no connection. Draw it straight across the ring, between two groups of servers.");
      return;
    }
    // The same line again mends what it has cut.
    const cuts = switchLinks(links, player.view, true);
    (cuts.length ? cuts : switchLinks(links, player.view, false)).every(player.act);
  },
  oneWay: () => cutting.one_way,
  reach: player.pause,
  hold,
});

const tour = createTour(
  { panel: at.tour, bar: at["tour-bar"], button: at["tour-button"], tab: at["tab-tour"] },
  { lab, player, tabs, refuse: news.refuse, toLab: live.toLab },
);

const serverOf = (id) => player.view.servers.find((server) => server.node_id === id);

function openMenu({ server, message, link, wall }, x, y) {
  const { view } = player;
  const isOffered = (item) => tour.offers((item.action ?? item.actions[0]).act);
  if (server) menu.open(serverName(server), serverActions(serverOf(server), view).filter(isOffered), x, y);
  if (wall) menu.open("Partition", wallActions(picture.linksOf(wall), view), x, y);
  if (link) menu.open(link.map(serverName).join(" – "), linkActions(link, view), x, y);
  const flying = view.messages.find((one) => one.id === message);
  if (flying) menu.open(messageType(flying.message.kind).name, messageActions(flying), x, y);
}

function openMenuOf(thing) {
  const element = document.querySelector(
    thing.server ? `[data-node="${thing.server}"] .disc` : `[data-message="${thing.message}"] .shape`,
  );
  const { left, top, width, height } = element.getBoundingClientRect();
  openMenu(thing, left + width / 2, top + height / 2);
}

function select(thing, keeps_tab = false) {
  if (thing?.message) {
    if (!keeps_tab) player.pause();
    thing = { message: player.view.messages.find((message) => message.id === thing.message) };
  }
  details.select(thing);
  player.changed = true;
  if (keeps_tab) return;
  if (thing || tabs.shown() === "details") tabs.show(thing ? "details" : tour.isOpen() ? "tour" : "story");
}

document.addEventListener("click", ({ target }) => {
  const server = target.closest("[data-select]");
  const entry = target.closest("#logs [data-index]");
  if (server) select({ server: Number(server.dataset.select) });
  if (entry) select({ entry: { index: Number(entry.dataset.index), term: Number(entry.dataset.entryTerm) } });
});

// A panel that was hidden has not been drawn.
at.tabs.addEventListener("click", () => (player.changed = true));

function drawPanels(view) {
  logs.update(view, tour.columns());
  progress.update(view);
  health.update(view, cluster, present);
  memberTable.update(view, cluster);
  requests.update(view);
  details.draw(view);
  story.draw(player.now_us, view);
  members.update(view);
  at.caption.hidden = !view.scene;
  setText(at.caption, view.scene?.title ?? "");
}

let last_ms = performance.now();
// When the panels were drawn, and whether the view has changed since.
let panels_ms = 0;
let are_panels_old = true;
// What was drawn last of a cluster of entities.
let cluster = null;
// The present of a running cluster, while the picture shows its past.
let present = null;

function frame(now_ms) {
  requestAnimationFrame(frame);
  player.tick(now_ms - last_ms);
  last_ms = now_ms;
  show(player.playing && player.view.offers ? PANELS_MS : 0);
}

/** Brings everything that is seen up to date; the panels only if they were drawn at least `spacing_ms` ago. */
function show(spacing_ms = 0) {
  if (cluster !== live.cluster() || present !== live.unseenPresent()) {
    cluster = live.cluster();
    present = live.unseenPresent();
    overview.update(cluster);
    health.update(candidates.shown(player.view), cluster, present);
    if (!cluster?.is_shown) memberTable.update(candidates.shown(player.view), cluster);
  }
  // The overview hides the ring and the panels.
  if (cluster?.is_shown) return;
  const view = candidates.shown(player.view);
  const changed = player.changed || picture.isResized();
  player.changed = false;
  are_panels_old ||= changed;
  if (are_panels_old && performance.now() - panels_ms >= spacing_ms) {
    [panels_ms, are_panels_old] = [performance.now(), false];
    drawPanels(view);
  }
  if (changed) {
    // The panels leave it the room that it measures.
    picture.update(tour.calm(view), details.selected());
    tour.update(view);
  }
  picture.animate(player.now_us);
  timeline.draw(player.now_us, player.end_us, view.begins_us, document.body.dataset.source === "recording");
  controls.drawTime();
}

// A panel that was opened while the page was loading is still empty.
for (const panel of document.querySelectorAll(":popover-open")) {
  panel.hidePopover();
  panel.showPopover();
}

/** Shows what the address names: a step or a task of the tour, a run, or nodes. Resolves to whether it names any. */
async function followAddress() {
  const { hash } = location;
  const linked = await fromLink(hash).catch(() => news.refuse("This link is damaged: a part of it is missing."));
  if (tour.follow(hash, linked)) return true;
  if (/[#&]nodes=/.test(hash) && !linked) return live.begin();
  if (!linked || !player.load(linked.run, linked.at_us)) return false;
  player.pause();
  return true;
}
addEventListener("hashchange", () => {
  if (location.hash) return followAddress();
  // Back has led to the address at which the tour was opened.
  if (tour.isOpen() && !live.begin()) tour.leave();
});

// Without an address or a cluster, the page shows the first election.
player.load(newRun(SEED, SERVERS));
if (!(await followAddress()) && !live.begin()) {
  at.welcome.hidden = false;
  if (!matchMedia("(prefers-reduced-motion: reduce)").matches) player.play();
}
requestAnimationFrame(frame);

/** For the console, and for tests. */
window.raft = { player, call: lab.call, show, story, followAddress, open: live.open };
