// By the paper, a candidate that is refused stays one until its next timeout (§5.2). The core turns it into a follower as soon
// as it cannot win, which changes none of its messages. So a run by the rules of the paper still shows it as a candidate.

/** `tell(events)` and `forget(after_us)` follow the run, and `shown(view)` returns the view to draw. */
export function createCandidates() {
  // The lost elections and the starts of servers, in their order. A server that starts is a follower, whatever its vote.
  let changes = [];

  function tell(events) {
    const gives_up = ({ from, role, leader_id }) => from === "candidate" && role === "follower" && !leader_id;
    if (!document.body.dataset.source)
      changes.push(...events.filter((one) => one.event === "started" || gives_up(one)));
  }

  function shown(view) {
    if (view.rules !== "paper") return view;
    const hasLost = ({ node_id, role, term, voted_for, leader_id }) => {
      if (role !== "follower" || voted_for !== node_id || leader_id) return false;
      const last = changes.findLast(({ node, at_us }) => node === node_id && at_us <= view.now_us);
      return last?.event === "role_changed" && last.term === term;
    };
    return { ...view, servers: view.servers.map((one) => (hasLost(one) ? { ...one, role: "candidate" } : one)) };
  }

  return { tell, shown, forget: (after_us) => (changes = changes.filter(({ at_us }) => at_us <= after_us)) };
}
