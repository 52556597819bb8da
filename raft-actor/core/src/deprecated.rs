//! Former names of public items, so that programs written against earlier releases still compile.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{
    Autopilot, AutopilotRules, ClockReading, CommandPacker, Configuration, DesiredMembership, DiskSpace, EntryPacker,
    Log, LogClock, LogPosition, MembershipChangeState, MovedServer, NodeId, Raft, SeededRng, Settings,
    TargetMembership, Time, WaitingServer,
};

// Enums are re-exported, because a type alias would break `use Room::*`.
#[doc(hidden)]
pub use crate::AbsenceReason as Absence;
#[doc(hidden)]
pub use crate::DiskSpace as Room;
#[doc(hidden)]
pub use crate::IgnoreReason as Ignored;
#[doc(hidden)]
pub use crate::LeaseReadsChange as LeaseChange;
#[doc(hidden)]
pub use crate::LogSnapshotRelation as LogAtStart;
#[doc(hidden)]
pub use crate::MembershipChangeState as ChangeState;
#[doc(hidden)]
pub use crate::SameTermRun as Run;

// Not marked as deprecated, because the compatibility tests of released versions use this name.
#[doc(hidden)]
pub use crate::DesiredMembership as Membership;

#[doc(hidden)]
#[deprecated = "use `SeededRng`"]
pub type Dice = SeededRng;
#[doc(hidden)]
#[deprecated = "use `Autopilot`"]
pub type Upkeep = Autopilot;
#[doc(hidden)]
#[deprecated = "use `AutopilotRules`"]
pub type UpkeepRules = AutopilotRules;
#[doc(hidden)]
#[deprecated = "use `TargetMembership`"]
pub type Wish = TargetMembership;
#[doc(hidden)]
#[deprecated = "use `LeaseReadSettings`"]
pub type LeaseReads = crate::LeaseReadSettings;
#[doc(hidden)]
#[deprecated = "use `StartState`"]
pub type Start = crate::StartState;
#[doc(hidden)]
#[deprecated = "use `LostEntriesReport`"]
pub type Loss = crate::LostEntriesReport;
#[doc(hidden)]
#[deprecated = "use `QuorumShortfall`"]
pub type Shortfall = crate::QuorumShortfall;
#[doc(hidden)]
#[deprecated = "use `PresenceFindings`"]
pub type Presence = crate::PresenceFindings;
#[doc(hidden)]
#[deprecated = "use `SendEntriesOrder`"]
pub type ReplicationOrder = crate::SendEntriesOrder;
#[doc(hidden)]
#[deprecated = "use `SendSnapshotOrder`"]
pub type SnapshotOrder = crate::SendSnapshotOrder;

#[doc(hidden)]
#[rustfmt::skip]
impl Raft {
    #[deprecated = "use `transfer_target`"]
    pub fn hands_over_to(&self) -> Option<NodeId> { self.transfer_target() }
    #[deprecated = "use `membership_change_state`"]
    pub fn change_state(&self, first: LogPosition, wanted: &DesiredMembership) -> MembershipChangeState {
        self.membership_change_state(first, wanted)
    }
    #[deprecated = "use `is_quiescent`"]
    pub fn rests(&self) -> bool { self.is_quiescent() }
    #[deprecated = "use `is_being_removed`"]
    pub fn is_on_its_way_out(&self) -> bool { self.is_being_removed() }
    #[deprecated = "use `disk_space`"]
    pub fn room(&self) -> DiskSpace { self.disk_space() }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Settings {
    #[deprecated = "use `quiesce_after`"]
    pub fn rest_after(&self) -> Option<Duration> { self.quiesce_after() }
    #[deprecated = "use `quiescence_max`"]
    pub fn rest_max(&self) -> Duration { self.quiescence_max() }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Autopilot {
    #[deprecated = "use `record_moved_server`"]
    pub fn moved(&mut self, server: MovedServer) { self.record_moved_server(server) }
    #[deprecated = "use `next_deadline`"]
    pub fn next_look(&self, raft: &Raft) -> Time { self.next_deadline(raft) }
    #[deprecated = "use `poll`"]
    pub fn look(&mut self, raft: &Raft, waiting: &[WaitingServer], now: Time) -> Option<DesiredMembership> {
        self.poll(raft, waiting, now)
    }
}

#[doc(hidden)]
#[rustfmt::skip]
impl CommandPacker {
    #[deprecated = "use `with_capacity`"]
    pub fn with_room(commands: usize, bytes: usize) -> Self { Self::with_capacity(commands, bytes) }
}

#[doc(hidden)]
#[rustfmt::skip]
impl EntryPacker {
    #[deprecated = "use `with_capacity`"]
    pub fn with_room(commands: usize, bytes: usize) -> Self { Self::with_capacity(commands, bytes) }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Log {
    #[deprecated = "use `push_metadata`"]
    pub fn push_shape(&mut self, position: LogPosition, size_bytes: u32, configuration: Option<&Configuration>) {
        self.push_metadata(position, size_bytes, configuration);
    }
}

#[doc(hidden)]
#[rustfmt::skip]
impl Configuration {
    #[deprecated = "use `members_except_future_voters`"]
    pub fn placed_members(&self) -> BTreeSet<NodeId> { self.members_except_future_voters() }
}

#[doc(hidden)]
#[rustfmt::skip]
impl LogClock {
    #[deprecated = "use `adopt_reading`"]
    pub fn told(&mut self, reading: ClockReading, now: Time) { self.adopt_reading(reading, now) }
}
