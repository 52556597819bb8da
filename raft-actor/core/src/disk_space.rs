//! How much space a member's storage has for more entries, and what the member does if there is little.
//!
//! A member whose log cannot be written has to stop. So it takes no more commands while there is still space for
//! everything else: terms, votes, and the entries that elections and changes of the membership need.
//!
//! - With [`DiskSpace::Low`], the member takes no commands from clients. Its node refuses them, and asks the core to transfer
//!   the leadership. The member refuses [`TimeoutNow`](crate::TimeoutNow), so that the leader chooses another voter
//!   (`role/leader/leadership_transfer`). It still stores what its leader sends.
//! - With [`DiskSpace::Full`], the member takes no commands from its leader either. It ignores each AppendEntries that has
//!   some, as if the message had been lost, and answers heartbeats. So the leader keeps its followers and commits with
//!   the others. When there is space again, the leader's next question whether the entries have arrived gets an answer,
//!   and the leader sends them again.
//!
//! A log has no gaps. So if the others cannot commit an ignored command, it blocks all entries behind it: a change of
//! the membership, and the no-op without which a new leader answers no read. Three rules prevent that.
//!
//! 1. A full follower says so for each AppendEntries, with a `FollowerNotice`. While the leader cannot commit
//!    without full followers, its node takes no commands. So only those that were on their way remain to be stored.
//! 2. The leader then asks these followers whether they hold its last entry (`role/leader/disk_space`).
//! 3. A question about an entry that is still not committed shows a full follower that it is needed. It answers, and
//!    stores the commands up to that entry in its reserve, as long as they fit into its allowance.
//!
//! The allowance keeps the rest of the reserve for votes. A follower that lacks more than its allowance blocks the
//! entries behind these commands until it has space again.
//!
//! A member never acknowledges an entry that it has not stored, so a full disk does not affect safety. The module
//! `reclaim_space` of `raft-actor` decides how a member gets space back.

use crate::common_state::CommonState;
use crate::{Entries, LogIndex, SameTermRun, Term};

/// How much space the storage of a member has for more entries; see [`DiskInput::Space`](crate::DiskInput::Space).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum DiskSpace {
    /// The storage has enough space, and the member works as usual.
    #[default]
    Enough,
    /// The storage has little space left. The member takes no commands from clients, and leads only if no other voter
    /// can.
    Low,
    /// The storage has only its reserved space left. The member stores votes, terms, configurations and the no-op
    /// entries of new leaders. It stores only those commands that the leader cannot commit without it.
    Full,
}

/// How much space a member's storage has, and what the member has done for lack of it.
#[derive(Debug, Clone, Copy, Hash, Default)]
pub(crate) struct DiskSpaceState {
    pub(crate) level: DiskSpace,
    /// Number of bytes of entries that this member may still store while its disk is full.
    allowance_bytes: u64,
    /// Whether a message that the leader needs has exceeded the allowance. Asking for it again would be useless.
    is_spent: bool,
    /// The last term in which this member has ignored commands of its leader, because there was no space for them.
    ignored_in: Option<Term>,
    /// The leader of this term could not commit the entries through this index without this member.
    needed: (Term, LogIndex),
}

impl DiskSpaceState {
    /// Sets how many bytes of commands may be stored from now on while the disk is full.
    pub(crate) fn set_allowance(&mut self, bytes: u64) {
        self.allowance_bytes = bytes;
        self.is_spent = false;
    }

    /// Records that entries are stored.
    pub(crate) fn record_stored(&mut self, entries: &Entries) {
        if self.level == DiskSpace::Full {
            self.allowance_bytes = self.allowance_bytes.saturating_sub(entries.size_bytes());
        }
    }

    /// Returns whether the leader of `term` needs this member to store the entry at `index`.
    fn is_needed(&self, term: Term, index: LogIndex) -> bool {
        !self.is_spent && self.needed.0 == term && index <= self.needed.1
    }
}

impl CommonState {
    /// Returns whether this member's disk and state machine allow it to take over the leadership.
    pub(crate) fn is_able_to_lead(&self) -> bool {
        self.can_apply && !self.is_far_behind && self.space.level == DiskSpace::Enough
    }

    /// Handles the leader's question whether this member holds the entry at `asked` (rule 3). `commit` is the commit
    /// index in that message.
    pub(crate) fn on_probe(&mut self, asked: LogIndex, commit: LogIndex) {
        if self.space.level == DiskSpace::Full && commit < asked {
            self.space.needed = self.space.needed.max((self.term(), asked));
        }
    }

    /// Returns whether this member has no space for the entries of an AppendEntries, which it then has to ignore.
    pub(crate) fn lacks_space_for(&mut self, entries: &Entries) -> bool {
        if self.space.level != DiskSpace::Full {
            return false;
        }
        // If the entries are stored already, they need no space.
        let is_new = entries.last_position().is_some_and(|last| !self.log().contains(last));
        if !is_new || !entries.runs().any(|run| matches!(run, SameTermRun::Commands(..))) {
            return false;
        }
        if entries.first_index().is_some_and(|first| self.space.is_needed(self.term(), first)) {
            if entries.size_bytes() <= self.space.allowance_bytes {
                return false;
            }
            self.space.is_spent = true;
        }
        self.space.ignored_in = Some(self.term());
        true
    }

    /// Returns whether this member should not tell its leader that it lacks the entry at `index`: the leader would only
    /// send commands again that this member has no space for.
    pub(crate) fn lacks_space_for_more(&self, index: LogIndex) -> bool {
        let has_ignored = self.space.level == DiskSpace::Full && self.space.ignored_in == Some(self.term());
        has_ignored && !self.space.is_needed(self.term(), index)
    }
}
