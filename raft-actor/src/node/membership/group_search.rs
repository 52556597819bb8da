//! Looks for a group on the other hosts, before founders that may all have new disks found it again.
//!
//! The core founds a group only once while one founder keeps its disk. But a group can outlive all these disks, for example in a
//! recovery. So one founder must also know that the group is new. A disk that has founded the cluster knows that, because its
//! node has had no other. Any other disk first becomes a part of the cluster, and then asks the hosts that it knows.

use std::collections::BTreeSet;

use raft_actor_core::{IdentityInput, Input, NodeId, Time};

use super::introductions::JoiningHost;
use crate::node::context::PartContext;

/// A host that does not answer within so many election timeouts counts as down. It must not block all new groups.
const ANSWER_TIMEOUTS: u32 = 3;

#[derive(Default)]
pub(super) struct GroupSearch {
    /// The hosts that have said that they have no group with this id.
    pub(super) hosts_without: BTreeSet<NodeId>,
    answers_due_at: Option<Time>,
    /// Why the search has not ended, and what to do.
    pub(super) obstacle: Option<String>,
}

impl GroupSearch {
    /// Returns the hosts to ask for their introductions. Tells the core, and returns `None`, once the group is known to be new.
    pub(super) fn run(&mut self, cx: &mut PartContext<'_>, host: &dyn JoiningHost) -> Option<Vec<NodeId>> {
        let Some(mut hosts) = host.hosts_to_search() else {
            let reason = "this host is not yet a part of the cluster. If the group exists, add this host to it. If it is \
                new, one of its founders must have called found(), or must have been added to another group";
            self.obstacle = Some(reason.to_owned());
            return Some(Vec::new());
        };
        let patience = cx.raft.settings().election_timeout_min() * ANSWER_TIMEOUTS;
        let is_patient = cx.now < *self.answers_due_at.get_or_insert(cx.now.after(patience));
        hosts.retain(|host| {
            !self.hosts_without.contains(host) && cx.raft.has_expected_group(*host).unwrap_or(is_patient)
        });
        let Some(first) = hosts.first() else {
            cx.input(Input::Identity(IdentityInput::GroupIsNew));
            return None;
        };
        self.obstacle = (!is_patient)
            .then(|| format!("node {first} has it. Add this host to it, or destroy it there if it is outdated"));
        Some(hosts)
    }
}
