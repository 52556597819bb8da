//! What a leader tells a database beside its commands: the date, a random seed, and the leader's note.

use std::time::Duration;

use raft_actor_core::LogIndex;

/// What a leader tells a state machine [on disk](crate::OnDisk::apply_preamble) before its commands.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Preamble<'a> {
    /// The index of the entry.
    pub index: LogIndex,
    /// The [log time](crate::ApplyContext::time) of the entry.
    pub time: Duration,
    /// The leader's time since 1970 at that log time. Add the log time that has passed since, to get the date of a command. While no
    /// majority's clocks agree with the leader's, it is the [last date](crate::OnDisk::date_at) instead.
    pub unix_time: Duration,
    /// Random bytes from the leader's operating system.
    pub seed: [u8; 32],
    /// The [version](crate::StateMachine::version) that the group begins to use, or 0 if the version stays.
    pub version: u32,
    /// The [revision](crate::revision) that the group uses from this entry on.
    pub revision: u32,
    /// The leader's free space, rounded down to a power of two, if its disk is so low that a deletion might fill it. Only a machine that
    /// [plans its space](crate::state_machine::MachineStart::plan_space) gets this.
    pub scarce_bytes: Option<u64>,
    /// Whether no command and no log time has come before.
    pub is_first: bool,
    /// The leader's [note](crate::OnDisk::preamble_note). It is empty if the entry only renews the date and the seed.
    pub note: &'a [u8],
}

/// What a state machine has made of a [`Preamble`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PreambleOutcome {
    /// The version that the state has reached: that of the preamble, or a lower one if a migration was refused. The next leader then
    /// tries again.
    pub version: u32,
    /// Whether later builds may be unable to apply the entries before this one. The member then replaces them by a snapshot.
    pub ends_replay: bool,
}

impl<'a> Preamble<'a> {
    /// Creates the preamble at this index and at log time zero, for a unit test. It is the first one if the index is 1.
    pub fn for_test(index: u64, unix_time: Duration, version: u32, note: &'a [u8]) -> Self {
        let seed = std::array::from_fn(|at| index.to_le_bytes()[at % 8]);
        Self {
            index: LogIndex::new(index),
            time: Duration::ZERO,
            unix_time,
            seed,
            version,
            revision: crate::revision::NEWEST,
            scarce_bytes: None,
            is_first: index == 1,
            note,
        }
    }
}
