// Reads a recording (docs/reference/EVENTS.md) from a file, piece by piece, and counts what is damaged.

import { parseEvent } from "./follow.js";

/** A longer file is opened in parts of this size, so that the memory of a tab is enough for any file. */
const PART_BYTES = 110_000_000;
/** A longer line is no event. */
const LINE_MAX = 1_000_000;
/** Events of the part before that are kept, so that a part does not begin with nothing. */
const OVERLAP = 4000;

const isCount = (value) => Number.isSafeInteger(value) && value >= 0;
const isText = (value) => typeof value === "string";
const isPosition = (value) => isCount(value?.term) && isCount(value.index);
const listOf = (isOne) => (value) => Array.isArray(value) && value.every(isOne);
const isIds = listOf(isCount);
const optional = (isOne) => (value) => value === undefined || value === null || isOne(value);
const isMessage = (message) =>
  isText(message?.kind) &&
  !(message.kind in Object.prototype) &&
  isCount(message.term) &&
  (message.kind !== "append_entries" || (isPosition(message.prev) && isPosition(message.last))) &&
  (!["pre_vote", "request_vote"].includes(message.kind) || isPosition(message.last));

const isAlert = (alert) => Array.isArray(alert) && isText(alert[0]) && isText(alert[0][0]) && isCount(alert[1]);
const isReadiness = (ready) => ready === true || (isText(ready.error) && optional(isText)(ready.detail));

const OF_HOST = {
  joining: optional(listOf((node) => isCount(node?.node_id))),
  waiting_for: optional(isIds),
  conflicts: optional(listOf((conflict) => isText(conflict?.detail))),
};
const OF_NODE = { node: isCount, term: isCount, at_us: isCount };
const OF_MESSAGE = { ...OF_NODE, from: isCount, to: isCount, message: isMessage };
const OF_INDEX = { ...OF_NODE, index: isCount };
const OF_SNAPSHOT = { ...OF_NODE, through: isPosition };

/** The events that the page knows, with the fields that it relies on. */
const FIELDS = new Map(
  Object.entries({
    recording: {},
    status: {
      ...OF_HOST,
      node_id: isCount,
      term: isCount,
      role: isText,
      commit_index: isCount,
      first_log_index: isCount,
      last_log_index: isCount,
      voters: isIds,
      learners: isIds,
      log_terms: optional(listOf(isPosition)),
      changing_to: optional(({ voters, learners }) => isIds(voters) && isIds(learners)),
      peers: optional((peers) => Object.values(peers).every((peer) => isCount(peer?.match_index))),
      at_us: optional(isCount),
    },
    disconnected: { node: isCount, at_us: optional(isCount) },
    role_changed: { ...OF_NODE, role: isText },
    voted: { ...OF_NODE, candidate: isCount },
    message_sent: OF_MESSAGE,
    message_received: OF_MESSAGE,
    appended: { ...OF_NODE, first: isPosition, last: isPosition },
    truncated: { ...OF_NODE, from_index: isCount },
    durable: OF_INDEX,
    committed: OF_INDEX,
    applied: OF_INDEX,
    cannot_apply: OF_INDEX,
    configuration_changed: { ...OF_INDEX, voters: isIds, voters_outgoing: isIds, learners: isIds },
    snapshot_started: OF_NODE,
    snapshot_failed: OF_NODE,
    snapshot_taken: OF_SNAPSHOT,
    snapshot_installed: OF_SNAPSHOT,
    snapshot_sent: { ...OF_SNAPSHOT, to: isCount },
    log_reset: { ...OF_NODE, to: isPosition },
    compacted: { ...OF_NODE, through_index: isCount },
    entries_lost: { ...OF_NODE, peer: isCount, acknowledged_index: isCount, holds_index: isCount },
    peer_unreachable: { ...OF_NODE, peer: isCount },
    stopped: OF_NODE,
    lost: { ...OF_NODE, count: isCount },
    fault: { kind: isText, node: optional(isCount), links: optional(listOf(isIds)), at_us: optional(isCount) },
    fault_ended: { at_us: optional(isCount) },
    verdict: { failed: optional(isText), at_us: isCount },
    silent: { node: isCount, quiet_us: isCount, at_us: isCount },
    checked: { ...OF_HOST, node: isCount, alerts: listOf(isAlert), ready: optional(isReadiness), at_us: isCount },
    denied: { node: isCount, at_us: isCount },
    answers: { node: isCount, at_us: isCount },
    restarted: { node: isCount, at_us: isCount },
  }).map(([name, fields]) => [name, Object.entries(fields)]),
);

/**
 * Lets `tape` take in one part of a file, and of that the events of one group: by default the first. `progress(part)` gets
 * how much was read, from 0 to 1. Resolves to `{head, group, groups, part, parts, lines, damaged}`.
 */
export async function readRecording(file, tape, { group = null, part = 0 }, progress) {
  const parts = Math.max(1, Math.ceil(file.size / PART_BYTES));
  const found = { head: {}, group, groups: new Set(), part, parts, lines: 0, damaged: 0 };
  const end = Math.min(file.size, (part + 1) * PART_BYTES);
  const decoder = new TextDecoder(await encodingOf(file));
  const reader = file.slice(0, end).stream().getReader();
  let [rest, bytes] = ["", 0];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    // The parts before only tell in which state this one begins.
    if (bytes <= part * PART_BYTES) tape.forget(OVERLAP);
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
    rest = lines.pop().slice(0, LINE_MAX);
    for (const line of lines) takeLine(line, tape, found);
    bytes += chunk.value.length;
    await progress(bytes / end);
  }
  if (end === file.size) takeLine(rest, tape, found);
  // The counterexample of raft-verify names the failed check in its first line.
  const [, failed] = /^raft-verify [^:]*: (.+)/s.exec(found.head.by) ?? [];
  if (failed && end === file.size) tape.take({ event: "verdict", failed });
  tape.finish();
  return found;
}

function takeLine(line, tape, found) {
  if (!line.trim()) return;
  found.lines += 1;
  const event = parse(line);
  // Later builds may add events.
  if (isText(event?.event) && !FIELDS.has(event.event)) return;
  if (!FIELDS.get(event?.event)?.every(([name, isRight]) => isRight(event[name]))) {
    found.damaged += 1;
    return;
  }
  if (event.event === "recording") found.head = event;
  if (isCount(event.group)) {
    found.groups.add(event.group);
    found.group ??= event.group;
  }
  // The statuses of `raftctl record` name no group.
  if (!isCount(event.group) || event.group === found.group) tape.take(event);
}

function parse(line) {
  try {
    return parseEvent(line);
  } catch {
    return null;
  }
}

/** Some shells write UTF-16 when they redirect. */
async function encodingOf(file) {
  const mark = new Uint8Array(await file.slice(0, 2).arrayBuffer()).join();
  return { "255,254": "utf-16le", "254,255": "utf-16be" }[mark] ?? "utf-8";
}
