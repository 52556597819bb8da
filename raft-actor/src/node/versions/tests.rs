//! Tests which versions a leader proposes, given the answers of the other members.

use super::*;

const OWN: (NodeId, GroupId) = (NodeId::new(1), GroupId::new(1));
const MEMBERS: [u64; 2] = [2, 3];

fn version(commands: u32) -> Versions {
    Versions { commands, revision: 0 }
}

fn others() -> impl Iterator<Item = NodeId> {
    MEMBERS.into_iter().map(NodeId::new)
}

fn report_version(versions: &mut CommandVersions, member: u64, commands: u32, revision: u32) {
    let member = NodeId::new(member);
    let asked = PeerVersion::Asked { id: 7, at: Time::ZERO };
    versions.others.insert(member, asked);
    versions.on_answer(member, 8, commands, revision);
    assert_eq!(versions.others.get(&member), Some(&asked), "it answers another question");
    versions.on_answer(member, 7, commands, revision);
}

fn report_understood_version(versions: &mut CommandVersions, member: u64, version: u32) {
    report_version(versions, member, version, 0);
}

#[test]
fn group_uses_version_that_all_members_support() {
    let mut versions = CommandVersions::new(OWN, version(5), version(1));
    assert_eq!(versions.next(others()), None, "no member has answered");
    report_understood_version(&mut versions, 2, 4);
    assert_eq!(versions.next(others()), None, "one has not");
    report_understood_version(&mut versions, 3, 3);
    assert_eq!(versions.next(others()), Some(version(3)));
    assert_eq!(versions.next([NodeId::new(2)]), Some(version(4)), "the other one was removed");
    assert_eq!(versions.next([]), Some(version(5)), "this node is alone");
    versions.appended = version(3);
    assert_eq!(versions.next(others()), None, "it is in the log already");
    versions.leader_changed();
    versions.applied(version(3));
    report_understood_version(&mut versions, 2, 3);
    report_understood_version(&mut versions, 3, 3);
    assert_eq!(versions.next(others()), None, "it is in use");
}

#[test]
fn absent_or_returned_member_holds_version_back() {
    let mut versions = CommandVersions::new(OWN, version(2), version(1));
    report_understood_version(&mut versions, 2, 2);
    report_understood_version(&mut versions, 3, 2);
    versions.forget_peer(NodeId::new(3));
    assert_eq!(versions.next(others()), None);
    report_understood_version(&mut versions, 3, 1);
    assert_eq!(versions.next(others()), None, "it runs an older build now");
}

#[test]
fn build_without_versions_is_not_asked_again() {
    let mut versions = CommandVersions::new(OWN, version(1), version(0));
    report_understood_version(&mut versions, 2, 1);
    report_understood_version(&mut versions, 3, 0);
    assert_eq!(versions.next(others()), None);
    assert!(!versions.must_ask(NodeId::new(3), Time::from_millis(60_000)));
}

#[test]
fn revision_rises_only_if_needed_and_understood_by_all() {
    let newest = Versions { commands: 1, revision: 1 };
    let mut versions = CommandVersions::new(OWN, newest, version(1));
    MEMBERS.into_iter().for_each(|member| report_version(&mut versions, member, 1, 1));
    assert_eq!(versions.next(others()), None, "the state machine has neither timers nor outboxes");
    versions.needs = crate::state_machine::Needs::rules_of(1);
    assert_eq!(versions.next(others()), Some(newest));
    report_understood_version(&mut versions, 3, 1);
    assert_eq!(versions.next(others()), None, "version 0.1.1 gives only one answer");
}

fn founder() -> CommandVersions {
    let own = Versions { commands: 0, revision: revision::NEWEST };
    CommandVersions { founding: Founding::Possible, ..CommandVersions::new(OWN, own, version(0)) }
}

/// Lets a leader check the versions, and commit the entry that it proposes. Returns the revision afterwards.
fn decide(versions: &mut CommandVersions, has_commands: bool) -> u32 {
    for _ in 0..2 {
        versions.follow_founding(has_commands, &MEMBERS.map(NodeId::new));
        if let Some(next) = versions.next(others()) {
            versions.on_proposed(next, true);
            versions.applied(next);
        }
    }
    versions.in_use.revision
}

#[test]
fn new_group_gets_the_revision_that_its_founders_share_and_keeps_it() {
    for oldest in 0..=revision::NEWEST {
        let mut versions = founder();
        report_version(&mut versions, 2, 0, revision::NEWEST);
        report_version(&mut versions, 3, 0, oldest);
        assert_eq!(decide(&mut versions, false), oldest);
        report_version(&mut versions, 3, 0, revision::NEWEST);
        assert_eq!(decide(&mut versions, true), oldest, "the upgrade of that founder can be rolled back");
    }
}

#[test]
fn slow_founder_only_delays_the_newest_revision() {
    let mut versions = founder();
    report_version(&mut versions, 2, 0, revision::NEWEST);
    assert_eq!(decide(&mut versions, false), 0);
    assert_eq!(decide(&mut versions, true), 0);
    report_version(&mut versions, 3, 0, revision::NEWEST);
    assert_eq!(decide(&mut versions, true), revision::NEWEST);
}

#[test]
fn member_that_joins_a_group_founds_nothing() {
    for (has_commands, revision) in [(true, 0), (false, 1)] {
        let mut versions = founder();
        versions.applied(Versions { commands: 0, revision });
        MEMBERS.into_iter().for_each(|member| report_version(&mut versions, member, 0, revision::NEWEST));
        assert_eq!(decide(&mut versions, has_commands), revision);
    }
}

#[test]
fn version_request_is_repeated_after_a_second() {
    let mut versions = CommandVersions::new(OWN, version(1), version(0));
    let member = NodeId::new(2);
    assert!(versions.must_ask(member, Time::ZERO));
    versions.others.insert(member, PeerVersion::Asked { id: 7, at: Time::ZERO });
    assert!(!versions.must_ask(member, Time::from_millis(999)));
    assert!(versions.must_ask(member, Time::from_millis(1_000)));
}
