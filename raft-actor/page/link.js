// A run as a link or a file, to be opened elsewhere. The link holds the whole run: no server keeps anything.

import { pack, unpack } from "./pack.js";

/** A larger file is no saved run. */
const RUN_BYTES_MAX = 20_000_000;

/** The address of this page with a run in it, and the moment that is seen. `task` names the task that the run attempts. */
export async function toLink(run, at_us, task = null) {
  const packed = await pack(JSON.stringify(run));
  return `${location.href.split("#")[0]}#${task ? `task=${task}&` : ""}run=${packed}&at=${Math.round(at_us)}`;
}

/** The run in an address: `{run, at_us}`, or null if there is none. Fails if it is damaged. */
export async function fromLink(hash) {
  const fields = new URLSearchParams(hash.replace(/^#/, ""));
  if (!fields.has("run")) return null;
  const run = JSON.parse(new TextDecoder().decode(await unpack(fields.get("run"), "deflate-raw")));
  if (!run) throw new Error("no run");
  return { run, at_us: Math.max(0, Math.round(Number(fields.get("at"))) || 0) };
}

/** Lets the browser save a run with the moment that is seen, or what real nodes have told. */
export function toFile(run, at_us) {
  const parts = run.recording ? run.recording() : [JSON.stringify({ ...run, at_us }, null, 1)];
  const address = URL.createObjectURL(new Blob(parts, { type: "application/json" }));
  const anchor = document.createElement("a");
  anchor.href = address;
  anchor.download = run.recording ? "raft-recording.jsonl" : `raft-run-${run.seed}.json`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(address), 1000);
}

/** The run in a file: `{run, at_us}`, or null if it holds none. One that names no moment opens at its last action. */
export async function fromFile(file) {
  try {
    const run = file.size <= RUN_BYTES_MAX && JSON.parse(await file.text());
    if (!run || !("seed" in run && "servers" in run)) return null;
    return { run, at_us: run.at_us ?? run.actions?.at(-1)?.[0] ?? 0 };
  } catch {
    return null;
  }
}

/** Copies a link and says so on `button`. Returns whether the browser has allowed it. */
export async function copyLink(link, button) {
  try {
    await navigator.clipboard.writeText(link);
    button.textContent = "Copied";
    return true;
  } catch {
    return false;
  }
}
