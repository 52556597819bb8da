//! The options for the [date and the random numbers](crate::date_and_random) of handlers.

use std::time::SystemTime;

use raft_actor_core::LogIndex;

use super::any_machine::MachineTraits;
use super::member_options::MemberConfig;
use super::{HostBuilder, StartError};

impl HostBuilder {
    /// Lets a leader on this host set the [date of the handlers](crate::date_and_random::DateAndRandom::now) back to its own clock, if
    /// that date is more than 5 s ahead and a majority's clocks agree with its own. That is the way out after a
    /// [wrong clock](crate::manual::operate::recovery#a-wrong-date).
    ///
    /// `present` is the date at which you have decided this. The option counts only while the host's clock shows that date, or at most a day
    /// more. So pass a fixed value: with `SystemTime::now()`, each clock that is behind would set the date back.
    pub fn set_date_back(mut self, present: SystemTime) -> Self {
        self.member.dates.set_back_at = Some(present);
        self
    }
}

/// Refuses a member that needs dates and could never get them. `last`: the end of its log.
pub(super) fn check_dates(config: &MemberConfig, traits: &MachineTraits, last: LogIndex) -> Result<(), StartError> {
    // A founder writes the first entry itself, and the first leader the second.
    let is_founder = last == LogIndex::new(1) || (last == LogIndex::ZERO && config.founds.is_some());
    let what = if traits.needs_dates && traits.forgets_records {
        "this state machine needs the date and random numbers, but would forget them at each start, because it has durable_through \
         without on_disk. Implement OnDisk"
    } else if config.dates.are_needed && is_founder && config.commands_version_max != u32::MAX {
        "this program needs the date and random numbers, which a new group cannot have with a limit on the version of commands. \
         Remove the limit"
    } else {
        return Ok(());
    };
    Err(StartError::Settings { what: what.to_owned() })
}
