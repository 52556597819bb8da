//! Former names of public items, so that programs written against earlier releases still compile.

use raft_actor::{GroupId, NodeId, StateMachine};

use crate::checker::Checker;
use crate::{DiskFaultCounts, ObservedState, Sim, Ticket};

// Former names. A type alias would break `use Heard::*`.
#[doc(hidden)]
pub use crate::KeepUnsynced as Keep;
#[doc(hidden)]
pub use crate::Notification as Heard;
#[doc(hidden)]
pub use crate::responses as words;
#[doc(hidden)]
#[deprecated = "use `DiskFaultCounts`"]
pub type Happened = DiskFaultCounts;
#[doc(hidden)]
#[deprecated = "use `ObservedState`"]
pub type Seen = ObservedState;

#[doc(hidden)]
#[rustfmt::skip]
impl<S: StateMachine> Sim<S> {
    #[deprecated = "use `select_group`"]
    pub fn speak_of(&mut self, group: impl Into<GroupId>) { self.select_group(group) }
    #[deprecated = "use `is_done`"]
    pub fn is_back(&self, ticket: Ticket) -> bool { self.is_done(ticket) }
    #[deprecated = "use `exit_reason`"]
    pub fn last_words(&self, node: impl Into<NodeId>) -> Option<&str> { self.exit_reason(node) }
    #[deprecated = "use `heal`"]
    pub fn mend(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>) { self.heal(from, to) }
    #[deprecated = "use `heal_network`"]
    pub fn mend_network(&mut self) { self.heal_network() }
    #[deprecated = "use `heal_disk`"]
    pub fn mend_disk(&mut self, node: impl Into<NodeId>) { self.heal_disk(node) }
    #[deprecated = "use `heal_all`"]
    pub fn mend_all(&mut self) { self.heal_all() }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Checker {
    #[deprecated = "use `is_quiescent`"]
    pub fn rests(&self, node: NodeId) -> bool { self.is_quiescent(node) }
    #[deprecated = "use `is_intact`"]
    pub fn is_whole(&self, node: NodeId) -> bool { self.is_intact(node) }
}
