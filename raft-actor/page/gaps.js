// Estimates how many messages nodes have sent while they told nothing: a busy node tells only a part of what happens
// (docs/reference/EVENTS.md), and a new status in the middle of its stream ends such a gap.

/** Gaps that are remembered. */
const GAPS_MAX = 200;
/** A node is silent for longer only while nobody looks at the page. */
const GAP_US_MAX = 1_000_000;

export function createGaps() {
  const nodes = new Map();
  const gaps = [];

  /** Takes in each event of a node, with the time at which it was heard. */
  function take(event, heard_us) {
    const id = event.node ?? event.node_id;
    if (event.event === "disconnected") nodes.delete(id);
    if (event.event === "status") {
      const before = nodes.get(id);
      const told_us = before ? before.last_us - before.first_us : 0;
      if (told_us > 0)
        gaps.push({
          at_us: heard_us,
          count: (before.sent / told_us) * Math.min(GAP_US_MAX, heard_us - before.heard_us),
        });
      if (gaps.length > GAPS_MAX) gaps.shift();
      nodes.set(id, { first_us: Infinity, last_us: 0, sent: 0, heard_us });
    }
    const node = nodes.get(id);
    if (!node) return;
    node.heard_us = heard_us;
    if (event.event !== "message_sent") return;
    node.sent += 1;
    node.first_us = Math.min(node.first_us, event.at_us);
    node.last_us = event.at_us;
  }

  /** About how many messages nobody told of, between two moments. */
  const missing = (from_us, to_us) =>
    gaps.filter(({ at_us }) => at_us > from_us && at_us <= to_us).reduce((sum, { count }) => sum + count, 0);

  return { take, missing };
}
