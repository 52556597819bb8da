//! Keeps the commands that an earlier build has applied to a state on disk from being applied again.
//!
//! A database keeps its results, so it has no replay that could be checked. Therefore the first start of another build replaces the log
//! by a snapshot, and a database that was emptied before that halts at the first such command.

use raft_actor_core::LogIndex;

use super::development::warn_of_emptied_database;
use super::record::{Record, Refill};
use super::start_decision::DatabaseStart;
use crate::callers::{Fault, FaultCause};
use crate::remedy::Remedy;

/// The commands that this build must not apply to a database that was emptied.
pub(super) struct ForeignCommands {
    /// The last entry that an earlier build may have applied to that database. `None` once the database has reached it.
    through: Option<LogIndex>,
}

impl ForeignCommands {
    pub(super) fn new(start: DatabaseStart) -> Self {
        match start {
            DatabaseStart::Unguarded | DatabaseStart::TakeOver => Self { through: None },
            DatabaseStart::TakeOverAfterEdit => {
                warn_of_emptied_database();
                Self { through: None }
            }
            DatabaseStart::AwaitSnapshot { through } => Self { through: Some(through) },
        }
    }

    /// The database has reached this entry without applying a command of an earlier build.
    pub(super) fn on_reached(&mut self, index: LogIndex) -> Refill {
        let Some(through) = self.through else { return Refill::NotNeeded };
        if index < through {
            return Refill::Pending;
        }
        self.through = None;
        Refill::Completed
    }

    /// Returns false if an earlier build has applied the command at this index to the database that was emptied.
    pub(super) fn admit(&mut self, record: &mut Record, index: LogIndex) -> bool {
        match self.on_reached(index.prev()) {
            Refill::NotNeeded => true,
            Refill::Pending => false,
            Refill::Completed => {
                record.on_database_refilled(index.prev());
                true
            }
        }
    }
}

/// Tells the operator why the member halts at the foreign command at this index.
pub(super) fn refuse_foreign_command(record: &Record, index: LogIndex, names_to_accept: &str) -> Fault {
    let earlier = if record.follows_other_build() {
        "Start the earlier build, which builds the database again; once that is ready, start this one"
    } else {
        "Put the database back"
    };
    let reason = format!(
        "the database was emptied, and another build has applied the commands from entry {index} on, so this node serves nothing. If \
         another member serves, wait: this node continues from its snapshot. Otherwise: {earlier}. To apply the commands by the rules \
         of this build instead, set the option accept_replay to {names_to_accept}; see docs/operate/RECOVERY.md#a-replay-that-differs"
    );
    let entry = Fault::new(FaultCause::ReplayDiffers, index, reason);
    Fault { remedy: Some(Remedy::AcceptReplay), ..entry }
}
