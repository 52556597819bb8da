//! Lets a layer on top of the groups tell the builds of its hosts apart. These types travel and are stored, so their names never change.

use std::cell::Cell;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use crate::builds::{BuildId, Release};

thread_local! {
    /// The executable of the leader that is checking commands on this thread.
    static CHECKING: Cell<Option<u64>> = const { Cell::new(None) };
}

/// The build that a host runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostBuild(pub(crate) BuildId);

impl HostBuild {
    /// Returns whether the two are one executable, or those of one release for two architectures.
    pub fn counts_as(&self, other: &Self) -> bool {
        Release::of(&self.0, [&other.0]).contains(other.0.executable)
    }

    /// Returns the mark for a command that only a leader with this executable may append.
    pub fn mark(&self) -> OnlyForBuild {
        OnlyForBuild(self.0.executable)
    }
}

/// A part of a command that rests on what one executable has said. While a build is in charge, a leader with another executable refuses
/// the command, like one that it cannot read. Any build reads the mark from the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct OnlyForBuild(u64);

impl<'de> Deserialize<'de> for OnlyForBuild {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::checked(u64::deserialize(deserializer)?).ok_or_else(|| Error::custom("it is meant for another build"))
    }
}

impl OnlyForBuild {
    fn checked(executable: u64) -> Option<Self> {
        CHECKING.get().is_none_or(|own| own == executable).then_some(Self(executable))
    }
}

/// Runs the check of a leader with this executable, if a build is in charge.
pub(crate) fn while_leader_checks<T>(executable: Option<u64>, check: impl FnOnce() -> T) -> T {
    /// A user's `Deserialize` may panic, and the thread may apply entries later.
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            CHECKING.set(None);
        }
    }
    let _reset = Reset;
    CHECKING.set(executable);
    check()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::{decode, encode_to_vec};

    fn build(executable: u64, architecture: &str, release: Option<&str>) -> HostBuild {
        let architecture = architecture.to_owned();
        HostBuild(BuildId { executable, architecture, release: release.map(str::to_owned), schema: 0 })
    }

    #[test]
    fn only_a_leader_with_another_executable_refuses_a_mark() {
        let marked = encode_to_vec(&build(7, "x86", None).mark()).unwrap();
        let is_taken = |leader| while_leader_checks(leader, || decode::<OnlyForBuild>(&marked).is_ok());
        assert_eq!([Some(7), Some(8), None].map(is_taken), [true, false, true]);
    }

    #[test]
    fn release_counts_as_one_build_only_across_architectures() {
        let own = build(1, "x86", Some("a"));
        let others = [own.clone(), build(2, "arm", Some("a")), build(2, "x86", Some("a")), build(2, "arm", None)];
        assert_eq!(others.map(|other| own.counts_as(&other)), [true, true, false, false]);
    }
}
