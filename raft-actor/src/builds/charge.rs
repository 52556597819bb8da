//! Which build may run the commands of a log. These types are stored, so their names never change.
//!
//! **Safety.** No command is run by two builds, and no build serves a state that lacks a command:
//!
//! - A member runs a command only if its executable is in charge at that entry. So all members that run it have one build.
//! - A member never skips an entry. If it may not [pass](Charge::may_pass) one, it continues only from a snapshot that covers it.
//! - So a standby reaches a switch only from a snapshot after which there is no command. That snapshot is the state at the switch.
//! - A member stops before a switch to another build. So no state passes a build that has not loaded it, and all members of the next
//!   build begin with what that build makes of one state.
//!
//! Nothing here depends on a message or on a clock. A leader that appends a switch at the wrong time only stops the group.

use raft_actor_core::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use crate::revision;

/// The program that a member runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BuildId {
    /// The hash of its executable.
    pub(crate) executable: u64,
    pub(crate) architecture: String,
    /// The name that it shares with the executables of the same source for other architectures.
    pub(crate) release: Option<String>,
    /// The [schema](crate::migrations) of its state. A leader with 0.1.5 leaves it out of a switch.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) schema: u32,
}

fn is_zero(schema: &u32) -> bool {
    *schema == 0
}

/// Returns the name by which operators know an executable.
pub(crate) fn name_of(executable: u64) -> String {
    format!("{:08x}", executable as u32)
}

/// Stands for the architecture of an executable that no other one may join.
const ALL_ARCHITECTURES: &str = "*";

/// The executables that count as one build. There is at most one for each architecture, so a name that a user has forgotten to change
/// does not make two releases one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Release(Vec<BuildId>);

impl Release {
    /// Returns the release of `first`, with those of the `others` that belong to it.
    pub(crate) fn of<'a>(first: &BuildId, others: impl IntoIterator<Item = &'a BuildId>) -> Self {
        Self(vec![first.clone()]).with(others)
    }

    /// Adds the executables of further architectures that have this release's name.
    pub(crate) fn with<'a>(mut self, others: impl IntoIterator<Item = &'a BuildId>) -> Self {
        for other in others {
            let complements = |known: &BuildId| {
                known.release == other.release
                    && ![&other.architecture, ALL_ARCHITECTURES].contains(&&*known.architecture)
            };
            if other.release.is_some() && self.0.iter().all(complements) {
                self.0.push(other.clone());
            }
        }
        self
    }

    /// Returns the release that a switch from this one to the executable `first` puts in charge.
    ///
    /// If the user has forgotten to change the name, nobody can tell which executables are of the old source. So `first` stays alone.
    pub(crate) fn successor<'a>(&self, first: &BuildId, others: impl IntoIterator<Item = &'a BuildId>) -> Self {
        let extended = self.clone().with([first]);
        if extended.contains(first.executable) {
            extended.with(others)
        } else if first.release.is_some() && self.0.iter().any(|known| known.release == first.release) {
            Self(vec![BuildId { architecture: ALL_ARCHITECTURES.to_owned(), ..first.clone() }])
        } else {
            Self::of(first, others)
        }
    }

    pub(crate) fn contains(&self, executable: u64) -> bool {
        self.0.iter().any(|build| build.executable == executable)
    }

    pub(crate) fn schema(&self) -> u32 {
        self.0.iter().map(|build| build.schema).max().unwrap_or(0)
    }

    /// Returns the name of its first executable.
    pub(crate) fn name(&self) -> String {
        match self.0.first() {
            Some(build) => name_of(build.executable),
            None => String::new(),
        }
    }
}

/// The build in charge. It is a part of the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Charge {
    /// `None` if any build may run the commands.
    pub(crate) release: Option<Release>,
    /// The index of the last switch.
    pub(crate) since: LogIndex,
}

/// The entry that puts a build in charge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Switch {
    pub(crate) to: Release,
    /// Whether any build may run the commands after this entry. Only members of `to` pass the entry itself.
    pub(crate) ends: bool,
    /// The member that runs the earlier commands once more, because the operator has accepted that. As in a repair, only its state passes.
    pub(crate) replayed_by: Option<NodeId>,
}

impl Switch {
    pub(crate) fn to(release: Release) -> Self {
        Self { to: release, ends: false, replayed_by: None }
    }

    /// Returns the charge after this switch, if it has this index.
    pub(crate) fn charge_at(&self, index: LogIndex) -> Charge {
        let release = if self.ends { None } else { Some(self.to.clone()) };
        Charge { release, since: index }
    }
}

/// What an entry means for the build that applies it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum EntryKind<'a> {
    /// It runs none of the user's code, and changes nothing that the user's code has stored.
    Neutral,
    Switch(&'a Switch),
    /// Any other entry.
    Command,
}

impl Charge {
    pub(crate) fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the name of the build in charge, or `none`.
    pub(crate) fn name(&self) -> String {
        match &self.release {
            Some(release) => release.name(),
            None => "none".to_owned(),
        }
    }

    /// Returns the revision that the group needs for a switch. Earlier builds would not keep the first one of a shard or a database.
    pub(crate) fn revision_of_next_switch(&self) -> u32 {
        if self.release.is_some() { revision::ONE_BUILD } else { revision::ONE_BUILD_BY_DEFAULT }
    }

    /// Returns whether another build is in charge.
    pub(crate) fn excludes(&self, executable: u64) -> bool {
        let Some(release) = &self.release else { return false };
        !release.contains(executable)
    }

    /// Returns whether a member with this executable may apply the next entry.
    pub(crate) fn may_pass(&self, executable: u64, entry: EntryKind<'_>) -> bool {
        match entry {
            EntryKind::Neutral => true,
            EntryKind::Switch(switch) => switch.replayed_by.is_none() && switch.to.contains(executable),
            EntryKind::Command => !self.excludes(executable),
        }
    }
}
