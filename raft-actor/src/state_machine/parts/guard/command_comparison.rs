//! Compares the states of the members in one process after each command. That needs no log entry and no message.
//!
//! The first member that applies a command leaves its digest here, and each later one compares its own with that. Only the first difference
//! of a group counts, because all later ones may follow from it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId};

/// Maximum number of digests that a group keeps for its slower members.
const DIGESTS_MAX: usize = 4096;

/// What the hosts of one cluster in one process share.
pub struct CommandComparison {
    time_max: Duration,
    groups: Mutex<BTreeMap<GroupId, Arc<ComparedCommands>>>,
}

/// The comparison of one group.
pub(crate) struct ComparedCommands {
    group: GroupId,
    /// How long the digests of one member may take between two state checks.
    pub(super) time_max: Duration,
    shared: Mutex<Compared>,
}

#[derive(Default)]
struct Compared {
    digests: BTreeMap<LogPosition, CommandDigest>,
    difference: Option<Difference>,
    /// Whether a member has left a command out, usually for lack of time.
    has_gap: bool,
}

/// The digest of a member's state after a command.
#[derive(Clone, Copy)]
pub(super) struct CommandDigest {
    pub(super) node: NodeId,
    pub(super) whole: u64,
    /// The hash in which the order of no list counts.
    pub(super) any_order: Option<u64>,
    /// Whether the member has compared the state before the command too, or has begun with the group's first state.
    pub(super) follows_compared: bool,
}

pub(super) struct Difference {
    pub(super) index: LogIndex,
    pub(super) nodes: [NodeId; 2],
    /// The command as JSON, which has the name of its handler.
    pub(super) command: String,
    /// Whether the two states were equal before the command.
    pub(super) is_cause: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No user code runs under these locks, so continue with a poisoned mutex.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CommandComparison {
    /// `time_max`: how long the digests of one member may take between two state checks.
    pub fn new(time_max: Duration) -> Arc<Self> {
        Arc::new(Self { time_max, groups: Mutex::default() })
    }

    /// Says where the states of a group have begun to differ, and what to do. `None` if no group has differed.
    pub fn difference(&self) -> Option<String> {
        lock(&self.groups).values().find_map(|group| group.describe_difference())
    }

    pub(crate) fn of_group(&self, group: GroupId) -> Arc<ComparedCommands> {
        let new = || Arc::new(ComparedCommands { group, time_max: self.time_max, shared: Mutex::default() });
        Arc::clone(lock(&self.groups).entry(group).or_insert_with(new))
    }

    /// Returns the last command of this group for which a member has left its digest, unless the group has differed.
    pub(crate) fn awaited_command(&self, group: GroupId) -> Option<LogIndex> {
        let compared = Arc::clone(lock(&self.groups).get(&group)?);
        let Compared { digests, difference: None, .. } = &*lock(&compared.shared) else { return None };
        digests.last_key_value().map(|(position, _)| position.index)
    }

    /// Returns whether a member of this group has left a command out.
    pub(crate) fn has_gap(&self, group: GroupId) -> bool {
        lock(&self.groups).get(&group).is_some_and(|group| lock(&group.shared).has_gap)
    }

    /// A member has lost its log. If all do, they found their groups again, and use the same positions for other commands.
    pub(crate) fn forget_digests(&self) {
        lock(&self.groups).values().for_each(|group| lock(&group.shared).digests.clear());
    }
}

impl fmt::Debug for CommandComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommandComparison").finish_non_exhaustive()
    }
}

impl ComparedCommands {
    pub(super) fn has_differed(&self) -> bool {
        lock(&self.shared).difference.is_some()
    }

    pub(super) fn note_gap(&self) {
        lock(&self.shared).has_gap = true;
    }

    /// Returns the digest that another member has taken after the command at this position. If there is none, keeps `own` for the others.
    pub(super) fn exchange(&self, position: LogPosition, own: CommandDigest) -> Option<CommandDigest> {
        let digests = &mut lock(&self.shared).digests;
        match digests.entry(position) {
            Entry::Occupied(first) => return Some(*first.get()),
            Entry::Vacant(place) => place.insert(own),
        };
        if digests.len() > DIGESTS_MAX {
            digests.pop_first();
        }
        None
    }

    /// Keeps the earliest difference. Returns whether this is the first one that was found.
    pub(super) fn report(&self, found: Difference) -> bool {
        let known = &mut lock(&self.shared).difference;
        let is_first = known.is_none();
        if known.as_ref().is_none_or(|known| found.index < known.index) {
            *known = Some(found);
        }
        is_first
    }

    /// Returns the first command that two members have applied differently, if that is known.
    pub(crate) fn cause(&self) -> Option<(LogIndex, String)> {
        let Some(Difference { index, command, is_cause: true, .. }) = &lock(&self.shared).difference else {
            return None;
        };
        Some((*index, command.clone()))
    }

    pub(super) fn describe_difference(&self) -> Option<String> {
        let shared = lock(&self.shared);
        let Difference { index, nodes: [one, other], command, is_cause } = shared.difference.as_ref()?;
        let cause = if *is_cause {
            "Their states were equal before, so this command has run a handler that is not deterministic"
        } else {
            "The command before it was not compared, so this command or an earlier one has run a handler that is not deterministic"
        };
        Some(format!(
            "the nodes {one} and {other} have different states after the command {command} (entry {index} of group {}). {cause}. It may read \
             a clock, a random number, a file or a setting, or depend on the order of a HashMap or a HashSet. Correct that, or leave \
             values that may differ out of a digest; see docs/guide/STATE_MACHINES.md#rules-of-apply",
            self.group
        ))
    }
}
