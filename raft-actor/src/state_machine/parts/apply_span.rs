//! Tells the program's log which command a thread is applying.

use std::cell::Cell;
use std::fmt;

use raft_actor_core::{GroupId, LogIndex, NodeId};
use tracing::span::EnteredSpan;

thread_local! {
    static CURRENT: Cell<Option<ApplySpan>> = const { Cell::new(None) };
}

/// The fields of the span `apply`, in which each command runs. They are displayed as `apply{node=1 group=1 index=7 replay=false}`.
///
/// To record a span takes longer than to apply a small command, and most commands log nothing. So a subscriber can disable the span by
/// its [target](Self::TARGET), and call [`current`](Self::current) when it writes a line.
#[derive(Debug, Clone, Copy)]
pub struct ApplySpan {
    node: Option<NodeId>,
    group: GroupId,
    index: LogIndex,
    replay: bool,
}

/// Leaves the span when it is dropped.
pub(crate) struct EnteredApplySpan {
    outer: Option<ApplySpan>,
    _span: EnteredSpan,
}

impl ApplySpan {
    /// The target of the span.
    pub const TARGET: &str = "raft_actor::apply";

    /// Returns the fields for the command that this thread is applying, if it applies one.
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.get()
    }

    /// The span has the highest level, so that no filter by level shows a line without it.
    pub(crate) fn enter(node: Option<NodeId>, group: GroupId, index: LogIndex, replay: bool) -> EnteredApplySpan {
        let outer = CURRENT.replace(Some(Self { node, group, index, replay }));
        let node = node.map(NodeId::get);
        let span = tracing::error_span!(
            target: ApplySpan::TARGET,
            "apply",
            node,
            group = group.get(),
            index = index.get(),
            replay
        );
        EnteredApplySpan { outer, _span: span.entered() }
    }
}

impl Drop for EnteredApplySpan {
    fn drop(&mut self) {
        CURRENT.set(self.outer);
    }
}

impl fmt::Display for ApplySpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("apply{")?;
        if let Some(node) = self.node {
            write!(f, "node={} ", node.get())?;
        }
        write!(f, "group={} index={} replay={}}}", self.group.get(), self.index.get(), self.replay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn span_ends_with_a_panic() {
        let enter = |index| ApplySpan::enter(Some(NodeId::new(2)), GroupId::new(1), LogIndex::new(index), false);
        let current = || ApplySpan::current().map(|span| span.to_string());
        let outer = enter(7);
        let panics = || {
            let _inner = enter(8);
            std::panic::resume_unwind(Box::new(()))
        };
        assert!(std::panic::catch_unwind::<_, ()>(panics).is_err());
        assert_eq!(current().as_deref(), Some("apply{node=2 group=1 index=7 replay=false}"));
        drop(outer);
        assert_eq!(current(), None);
    }
}
