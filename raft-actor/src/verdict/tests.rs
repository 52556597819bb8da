//! Tables of checks. Node 1 leads.

use std::collections::BTreeMap;

use raft_actor_core::{Configuration, LogIndex, NodeId};

use super::Ruling::{Agrees, AllStop, LeaderOnly, LeaderOutvoted, Majority, Undecided};
use super::{Equality, Evidence, Outcome, Ruling, Stop, Verdict};
use crate::envelope::{MemberDigest, ReadyDigest, VerdictStatus};

const ABSENT: MemberDigest = MemberDigest::Pending;
const ANSWERED_AT: LogIndex = LogIndex::new(10);

fn with(status: VerdictStatus, hash: u64) -> MemberDigest {
    MemberDigest::Ready(ReadyDigest { status, lineage: 5, ..ReadyDigest::of(1, hash) })
}

fn serves(hash: u64) -> MemberDigest {
    with(VerdictStatus::Serves, hash)
}

fn stopped(hash: u64) -> MemberDigest {
    with(VerdictStatus::Stopped, hash)
}

fn undecided(hash: u64) -> MemberDigest {
    with(VerdictStatus::Undecided, hash)
}

/// Members beyond the `voters` are learners. `equality`: when node 2 last had the leader's state.
fn judge(
    voters: u64,
    digests: &[MemberDigest],
    answered_at: Option<LogIndex>,
    equality: Option<Equality>,
) -> Option<Ruling> {
    let digests = BTreeMap::from_iter((1..).map(NodeId::new).zip(digests.iter().copied()));
    let configuration = Configuration::of_voters((1..=voters).map(|id| (NodeId::new(id), "")));
    let equalities = BTreeMap::from_iter(equality.map(|equality| (NodeId::new(2), equality)));
    let evidence = Evidence { digests: &digests, configuration: &configuration, leader: NodeId::new(1) };
    evidence.ruling(answered_at, &equalities).map(|(ruling, _)| ruling)
}

fn ruling(digests: &[MemberDigest]) -> Option<Ruling> {
    judge(digests.len() as u64, digests, Some(ANSWERED_AT), None)
}

#[test]
fn each_finding_has_its_ruling() {
    assert_eq!(ruling(&[serves(7), serves(7), ABSENT]), None);
    assert_eq!(ruling(&[serves(7), serves(7), serves(8)]), Some(Majority));
    assert_eq!(ruling(&[serves(7), serves(8), serves(9)]), Some(LeaderOnly));
    assert_eq!(ruling(&[serves(7), serves(7), serves(8), serves(8)]), Some(LeaderOnly));
    assert_eq!(ruling(&[serves(7), serves(8), ABSENT]), Some(Undecided));
    assert_eq!(ruling(&[serves(7), serves(8), MemberDigest::Missing]), Some(Undecided));
    assert_eq!(ruling(&[serves(7), serves(8), serves(8)]), Some(AllStop));
}

#[test]
fn learners_outvote_no_leader() {
    assert_eq!(judge(1, &[serves(7), serves(8), serves(8)], None, None), Some(Majority));
}

#[test]
fn majority_takes_over_only_with_all_results_of_the_leader() {
    let against = [serves(7), serves(8), serves(8)];
    let equal = |check, lineage| Some(Equality { check: LogIndex::new(check), lineage });
    assert_eq!(judge(3, &against, None, None), Some(LeaderOutvoted));
    assert_eq!(judge(3, &against, Some(ANSWERED_AT), equal(11, 5)), Some(LeaderOutvoted));
    assert_eq!(judge(3, &against, Some(ANSWERED_AT), equal(9, 5)), Some(AllStop), "the answer came later");
    assert_eq!(judge(3, &against, Some(ANSWERED_AT), equal(11, 4)), Some(AllStop), "node 2 has restarted");
}

#[test]
fn later_check_revises_only_an_undecided_verdict() {
    assert_eq!(ruling(&[serves(7), undecided(8), ABSENT]), None);
    assert_eq!(ruling(&[serves(7), undecided(8), serves(7)]), Some(Majority));
    assert_eq!(ruling(&[serves(7), undecided(8), undecided(9)]), Some(LeaderOnly));
    assert_eq!(ruling(&[serves(7), undecided(8), undecided(8)]), Some(AllStop));
    assert_eq!(ruling(&[serves(7), stopped(8), stopped(8)]), None);
    assert_eq!(ruling(&[serves(7), stopped(8), serves(8)]), Some(LeaderOnly));
    assert_eq!(ruling(&[serves(7), stopped(8), stopped(7)]), Some(Agrees));
}

#[test]
fn check_only_pages_without_a_proof() {
    let other_build = |hash| MemberDigest::Ready(ReadyDigest::of(2, hash));
    assert_eq!(ruling(&[MemberDigest::Missing, serves(7), serves(8)]), None);
    assert_eq!(ruling(&[stopped(7), serves(7), serves(8)]), None);
    assert_eq!(ruling(&[serves(7), other_build(7), serves(8)]), None);
    assert_eq!(ruling(&[serves(7), with(VerdictStatus::Exempt, 7), serves(8)]), None);
    assert_eq!(ruling(&[serves(7), other_build(8), stopped(7)]), Some(Agrees));
}

#[test]
fn member_serves_only_with_the_named_hash() {
    let outcome = |ruling, own, earlier| {
        let index = LogIndex::new(9);
        let node = NodeId::new(1);
        let verdict = Verdict {
            check: index,
            ruling,
            hash: 7,
            ignores_order: false,
            source: node,
            leader: node,
            equal_at: index,
        };
        verdict.outcome(own, earlier)
    };
    assert_eq!(outcome(Majority, Some(7), Some(Stop::Outvoted)), Outcome::Serves);
    assert_eq!(outcome(Majority, None, None), Outcome::Stops(Stop::Outvoted));
    assert_eq!(outcome(LeaderOnly, Some(8), None), Outcome::Stops(Stop::PassesOn));
    assert_eq!(outcome(Undecided, Some(8), None), Outcome::Stops(Stop::Undecided));
    assert_eq!(outcome(Undecided, Some(8), Some(Stop::PassesOn)), Outcome::Stops(Stop::PassesOn));
    assert_eq!(outcome(AllStop, Some(7), None), Outcome::Stops(Stop::Outvoted));
    assert_eq!(outcome(Agrees, None, None), Outcome::Unchanged);
}
