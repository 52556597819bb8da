//! Notices members with different executables whose digests keep differing. No check can say whether they have diverged.
//!
//! A rolling upgrade looks the same for a while. But it has only two builds, and each of its steps gives a member another one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use crate::envelope::MemberDigest;

/// How long the digests of two builds may differ while no member changes its build, and how long those of more builds may.
const PATIENCE_WITH_TWO: Duration = Duration::from_secs(15);
const PATIENCE_WITH_MORE: Duration = Duration::from_secs(1);
/// The members learn the result of a check at different times, and the next one has to be late enough for all of them.
const MARGIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct MixedBuilds {
    /// The build of each member in the last check, if its digests have differed between builds.
    builds: BTreeMap<NodeId, u64>,
    since: Time,
    has_warned: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Nothing,
    CheckAgainAt(Time),
    Warn,
}

impl MixedBuilds {
    /// A check has ended. `differs`: whether it has not compared a member, because those with other digests run another executable.
    pub(super) fn on_check(&mut self, now: Time, digests: &BTreeMap<NodeId, MemberDigest>, differs: bool) -> Step {
        if !differs {
            *self = Self::default();
            return Step::Nothing;
        }
        let builds = BTreeMap::from_iter(digests.iter().filter_map(|(id, digest)| Some((*id, digest.ready()?.build))));
        if builds != self.builds {
            *self = Self { builds, since: now, has_warned: false };
        }
        let has_two = BTreeSet::from_iter(self.builds.values()).len() <= 2;
        let due_at = self.since.after(if has_two { PATIENCE_WITH_TWO } else { PATIENCE_WITH_MORE });
        if now < due_at {
            Step::CheckAgainAt(due_at.after(MARGIN))
        } else if std::mem::replace(&mut self.has_warned, true) {
            Step::Nothing
        } else {
            Step::Warn
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::ReadyDigest;

    fn check(mixed: &mut MixedBuilds, second: u64, builds: [u64; 3], differs: bool) -> Step {
        let digests = builds.map(|build| MemberDigest::Ready(ReadyDigest::of(build, build)));
        mixed.on_check(Time::from_millis(1_000 * second), &(1..).map(NodeId::new).zip(digests).collect(), differs)
    }

    #[test]
    fn lasting_difference_causes_one_warning() {
        let mixed = &mut MixedBuilds::default();
        assert_eq!(check(mixed, 1, [1, 1, 2], true), Step::CheckAgainAt(Time::from_millis(17_000)));
        assert_eq!(check(mixed, 17, [1, 1, 2], true), Step::Warn);
        assert_eq!(check(mixed, 99, [1, 1, 2], true), Step::Nothing);
    }

    #[test]
    fn rolling_upgrade_causes_no_warning() {
        let mixed = &mut MixedBuilds::default();
        for (second, builds) in [(1, [2, 1, 1]), (12, [2, 1, 1]), (14, [2, 2, 1]), (25, [2, 2, 1])] {
            assert_ne!(check(mixed, second, builds, true), Step::Warn);
        }
        assert_eq!(check(mixed, 40, [2, 2, 2], false), Step::Nothing);
    }
}
