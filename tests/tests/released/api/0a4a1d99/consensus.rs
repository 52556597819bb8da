//! Uses the public items that 0a4a1d99 added to `raft_actor_core`.

use raft_actor_core::{LocalChange, NodeId, PresenceFindings};

use super::super::any;

fn local_change_api() {
    let _: LocalChange = LocalChange::CanApply;
}

fn presence_findings_api<A1: IntoIterator<Item = NodeId>>() {
    let _: PresenceFindings = PresenceFindings::without(any::<&PresenceFindings>(), any::<A1>());
}
