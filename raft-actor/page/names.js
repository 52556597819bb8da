// Words and colours that several parts of the picture share.

/** How a server is called in the picture and in sentences. */
export const serverName = (id) => `S${id}`;

/** "S1", "S1 and S2", "S1, S2 and S3". */
export function list(ids) {
  const names = [...ids].sort((a, b) => a - b).map(serverName);
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** One of two words, for one or for several. */
export const verb = (who, one, many) => (who.length === 1 ? one : many);

/** The class that gives a term its colour. There are eight, so that no two terms of the paper's Figure 7 share one. */
export const termClass = (term) => (term > 0 ? `term-${term % 8}` : "term-none");

/** A large number with its thousands apart: "12 345". */
export const count = (number) =>
  number < 10_000 ? String(number) : String(number).replace(/\B(?=(\d{3})+$)/g, "\u202f");

/** A number with its noun: "1 shard", "16 shards". */
export const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** A size with its unit: "20 MB", "1.5 GB". */
export function bytes(number) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, number)) / 3));
  const value = number / 1000 ** power;
  return `${value.toFixed(power && value < 10 ? 1 : 0)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/** A duration in microseconds, with its unit. Less than ten seconds have this many decimals. */
export function duration(us, decimals = 1) {
  if (us >= 600_000_000) return `${Math.round(us / 60_000_000)} min`;
  if (us >= 1_000_000) return `${(us / 1_000_000).toFixed(us < 10_000_000 ? decimals : 0)} s`;
  return us >= 10_000 ? `${Math.round(us / 1000)} ms` : `${(us / 1000).toFixed(1)} ms`;
}

/** A moment of the run: "1.234 s". */
export const moment = (us) => `${(us / 1_000_000).toFixed(3)} s`;

/** The local time of day at a moment of a run that began at `epoch_ms`: "14:03:27.150". */
export function timeOfDay(epoch_ms, us) {
  const date = new Date(epoch_ms + us / 1000);
  return `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}

/** What a message is, in words and as a letter for the picture. */
export const MESSAGES = {
  pre_vote: { name: "PreVote", letter: "P", family: "vote", reply: false },
  pre_vote_reply: { name: "PreVote reply", letter: "", family: "vote", reply: true },
  request_vote: { name: "RequestVote", letter: "V", family: "vote", reply: false },
  request_vote_reply: { name: "RequestVote reply", letter: "", family: "vote", reply: true },
  append_entries: { name: "AppendEntries", letter: "A", family: "append", reply: false },
  append_entries_reply: { name: "AppendEntries reply", letter: "", family: "append", reply: true },
  install_snapshot: { name: "InstallSnapshot", letter: "S", family: "snapshot", reply: false },
  timeout_now: { name: "TimeoutNow", letter: "T", family: "transfer", reply: false },
};

/** The same for a message of a newer build, of which only the name is known. */
export const messageType = (kind) => MESSAGES[kind] ?? { name: kind, letter: "?", family: "other", reply: false };

/** A text as a sentence: with a capital, unless it begins with the name of a program, and with a full stop. */
export const sentence = (text) => text.replace(/^(?!raftctl)./, (first) => first.toUpperCase()).replace(/\.?$/, ".");

/** A text that is cut to `length` characters. */
export const shortened = (text, length) =>
  [...text].length > length ? `${[...text].slice(0, length - 1).join("")}…` : text;

/** A write such as "x=3" in `length` characters: with spaces if they fit. Of a long one, the value says most. */
export function writeText(text, length) {
  const fitting = [text.replace("=", " = "), text].find((one) => [...one].length <= length);
  return fitting ?? shortened(text.slice(text.indexOf("=") + 1), length);
}

/** A command as people write it: "x = 3", "read x". */
export function commandText(command) {
  if (command?.set) return `${command.set[0]} = ${command.set[1]}`;
  return command?.get === undefined ? String(command) : `read ${command.get}`;
}

/**
 * How the last command of a client has ended: `answered`, `failed`, or `unknown` for a write that may still be committed. That
 * includes one whose entry was overwritten, because another server may have the entry and become the leader (Figure 8).
 */
export function outcomeOf({ command, error }) {
  if (!error) return "answered";
  return command.set && /no answer|overwritten/.test(error) ? "unknown" : "failed";
}

/** What a client was told. */
export function answerText(answer) {
  if (answer?.index !== undefined) return `written, entry ${answer.index}`;
  return answer?.value === null ? "no value" : String(answer?.value ?? answer);
}
