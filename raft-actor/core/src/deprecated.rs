//! Former names of public items, so that programs written against earlier releases still compile.

use std::time::Duration;

use crate::{
    Autopilot, AutopilotRules, DiskSpace, Membership, Raft, SeededRng, Settings, TargetMembership, Time, WaitingServer,
};

// The former name. A type alias would break `use Room::*`.
#[doc(hidden)]
pub use crate::DiskSpace as Room;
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
#[rustfmt::skip]
impl Raft {
    #[deprecated = "use `is_quiescent`"]
    pub fn rests(&self) -> bool { self.is_quiescent() }
    #[deprecated = "use `is_being_removed`"]
    pub fn is_on_its_way_out(&self) -> bool { self.is_being_removed() }
    #[deprecated = "use `disk_space`"]
    pub fn room(&self) -> DiskSpace { self.disk_space() }
    #[deprecated = "use `set_disk_space`"]
    pub fn set_room(&mut self, room: DiskSpace) { self.set_disk_space(room) }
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
    #[deprecated = "use `next_deadline`"]
    pub fn next_look(&self, raft: &Raft) -> Time { self.next_deadline(raft) }
    #[deprecated = "use `poll`"]
    pub fn look(&mut self, raft: &Raft, waiting: &[WaitingServer], now: Time) -> Option<Membership> {
        self.poll(raft, waiting, now)
    }
}
