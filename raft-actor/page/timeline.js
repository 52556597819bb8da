// The run from its beginning to where it has been played: who led when, what was done to the servers, and a slider that
// goes to any moment.

import { html, set } from "./dom.js";
import { faultText, verdictText } from "./faults.js";
import { moment, serverName, termClass } from "./names.js";

/** The lengths that the whole line can stand for. It changes seldom, so that nothing on it drifts. */
const LENGTHS_S = [0.5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 3600];
/** The line has this many places. Of marks and leaderships at the same place, one is drawn. */
const PLACES = 400;

/** Draws into `element`. `on.seek(us)` is called while somebody drags, and for a mark that is chosen. */
export function createTimeline(element, on) {
  let reigns = [];
  let marks = [];
  // The leadership of each server that has not ended, or has ended only because the server fell silent.
  const open = new Map();
  let drawn = "";
  const spans = html("div", { class: "reigns" });
  const flags = html("div", { class: "marks" });
  const slider = html("input", {
    type: "range",
    step: 1000,
    "aria-label": "Moment",
    oninput: () => on.seek(Number(slider.value)),
  });
  const played = html("div", { class: "played" });
  element.append(played, spans, slider, flags);

  function tell(events) {
    for (const event of events) {
      if (["role_changed", "status", "stopped", "disconnected", "silent", "answers"].includes(event.event))
        followReign(event);
      const [kind, title] = markOf(event) ?? [];
      if (kind) marks.push({ at_us: event.at_us, kind, title });
    }
  }

  function followReign({ event, node, node_id, term, role, at_us }) {
    const id = node ?? node_id;
    const last = open.get(id);
    if (last?.until_us === null && role === "leader" && last.term === term) return;
    if (last) last.until_us ??= at_us;
    if (event !== "silent") open.delete(id);
    if (role !== "leader" && !(event === "answers" && last)) return;
    reigns.push({ node: id, term: term ?? last.term, from_us: at_us, until_us: null });
    open.set(id, reigns.at(-1));
  }

  function forget(after_us) {
    reigns = reigns.filter((reign) => reign.from_us <= after_us);
    open.clear();
    for (const reign of reigns) {
      if (reign.until_us > after_us) reign.until_us = null;
      if (reign.until_us === null) open.set(reign.node, reign);
    }
    marks = marks.filter(({ at_us }) => at_us <= after_us);
    drawn = "";
  }

  /** The line begins at `begins_us`, because a running cluster is not kept for ever. */
  function draw(now_us, end_us, begins_us = 0, is_whole = false) {
    const known_us = Math.max(1, end_us - begins_us);
    const round_s = LENGTHS_S.find((s) => s * 1e6 > known_us * 1.02) ?? Math.ceil(known_us / 1e6);
    const length = is_whole ? Math.ceil(known_us / 1000) * 1000 : round_s * 1e6;
    set(slider, "min", begins_us);
    set(slider, "max", begins_us + length);
    if (Math.abs(slider.value - now_us) >= 1000) slider.value = now_us;
    set(slider, "aria-valuetext", moment(now_us));
    const placeOf = (us) => Math.round((PLACES * Math.max(0, us - begins_us)) / length);
    const state = [begins_us, length, placeOf(end_us), reigns.length, open.size, marks.length].join();
    if (state === drawn) return;
    drawn = state;
    reigns = reigns.filter((reign) => (reign.until_us ?? end_us) >= begins_us);
    marks = marks.filter(({ at_us }) => at_us >= begins_us);
    played.style.width = percent(placeOf(end_us));
    const byPlace = (items, key) => [...new Map(items.map((item) => [key(item), item])).values()];
    spans.replaceChildren(
      ...byPlace(reigns, (reign) => placeOf(reign.from_us)).map(({ node, term, from_us, until_us }) => {
        const width = placeOf(until_us ?? end_us) - placeOf(from_us);
        const span = html("span", { class: termClass(term) }, width > 0.06 * PLACES && serverName(node));
        Object.assign(span.style, { left: percent(placeOf(from_us)), width: percent(width) });
        return span;
      }),
    );
    flags.replaceChildren(
      ...byPlace(marks, ({ at_us, kind }) => `${placeOf(at_us)} ${kind}`).map(({ at_us, kind, title }) => {
        const flag = html("span", { "data-mark": kind, title, onclick: () => on.seek(at_us) });
        flag.style.left = percent(placeOf(at_us));
        return flag;
      }),
    );
  }

  return { tell, forget, draw };
}

const percent = (place) => `${(100 * place) / PLACES}%`;

/** The mark of an event on the line, as its kind and a title, if it has one. */
function markOf(event) {
  if (event.event === "action") return ["action", null];
  if (event.event === "fault" && faultText(event)) return ["fault", `${moment(event.at_us)}: ${faultText(event)}`];
  if (event.event === "verdict" && event.failed) return ["failed", verdictText(event)];
  return null;
}
