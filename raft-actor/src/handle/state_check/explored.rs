//! The rule that picks the surviving state, on small plain values for an exhaustive search.

use std::collections::BTreeMap;

use raft_actor_core::{Configuration, DirectoryId, LogIndex, NodeId};

use super::StateCheck;
use crate::envelope::MemberDigest;
use crate::state_machine::guard::Verdict;
pub use crate::state_machine::guard::{ExploredOrigin, ExploredReplay, ExploredStanding};

/// A member's answer in a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the variants are those of the production type")]
pub enum ExploredDigest {
    Pending,
    Missing,
    Ready { build: u8, hash: u8, standing: ExploredStanding },
}

/// A member's place in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ExploredPlace {
    /// It votes.
    Voter,
    /// It is a learner that has been a voter.
    FormerVoter,
    /// It has always been a learner.
    Learner,
}

/// What a check says of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are those of the production type")]
pub enum ExploredVerdict {
    Agreed(ExploredStanding),
    Unanimous,
    Outvoted,
    Refuted,
    Acknowledged,
    Disputed,
}

/// The result of a check.
#[derive(Debug, Clone)]
pub struct ExploredCheck {
    /// The verdict on each member, in the order of the digests.
    pub verdicts: Vec<Option<ExploredVerdict>>,
    /// The text for the operator. It numbers the members from 1.
    pub advice: Option<String>,
}

impl ExploredCheck {
    /// Judges the digests of a check that waits for no further answer. `places` has the same order.
    pub fn of(answers: &[ExploredDigest], places: &[ExploredPlace]) -> Self {
        let mut digests = BTreeMap::new();
        for (id, answer) in (1..).map(NodeId::new).zip(answers) {
            let digest = match *answer {
                ExploredDigest::Pending => MemberDigest::Pending,
                ExploredDigest::Missing => MemberDigest::Missing,
                ExploredDigest::Ready { build, hash, standing } => MemberDigest::Ready {
                    build: build.into(),
                    hash: hash.into(),
                    standing: standing.0,
                    any_order: None,
                },
            };
            digests.insert(id, digest);
        }
        let mut configuration = Configuration::default();
        for (&id, &place) in digests.keys().zip(places) {
            if place == ExploredPlace::Voter {
                configuration.voters.insert(id);
            } else {
                configuration.learners.insert(id);
            }
            if place != ExploredPlace::Learner {
                configuration.directories.insert(id, DirectoryId(1));
            }
        }
        let check = StateCheck::of(LogIndex::new(1), &digests, &configuration).explained(None, &digests);
        let verdict_on = |id: &NodeId| {
            Some(match check.clone().verdict_on(*id, &digests, &configuration, true)? {
                Verdict::Agreed(shared) => ExploredVerdict::Agreed(ExploredStanding(shared)),
                Verdict::Unanimous => ExploredVerdict::Unanimous,
                Verdict::Outvoted(_) => ExploredVerdict::Outvoted,
                Verdict::Refuted(_) => ExploredVerdict::Refuted,
                Verdict::Acknowledged => ExploredVerdict::Acknowledged,
                Verdict::Disputed => ExploredVerdict::Disputed,
            })
        };
        let verdicts = digests.keys().map(verdict_on).collect();
        Self { verdicts, advice: check.advice }
    }
}
