//! Finds the collections in a state that others still read.

use std::any::type_name;

use serde::Serialize;

use super::Feed;
use super::outbox::PendingMessage;
use crate::encoding::walk::{Visitor, walk_state};

/// What consumers and workers would lose with a state, such as an entity that is deleted. Applications do not need it.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct CollectionsWithin {
    /// Whether the state has a feed.
    pub has_feed: bool,
    /// Whether it has an outbox with a pending message.
    pub has_pending_messages: bool,
}

impl CollectionsWithin {
    /// Searches all that serde writes of a state, up to 16 levels deep.
    pub fn of(state: &impl Serialize) -> Self {
        let mut found = Self::default();
        walk_state(state, &mut found);
        found
    }
}

impl Visitor for CollectionsWithin {
    fn part(&mut self, name: &'static str) {
        // Only the name of a pointer shows what it points to.
        let names = |with_unit: &str| name.contains(with_unit.trim_end_matches("()>"));
        self.has_feed = self.has_feed || names(type_name::<Feed<()>>());
        self.has_pending_messages |= name.starts_with(type_name::<PendingMessage<()>>().trim_end_matches("()>"));
    }
}
