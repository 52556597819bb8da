//! What all parts of the guard may read.

use std::sync::{Arc, Weak};

use raft_actor_core::NodeId;

use super::command_comparison::ComparedCommands;
use super::messages::GuardNotice;
use super::recent_digests::RecentDigests;
use super::rules::GuardRules;
use crate::clock::Clock;
use crate::member_recipient::MemberRecipient;

/// What the host gives the guard of a member. No field changes while the member runs.
pub(crate) struct GuardSetup {
    /// `None` if entries are applied without a member.
    pub(crate) node: Option<NodeId>,
    pub(crate) rules: GuardRules,
    /// `None` if the state machine gives no digests.
    pub(crate) digests: Option<Arc<RecentDigests>>,
    /// Keeps the version of the host's directory from rising while it has an owner.
    pub(crate) version_holders: Option<Weak<()>>,
    pub(crate) may_start_threads: bool,
    pub(crate) notices: MemberRecipient<GuardNotice>,
    pub(crate) clock: Clock,
}

impl GuardSetup {
    pub(super) fn notify(&self, notice: GuardNotice) {
        self.notices.do_send(notice);
    }

    /// Returns where the members of this process compare their states after each command, if they do.
    pub(super) fn compared_commands(&self) -> Option<&ComparedCommands> {
        self.digests.as_ref()?.compared_commands()
    }

    /// Keeps the version from rising for as long as the result exists, so that the earlier build can return.
    pub(super) fn hold_version(&self) -> Option<Arc<()>> {
        self.version_holders.as_ref()?.upgrade()
    }
}
