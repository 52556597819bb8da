//! Tells the operator why members have diverged, and what to do.

use raft_actor_core::NodeId;

use super::evidence::Evidence;
use super::ruling::{Ruling, Verdict};

const PAGE: &str = "see docs/operate/RECOVERY.md#a-diverged-member";
const CAUSE: &str = "Probably apply is not deterministic: it reads a clock, a random number, a file or a setting, or depends on the order \
    of a HashMap or HashSet. Or builds with different rules have mixed, or another program has changed the data";

/// Returns the advice of a check that has found different states. `evidence` is `None` if no leader is known.
pub(crate) fn advise_after_check(evidence: Option<&Evidence<'_>>) -> String {
    let advice = match evidence.and_then(|evidence| Some((evidence.finding()?, evidence.leader))) {
        Some(((Ruling::AllStop, source), leader)) => format!(
            "Most voters have the state of node {source}, so the leader, node {leader}, stops serving. If it has answered a write since \
             the last agreed check, all nodes stop. Run raftctl status at node {leader}, which says how to go on"
        ),
        Some(((ruling, source), leader)) => way_on(ruling, source, leader),
        None => String::from(
            "This check stops no node, because the leader has given no digest, the executables differ, or the nodes have never agreed \
             since their upgrade. Run one build on all nodes, and check again. Or choose the state to keep with raftctl repair --from ID",
        ),
    };
    format!("{CAUSE}. {advice}; {PAGE}")
}

fn way_on(ruling: Ruling, source: NodeId, leader: NodeId) -> String {
    let ways = format!("Give it to the others with raftctl repair --from {source}, and correct the cause");
    match ruling {
        Ruling::Agrees | Ruling::Majority | Ruling::LeaderOutvoted => {
            format!("Most voters have the state of node {source}, and only that serves. {ways}")
        }
        Ruling::LeaderOnly => format!(
            "No state has a majority, so only that of the leader, node {source}, serves, and the others pass their requests on. {ways}"
        ),
        Ruling::Undecided => format!(
            "No state has a majority, and a voter was absent. Only that of the leader, node {source}, serves until a later check \
             decides, so start the absent nodes. If they are lost, run raftctl repair --from {source} --force"
        ),
        Ruling::AllStop => format!(
            "Most voters have the state of node {source}, but the leader, node {leader}, may have answered writes from another one, so \
             no node serves. To keep its results, run raftctl repair --from {leader} --force. If that node is damaged or lost, or \
             has not led during these entries, run raftctl repair --from {source} --force. Then ship a corrected release"
        ),
    }
}

impl Verdict {
    /// Returns why a member serves nothing, and what to do. `has_digest`: whether it knows its own state at the check.
    pub(crate) fn explain(&self, has_digest: bool) -> String {
        let Self { check, ruling, source, leader, equal_at, .. } = *self;
        let until = if has_digest || ruling == Ruling::AllStop {
            ""
        } else {
            " until it has shown the right state to a leader that serves, or a repair has chosen a state"
        };
        format!(
            "this node serves nothing{until}, because the check at entry {check} has found different states. The difference arose in \
             entries {} to {check}. {CAUSE}. {}; {PAGE}",
            equal_at.next(),
            way_on(ruling, source, leader)
        )
    }
}
