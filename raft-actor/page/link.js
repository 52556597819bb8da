// A run as a link or a file, to be opened elsewhere. The link holds the whole run: no server keeps anything.

import { pack, unpack } from "./pack.js";

/** The address of this page with a run in it, and the moment that is seen. */
export async function toLink(run, at_us) {
  const packed = await pack(JSON.stringify(run));
  return `${location.href.split("#")[0]}#run=${packed}&at=${Math.round(at_us)}`;
}

/** The run in an address: `{run, at_us}`, or null if there is none. Fails if it is damaged. */
export async function fromLink(hash) {
  const fields = new URLSearchParams(hash.replace(/^#/, ""));
  if (!fields.has("run")) return null;
  const run = JSON.parse(new TextDecoder().decode(await unpack(fields.get("run"), "deflate-raw")));
  return { run, at_us: Number(fields.get("at")) || 0 };
}

/** Lets the browser save a run, or what real nodes have told. */
export function toFile(run) {
  const text = run.recording ? run.recording() : JSON.stringify(run, null, 1);
  const address = URL.createObjectURL(new Blob([text], { type: "application/json" }));
  const anchor = document.createElement("a");
  anchor.href = address;
  anchor.download = run.recording ? "raft-recording.jsonl" : `raft-run-${run.seed}.json`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(address), 1000);
}

/** The run in a file, or `{recording}` for what nodes have told (docs/reference/EVENTS.md). */
export async function fromFile(file) {
  const text = await file.text();
  // A recording has one event per line.
  if (text.split("\n", 1)[0].includes('"event":')) return { recording: text };
  return { run: JSON.parse(text), at_us: 0 };
}
