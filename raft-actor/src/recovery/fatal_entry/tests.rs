//! The decision, for members of a cluster whose entry 10 of term 2 is fatal.

use raft_actor_core::{NodeId, Term};

use super::*;
use crate::state_machine::{ApplyRecord, ApplyStop};
use crate::transport::{ClusterIncarnationId, DirectoryId};

const TEN: LogIndex = LogIndex::new(10);

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

fn disks(nodes: impl IntoIterator<Item = u64>) -> BTreeSet<MemberDisk> {
    nodes.into_iter().map(|node| (node.into(), Some(DirectoryId(node * 11)))).collect()
}

fn member(node: u64, applied: u64, limit: LogPosition, stop: Option<u64>) -> Evidence {
    let stop = stop.map(|index| ApplyStop { index: LogIndex::new(index), reason: "no".to_owned() });
    Evidence {
        cluster: "demo".to_owned(),
        incarnation: ClusterIncarnationId(7),
        node: node.into(),
        entry: TEN,
        record: ApplyRecord { directory: DirectoryId(node * 11), applied: LogIndex::new(applied), limit, stop },
        later_members: Vec::new(),
        groups: Vec::new(),
    }
}

fn stopped(node: u64) -> Evidence {
    member(node, 9, at(2, 9), Some(10))
}

fn cut(own: &Evidence, others: &[Evidence]) -> Result<LogIndex, CutRefusal> {
    decide(own, (at(2, first_unapplied(own)?.get()), disks(1..=3)), others)
}

/// Returns the decision if the nodes 1 and 2 have stopped at the entry.
fn cut_with(third: Evidence) -> Result<LogIndex, CutRefusal> {
    cut(&stopped(1), &[stopped(2), third])
}

fn missing<const N: usize>(nodes: [u64; N]) -> Result<LogIndex, CutRefusal> {
    Err(CutRefusal::EvidenceMissing { index: TEN, nodes: nodes.map(NodeId::new).into() })
}

#[test]
fn log_is_cut_only_with_the_evidence_of_all_members() {
    assert_eq!(cut_with(stopped(3)), Ok(TEN));
    assert_eq!(cut(&stopped(1), &[]), missing([2, 3]));
    assert_eq!(cut_with(stopped(2)), missing([3]));
}

#[test]
fn member_that_never_got_as_far_need_not_have_failed() {
    let never_received = at(2, 4);
    let never_learned_of_commit = at(2, 9);
    let has_outdated_entries = at(1, 30);
    for limit in [never_received, never_learned_of_commit, has_outdated_entries] {
        assert_eq!(cut_with(member(3, 4, limit, None)), Ok(TEN));
    }
}

#[test]
fn recovered_member_must_have_failed() {
    let own = member(1, 9, at(2, 9), None);
    assert_eq!(cut(&own, &[stopped(2), stopped(3)]), Err(CutRefusal::NotStopped { node: 1.into() }));
}

#[test]
fn entry_that_a_member_has_applied_is_kept() {
    let applied = |node: u64| Err(CutRefusal::Applied { node: node.into(), index: TEN });
    assert_eq!(cut_with(member(3, 10, at(2, 10), None)), applied(3));
    assert_eq!(cut(&member(1, 12, at(2, 12), Some(10)), &[]), applied(1));
}

/// The member has failed at the entry, but only in a replay.
#[test]
fn entry_that_an_earlier_run_may_have_applied_is_kept() {
    let unsure = |node: u64| Err(CutRefusal::MayHaveApplied { node: node.into(), index: TEN });
    assert_eq!(cut_with(member(3, 9, at(2, 10), Some(10))), unsure(3));
    assert_eq!(cut(&member(1, 9, at(3, 15), Some(10)), &[]), unsure(1), "no evidence could help");
}

#[test]
fn of_two_stops_only_the_later_one_is_dropped() {
    let later = |node| Evidence { entry: LogIndex::new(15), ..member(node, 14, at(2, 14), Some(15)) };
    assert_eq!(cut_with(later(3)), Err(CutRefusal::Applied { node: 3.into(), index: TEN }));
    let earlier = |node| Evidence { entry: LogIndex::new(15), ..stopped(node) };
    assert_eq!(cut(&later(3), &[earlier(1), earlier(2)]), Ok(LogIndex::new(15)));
}

#[test]
fn failed_batch_is_cut_after_what_any_member_has_committed() {
    let others = [member(2, 11, at(2, 11), Some(12)), member(3, 7, at(2, 7), Some(20))];
    assert_eq!(cut(&member(1, 9, at(2, 9), Some(14)), &others), Ok(LogIndex::new(12)));
}

#[test]
fn members_of_later_configurations_give_evidence_too() {
    let knows = |index| Evidence { later_members: vec![(LogIndex::new(index), disks([1, 4]))], ..stopped(3) };
    assert_eq!(cut_with(knows(12)), missing([4]));
    assert_eq!(cut_with(knows(5)), Ok(TEN), "node 4 was removed before the entry");
    let added = Evidence { later_members: vec![(LogIndex::new(14), disks([4, 5]))], ..stopped(4) };
    assert_eq!(cut(&stopped(1), &[stopped(2), knows(12), added]), missing([5]));
}

#[test]
fn evidence_of_another_disk_cluster_or_time_is_refused() {
    let node = NodeId::new(3);
    let mut wiped = member(3, 0, LogPosition::ZERO, None);
    wiped.record.directory = DirectoryId(1);
    wiped.incarnation = ClusterIncarnationId(0);
    assert_eq!(cut_with(wiped), Err(CutRefusal::OtherDirectory { node }));
    let other_name = Evidence { cluster: "shop".to_owned(), ..stopped(3) };
    for other in [other_name, Evidence { incarnation: ClusterIncarnationId(8), ..stopped(3) }] {
        assert_eq!(cut_with(other), Err(CutRefusal::OtherCluster { node }));
    }
    let old = Evidence { entry: LogIndex::new(5), ..member(3, 4, at(2, 4), Some(5)) };
    assert_eq!(cut_with(old), Err(CutRefusal::Outdated { node, index: LogIndex::new(5) }));
}
