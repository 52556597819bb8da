//! The rules of a verdict, on small plain values for an exhaustive search. Members are numbered from 0, and all are voters.

use std::collections::BTreeMap;

use raft_actor_core::{Configuration, LogIndex, NodeId};

use super::{Equality, Evidence, Outcome, Ruling, Stop, Verdict};
use crate::envelope::{MemberDigest, ReadyDigest, VerdictStatus};

/// How a verdict has stopped a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExploredStop(Stop);

/// A member's digest in a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExploredDigest {
    /// The hash of its state.
    pub hash: u8,
    /// Its stop at the entry of the check.
    pub stop: Option<ExploredStop>,
    /// Changes when it restarts, or loads the state of another member.
    pub lineage: u8,
}

/// The entry that a leader appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExploredVerdict(Verdict);

fn node(member: usize) -> NodeId {
    NodeId::new(member as u64 + 1)
}

impl ExploredVerdict {
    /// Judges the check at this entry. `equalities`: for each member, the last check at which it had the leader's state, and its lineage.
    pub fn judge(
        check: u8,
        leader: usize,
        answers: &[Option<ExploredDigest>],
        answered_at: Option<u8>,
        equalities: &[Option<(u8, u8)>],
    ) -> Option<Self> {
        let index = |entry: u8| LogIndex::new(entry.into());
        let digest = |answer: &Option<ExploredDigest>| {
            let Some(ExploredDigest { hash, stop, lineage }) = *answer else { return MemberDigest::Pending };
            let status = stop.map_or(VerdictStatus::Serves, |stop| stop.0.status());
            MemberDigest::Ready(ReadyDigest { status, lineage: lineage.into(), ..ReadyDigest::of(1, hash.into()) })
        };
        let digests = BTreeMap::from_iter((0..).map(node).zip(answers.iter().map(digest)));
        let equality = |(member, equal): (usize, &Option<(u8, u8)>)| {
            equal.map(|(check, lineage)| (node(member), Equality { check: index(check), lineage: lineage.into() }))
        };
        let equalities = equalities.iter().enumerate().filter_map(equality).collect();
        let configuration = Configuration::of_voters(digests.keys().map(|member| (*member, "")));
        let evidence = Evidence { digests: &digests, configuration: &configuration, leader: node(leader) };
        let (ruling, source) = evidence.ruling(answered_at.map(index), &equalities)?;
        Some(Self(Verdict {
            check: index(check),
            ruling,
            hash: evidence.digest_of(source)?.hash,
            ignores_order: false,
            source,
            leader: evidence.leader,
            equal_at: LogIndex::ZERO,
        }))
    }

    /// Applies the verdict to a member with this hash at the check. Returns whether it names that member's state.
    pub fn apply(self, own: Option<u8>, stop: &mut Option<ExploredStop>) -> bool {
        let outcome = self.0.outcome(own.map(u64::from), stop.map(|stop| stop.0));
        match outcome {
            Outcome::Serves => *stop = None,
            Outcome::Stops(new) => *stop = Some(ExploredStop(new)),
            Outcome::Unchanged => {}
        }
        outcome == Outcome::Serves
    }

    /// Returns the hash of the named state, or `None` if all members stop.
    pub fn named(self) -> Option<u64> {
        (self.0.ruling != Ruling::AllStop).then_some(self.0.hash)
    }

    /// Returns the name of the ruling, as the log stores it.
    pub fn ruling(self) -> &'static str {
        match self.0.ruling {
            Ruling::Agrees => "Agrees",
            Ruling::Majority => "Majority",
            Ruling::LeaderOnly => "LeaderOnly",
            Ruling::Undecided => "Undecided",
            Ruling::LeaderOutvoted => "LeaderOutvoted",
            Ruling::AllStop => "AllStop",
        }
    }
}
