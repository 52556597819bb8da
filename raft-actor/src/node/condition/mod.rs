//! What keeps a member from working as usual. These conditions are independent of each other, so each has a type of its own.
//!
//! | type | says |
//! |---|---|
//! | [`Service`] | whether the member's state machine serves, and why not |
//! | [`StopProgress`] | how far the member's orderly stop has come |
//! | [`Belonging`] | whether the group has removed the member |
//! | [`BuildCondition`] | what [one build at a time](crate::builds) asks of the member's other parts |
//! | [`ClockVerdict`] | whether the member's clock may raise the date while it leads |
//!
//! A question about one condition is a method of its type. A question about several is a method of [`Condition`].

use std::collections::BTreeSet;
use std::sync::Arc;

use raft_actor_core::NodeId;

use crate::clock_rule::{Agreement, ClockVerdict};

mod service;
#[cfg(test)]
mod tests;

pub(super) use service::{Service, WayPastRepair};

/// The conditions of a member. Parts can only read them, and all parts run when one changes.
pub(super) struct Condition {
    pub(super) service: Service,
    pub(super) stop: StopProgress,
    pub(super) belonging: Belonging,
    pub(super) builds: BuildCondition,
    /// `None` unless the member writes dates while it leads.
    pub(super) clocks: Option<Box<ClockVerdict>>,
}

impl Condition {
    pub(super) fn new(service: Service) -> Self {
        Self {
            service,
            stop: StopProgress::Running,
            belonging: Belonging::Stays,
            builds: BuildCondition::default(),
            clocks: None,
        }
    }

    /// Returns whether a majority's clocks agree with that of this leader.
    pub(super) fn clock_agreement(&self) -> Agreement {
        self.clocks.as_ref().map_or(Agreement::Unknown, |verdict| verdict.own)
    }

    /// Returns whether this leader knows that a voter's clock differs from those of a majority.
    pub(super) fn is_outvoted(&self, voter: NodeId) -> bool {
        self.clocks.as_ref().is_some_and(|verdict| verdict.outvoted.contains(&voter))
    }

    /// Returns whether this member may put commands into the log if it leads.
    pub(super) fn may_propose(&self, is_supervised: bool) -> bool {
        // A supervised leader rehearses the commands on its state. While one build is in charge, no other build applies them.
        let needs_own_state = is_supervised || self.builds.is_on;
        !self.builds.holds_commands && self.service.may_propose(needs_own_state)
    }

    /// Returns whether this member holds commands back, and will end before it takes one again.
    pub(super) fn holds_commands_until_its_end(&self) -> bool {
        self.builds.holds_commands && self.stop.is_shutting_down()
    }

    /// Returns whether a build is in charge, and a switch or a stop is about to store its last state.
    pub(super) fn hands_state_over(&self) -> bool {
        self.builds.is_on && (self.builds.holds_commands || self.stop.is_shutting_down())
    }

    /// Returns whether this member may ask for a comparison of the states. It has to apply the entry of that check.
    pub(super) fn may_ask_for_check(&self) -> bool {
        self.service.applies_entries() && !self.stop.is_shutting_down() && !self.belonging.has_left()
    }
}

/// How far a member's orderly stop has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopProgress {
    Running,
    /// The member has told the others that it shuts down when its host's workers have finished. It serves until then.
    Announced,
    /// The member refuses new requests, and [shuts down](super::shutdown). Not every shutdown is announced.
    ShuttingDown {
        is_announced: bool,
    },
}

impl StopProgress {
    pub(super) fn announce(&mut self) {
        *self = match self {
            Self::Running | Self::Announced => Self::Announced,
            Self::ShuttingDown { .. } => Self::ShuttingDown { is_announced: true },
        };
    }

    pub(super) fn begin_shutdown(&mut self) {
        *self = Self::ShuttingDown { is_announced: self.is_announced() };
    }

    pub(super) fn is_announced(self) -> bool {
        match self {
            Self::Running => false,
            Self::Announced => true,
            Self::ShuttingDown { is_announced } => is_announced,
        }
    }

    pub(super) fn is_shutting_down(self) -> bool {
        match self {
            Self::Running | Self::Announced => false,
            Self::ShuttingDown { .. } => true,
        }
    }
}

/// Whether the group has removed a member in this run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Belonging {
    Stays,
    /// A committed configuration has removed the member. A later one may have added it again.
    HasLeft,
}

impl Belonging {
    pub(super) fn has_left(self) -> bool {
        self == Self::HasLeft
    }
}

/// What the part [`Builds`](super::builds::Builds) has decided, as far as the other parts have to know it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BuildCondition {
    /// Whether the member proposes no commands if it leads.
    pub(super) holds_commands: bool,
    /// Whether the leader is known to hold the commands while the state moves to the next build.
    pub(super) is_paused: bool,
    /// Whether a build is in charge.
    pub(super) is_on: bool,
    /// Whether the group waits for its first build in charge, and has run no command. The member then neither records the time nor saves
    /// its state at a stop. So the group is still new after a restart, and no founder's first state outlasts its build.
    pub(super) is_founding: bool,
    /// Whether the founders of such a group differ. A database then writes no preamble either, because that begins the log time.
    pub(super) has_odd_founder: bool,
    /// Whether a member of a database has last connected with a build that is not in charge. Members compare only the numbers of their
    /// migrations, and that build may list a correction of the next one. So the version must not rise.
    pub(super) holds_migrations: bool,
    /// The members that are known to be standbys.
    pub(super) standbys: BTreeSet<NodeId>,
    /// Why no voter serves, or why a new group takes no command, although a member leads.
    pub(super) unserved: Option<Arc<str>>,
}
