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

const metrics = {
  raft_term: 2,
  raft_commit_index: 5,
  raft_last_applied: 5,
  raft_last_log_index: 5,
  raft_durable_index: 5,
  raft_snapshot_index: 0,
  raft_disk_free_bytes: 12e9,
  raft_log_sync_duration_seconds_count: 1000,
  'raft_log_sync_duration_seconds_bucket,le="0.1"': 1000,
};
const of_leader = {
  'raft_peer_match_index,peer="2"': 5,
  'raft_peer_match_index,peer="3"': 5,
  'raft_peer_last_contact_seconds,peer="2"': 0.01,
  'raft_peer_last_contact_seconds,peer="3"': 0.01,
};

/** Makes three healthy nodes. `unready` is null, or the error of `/health/ready`. */
window.resetNodes = () => {
  const make = (id) => ({
    status: statusOf(id, {
      voters,
      http,
      term: 2,
      leader_id: 1,
      addresses: { 1: "n1:7101", 2: "n2:7101", 3: "n3:7101" },
      versions: { 1: "0.1.2", 2: "0.1.2", 3: "0.1.1" },
      labels: { 1: { zone: "<b>a</b>" } },
      disk_room: "enough",
      joining: [],
      ...log,
      ...(id === 1 && { role: "leader", peers }),
    }),
    metrics: { ...metrics, ...(id === 1 && of_leader) },
    history: {},
    unready: null,
    streams: [],
    down: false,
    frozen: false,
    refuses: false,
    denies: false,
    born_ms: started - id * 1e6,
  });
  window.nodes = Object.fromEntries(voters.map((id) => [id, make(id)]));
};
resetNodes();

const write = (stream, event, times = 1) =>
  stream.enqueue(new TextEncoder().encode(`data: ${JSON.stringify(event)}\n\n`.repeat(times)));

const metricLine = ([key, value]) => `${key.replace(/^\w+/, '$&{cluster="a \\"} b",node="1"')}} ${value}\n`;

window.fetch = async (address, { signal, mode } = {}) => {
  const node = nodes[address[8]];
  if (node.down || (node.refuses && mode !== "no-cors")) throw new TypeError("Failed to fetch");
  if (mode === "no-cors") return new Response("");
  if (node.denies) return Response.json({ error: "token_unknown", detail: "the token is unknown" }, { status: 401 });
  if (node.frozen) await new Promise((_, fail) => signal.addEventListener("abort", fail));
  const start = (stream) => {
    write(stream, node.status);
    if (!address.endsWith("per_second=2")) node.streams.push(stream);
    signal.addEventListener("abort", () => {
      node.streams = node.streams.filter((other) => other !== stream);
      stream.error(signal.reason);
    });
  };
  return {
    "/raft/events": () => new Response(new ReadableStream({ start })),
    "/raft/status": () => Response.json(node.status),
    "/raft/metrics": () => new Response(Object.entries(node.metrics).map(metricLine).join("")),
    "/raft/metrics/history": () => Response.json(node.history),
    "/health/ready": () => Response.json({ error: node.unready }, { status: node.unready ? 503 : 200 }),
  }[new URL(address).pathname]();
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

/** The state of the health line and its text. */
window.health = () => {
  const { dataset, textContent } = document.querySelector("#health");
  return `${dataset.health}: ${textContent.replaceAll("\u202f", " ")}`;
};

/** The rows of the table of members. */
window.rows = () =>
  [...document.querySelectorAll("[data-member]")].map((row) =>
    [...row.cells].map((one) => one.textContent).join(" | "),
  );
