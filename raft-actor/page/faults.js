// Words for the faults of a simulated run, and for those that people cause in a running cluster (docs/reference/EVENTS.md).

import { ofCutLinks } from "./interventions.js";
import { serverName } from "./names.js";

/** By kind: what is said when a fault begins, and a note for its server while it lasts. `$` stands for that server. */
const WORDS = new Map(
  Object.entries({
    loss: ["the network loses messages"],
    repetition: ["the network repeats messages"],
    delay: ["the network delays messages"],
    reordering: ["the network lets messages overtake others"],
    crash: ["the simulator tries to crash $"],
    power_loss: ["$ is about to lose power"],
    restart_storm: ["the simulator tries to crash several servers"],
    pause: ["$ hangs"],
    isolate: ["$ is cut off from all others"],
    slow_machine: ["the state machine of $ is slow", "applies slowly"],
    retry_storm: ["clients repeat their requests at once"],
    sync_failure: ["the next sync of $ is made to fail"],
    sync_stall: ["the disk of $ stalls", "disk stalls"],
    read_error: ["the next read from the disk of $ is made to fail"],
    slow_disk: ["the disk of $ is slow", "slow disk"],
    disk_full: ["the disk of $ is almost full", "full disk"],
    bit_flip: ["the simulator tries to flip a bit on the disk of $"],
    wiped_disk: ["the simulator tries to wipe the disk of $"],
    clock_jump: ["the simulator tries to set the clock of $ forward"],
    clock_drift: ["the clock of $ gets another rate", "clock drifts"],
    membership_change: ["the simulator asks for a change of members or groups"],
    leadership_transfer: ["the simulator asks for a transfer of the leadership"],
    clean_shutdown: ["the simulator asks $ to shut down, or to reopen a group"],
  }),
);

/** Faults of these kinds have done nothing unless they last. */
const LASTING = /^(partition|leader_isolation|pause|power_loss)/;

/** What a fault does, as a part of a sentence. Null if it has had no effect. */
export function faultText({ kind, node, links, lasts }) {
  if (!lasts && LASTING.test(kind)) return null;
  const words = WORDS.get(kind)?.[0].replace("$", serverName(node));
  const cut = links?.length ? ofCutLinks(links.map((link) => link.join(">"))).slice(0, -1) : null;
  return [words, cut].filter(Boolean).join(", and ") || kind.replaceAll("_", " ");
}

/** The sentence for the end of a fault. */
export function endText(fault) {
  const words = { pause: "no longer hangs", isolate: "is no longer cut off" }[fault.kind];
  return words ? `${serverName(fault.node)} ${words}.` : `A fault ends (${faultText(fault)}).`;
}

/** A few words for the server of a fault, or undefined. */
export const faultNote = ({ kind }) => WORDS.get(kind)?.[1];

/** The last word on a simulated run. */
export const verdictText = ({ failed, detail }) =>
  failed ? `A check has failed: ${failed}${detail ? `: ${detail}` : ""}` : "The run ends. No check has failed.";
