//! Lets a state machine say which of its parts have changed, so that only their waiting reads run again.

/// Number of topics beyond which all waiting reads are checked.
const LISTED_MAX: usize = 1 << 16;

/// The [topics](crate::StateMachine::topic) that have changed since the node has last looked. They are no part of the state, so give
/// the field `#[serde(skip)]`.
#[derive(Debug, Clone, Default)]
pub struct ChangedTopics {
    listed: Vec<u64>,
    has_all: bool,
}

impl ChangedTopics {
    /// Records that the answers to the queries of this topic may have changed.
    pub fn add(&mut self, topic: u64) {
        if self.listed.len() < LISTED_MAX { self.listed.push(topic) } else { self.add_all() }
    }

    /// Records that any answer may have changed.
    pub fn add_all(&mut self) {
        self.has_all = true;
    }

    /// Returns whether the waiting reads of this topic will run again.
    pub fn contains(&self, topic: u64) -> bool {
        self.has_all || self.listed.contains(&topic)
    }

    /// Returns the topics, or `None` if all have changed.
    pub(crate) fn listed(&self) -> Option<&[u64]> {
        (!self.has_all).then_some(&self.listed)
    }

    pub(crate) fn clear(&mut self) {
        self.listed.clear();
        self.has_all = false;
    }
}
