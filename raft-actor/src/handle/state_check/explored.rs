//! The rule that picks the surviving state, on small plain values for an exhaustive search. All members are voters.

use std::collections::BTreeMap;

use raft_actor_core::{Configuration, LogIndex, NodeId};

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
    /// Judges the digests of a check that waits for no further answer.
    pub fn of(answers: &[ExploredDigest]) -> Self {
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
        let configuration = Configuration::of_voters(digests.keys().map(|id| (*id, "")));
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
