// Three nodes that live in the page of a test, in place of `fetch`. The test says what they tell, and moves the page's clock.

const started = performance.now();
// The page's clock stands still until the test moves it.
let now_ms = started;
performance.now = () => now_ms;
const voters = [1, 2, 3];
const http = { 1: "http://n1", 2: "http://n2", 3: "http://n3" };
const log = {
  log_terms: [{ term: 2, index: 1 }],
  last_log_index: 5,
  durable_index: 5,
  commit_index: 5,
  last_applied: 5,
};
const peers = { 2: { match_index: 5, last_contact_ms: 1 }, 3: { match_index: 5, last_contact_ms: 1 } };

window.nodes = Object.fromEntries(
  voters.map((id) => {
    const role = id === 1 ? { role: "leader", peers } : {};
    const status = statusOf(id, {
      voters,
      http,
      term: 2,
      leader_id: 1,
      labels: { 1: { zone: "<b>a</b>" } },
      ...log,
      ...role,
    });
    return [id, { status, streams: [], frozen: false, refuses: false, born_ms: started - id * 1e6 }];
  }),
);

const write = (stream, event, times = 1) =>
  stream.enqueue(new TextEncoder().encode(`data: ${JSON.stringify(event)}\n\n`.repeat(times)));

window.fetch = async (address, { signal, mode } = {}) => {
  const node = nodes[address[8]];
  if (mode === "no-cors") return new Response("");
  if (node.refuses) throw new TypeError("Failed to fetch");
  if (node.frozen) await new Promise((_, fail) => signal.addEventListener("abort", fail));
  const start = (stream) => {
    write(stream, node.status);
    if (!address.endsWith("per_second=2")) node.streams.push(stream);
  };
  return new Response(new ReadableStream({ start }));
};

/** Lets a node tell an event, or the same one several `times`. */
window.tell = (id, event, fields, times) => {
  const { status, streams, born_ms } = nodes[id];
  if (event === "status") Object.assign(status, fields);
  const at_us = Math.round((now_ms - born_ms) * 1000);
  for (const stream of streams)
    write(
      stream,
      event === "status" ? status : { event, node: id, group: 1, term: status.term, at_us, ...fields },
      times,
    );
};

/** Ends the streams of a node. */
window.hangUp = (id) => nodes[id].streams.splice(0).forEach((stream) => stream.close());

/** Lets the page read what was told, moves its clock, and plays up to it. */
window.pass = async (ms) => {
  await new Promise((done) => setTimeout(done));
  now_ms += ms;
  raft.player.tick(16);
  raft.show();
};

/** Lets time pass until something holds. */
window.passUntil = async (holds, step_ms = 50) => {
  while (!holds()) {
    await new Promise((done) => setTimeout(done, 10));
    await pass(step_ms);
  }
};
