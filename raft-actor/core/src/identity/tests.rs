use super::*;
use crate::testing::{configuration, id};

/// Returns what member 1 knows after it has met these nodes with these disks.
fn having_met(met: &[(u64, u64)]) -> Identities {
    let mut identities = Identities::new(id(1), Some(DirectoryId(11)));
    met.iter().for_each(|(n, disk)| assert!(!identities.meet(id(*n), DirectoryId(*disk))));
    identities
}

#[test]
fn met_disk_neither_counts_nor_is_recorded() {
    let mut identities = having_met(&[(2, 22)]);
    let mut first = configuration([1, 2]);
    identities.use_introductions(IntroductionRules::default());
    assert_eq!(identities.check_disk(id(2), &first), Err(SenderObjection::NeedsIntroduction));
    assert!(identities.record(&mut first), "the vote stays with the founder, so no change has to wait");
    assert_eq!(first.directories, [(id(1), DirectoryId(11))].into());
}

#[test]
fn without_introductions_met_disks_are_recorded() {
    let mut recorded = configuration([1, 2, 3]);
    assert_eq!(having_met(&[(2, 22)]).check_disk(id(2), &recorded), Ok(()));
    assert!(!having_met(&[(2, 22), (9, 99)]).record(&mut recorded), "server 3 was not met");
    assert_eq!(recorded.directories, [(id(1), DirectoryId(11)), (id(2), DirectoryId(22))].into());
    assert!(having_met(&[(2, 23), (3, 33)]).record(&mut recorded));
    assert_eq!(recorded.directories[&id(2)], DirectoryId(22), "a record is never replaced");
    assert_eq!(having_met(&[(2, 23)]).check_disk(id(2), &recorded), Err(SenderObjection::OtherDisk));
}

#[test]
fn founder_is_recorded_with_its_bound_disk() {
    let mut identities = having_met(&[(2, 23)]);
    let mut first = configuration([1, 2]);
    identities.bind(id(2), DirectoryId(22));
    assert_eq!(identities.check_disk(id(2), &first), Err(SenderObjection::OtherDisk));
    identities.record(&mut first);
    assert_eq!(first.directories[&id(2)], DirectoryId(22));
    assert!(identities.meet(id(2), DirectoryId(22)));
    assert_eq!(identities.check_disk(id(2), &first), Ok(()));
}

#[test]
fn learner_is_promoted_with_disk_that_caught_up() {
    let identities = having_met(&[(2, 23)]);
    let directories = [(id(2), DirectoryId(22))].into();
    let demoted = Configuration { learners: [id(2)].into(), directories, ..configuration([1]) };
    assert_eq!(identities.check_disk(id(2), &demoted), Ok(()));
    let voters_outgoing = demoted.voters;
    let directories = demoted.directories;
    let mut joint = Configuration { voters_outgoing, directories, ..configuration([1, 2]) };
    assert!(identities.record(&mut joint));
    assert_eq!(joint.directories[&id(2)], DirectoryId(23));
}

#[test]
fn joined_disk_never_votes_as_founder() {
    let mut identities = having_met(&[(2, 22)]);
    let mut first = configuration([1, 2]);
    assert!(!identities.lacks_own_vote(&first), "it has founded the group");
    identities.has_joined = true;
    assert!(identities.lacks_own_vote(&first));
    assert!(!identities.lacks_own_vote(&configuration([2])), "it was removed");
    first.directories.insert(id(1), DirectoryId(11));
    assert!(!identities.lacks_own_vote(&first), "it was added again");
}

/// Returns whether member 1 with the log `ours` follows member 2, whose disk is 22, with the log `theirs`.
fn follows(ours: &Configuration, theirs: &Configuration) -> Result<(), SenderObjection> {
    let term = Term::new(2);
    let log = |configuration: &Configuration| {
        Log::new(crate::LogPosition::new(term, crate::LogIndex::new(9)), configuration.clone())
    };
    let mut follower = having_met(&[(2, 22)]);
    let mut leader = Identities::new(id(2), Some(DirectoryId(22)));
    follower.use_introductions(IntroductionRules::default());
    leader.use_introductions(IntroductionRules::default());
    leader.meet(id(1), DirectoryId(11));
    leader.follow_log(&log(theirs), None);
    follower.keep_introduction(id(2), Box::new(leader.introduction(id(1), &log(theirs), term, true, true)));
    follower.follow_log(&log(ours), None);
    assert!(follower.check_founding(id(2), Some(term.next())).is_err(), "an introduction holds for one term");
    follower.check_founding(id(2), Some(term))
}

fn named(name: &[u64]) -> Configuration {
    let mut configuration = configuration([1, 2]);
    configuration.name_founding(name.iter().copied().map(DirectoryId));
    configuration
}

#[test]
fn foundings_are_equal_if_their_names_share_an_id() {
    assert_eq!(follows(&named(&[5, 6]), &named(&[6, 7])), Ok(()));
    assert_eq!(follows(&named(&[5, 6]), &named(&[7, 8])), Err(SenderObjection::OtherFounding));
}

#[test]
fn group_of_an_earlier_build_differs_from_a_later_founding() {
    assert_eq!(follows(&named(&[]), &named(&[])), Ok(()));
    assert_eq!(follows(&named(&[]), &named(&[22])), Err(SenderObjection::OtherFounding));
    assert_eq!(follows(&named(&[11]), &named(&[])), Err(SenderObjection::OtherFounding));
}

#[test]
fn recorded_voter_is_followed_after_an_earlier_build_has_dropped_the_name() {
    let mut ours = named(&[5]);
    ours.directories.insert(id(2), DirectoryId(22));
    assert_eq!(follows(&ours, &named(&[])), Ok(()));
}

/// Member 2 has destroyed the group, and a leftover of an earlier build has reached its next member first.
#[test]
fn recorded_disk_that_has_rejoined_an_unnamed_group_is_foreign() {
    let mut members = [member_with(1, 11, 2, with_disk_of_member_2()), member_with(2, 22, 2, named(&[]))];
    members[0].0.meet(id(2), DirectoryId(22));
    members[1].0.meet(id(1), DirectoryId(11));
    members[1].0.has_joined = true;
    for _ in 0..2 {
        let [(sender, sender_log), (receiver, log)] = &mut members;
        receiver.keep_introduction(
            sender.id,
            Box::new(sender.introduction(receiver.id, sender_log, Term::new(2), true, true)),
        );
        receiver.follow_log(log, None);
        assert_eq!(receiver.check_founding(sender.id, None), Err(SenderObjection::OtherFounding));
        members.reverse();
    }
}

#[test]
fn name_is_restored_with_a_note_that_some_logs_lack_it() {
    let position = |index| crate::LogPosition::new(Term::new(2), crate::LogIndex::new(index));
    let mut log = Log::new(position(9), named(&[5]));
    let mut leader = Identities::new(id(2), Some(DirectoryId(22)));
    let dropped = crate::Entry { position: position(10), payload: crate::Payload::Configuration(Box::new(named(&[]))) };
    log.append(&crate::Entries::from_iter([dropped]));
    leader.use_introductions(IntroductionRules::default());
    leader.follow_log(&log, None);
    let restored = leader.with_missing_records(log.configuration()).expect("it lacks the name");
    assert_eq!(follows(&named(&[]), &restored), Ok(()));
    assert_eq!(follows(&named(&[6]), &restored), Err(SenderObjection::OtherFounding));
}

/// Returns what a member knows whose log ends with this configuration, at the index that equals its term.
fn member_with(node: u64, disk: u64, last: u64, configuration: Configuration) -> (Identities, Log) {
    let mut log = Log::new(crate::LogPosition::ZERO, Configuration::default());
    for at in 1..=last {
        let position = crate::LogPosition::new(Term::new(at), crate::LogIndex::new(at));
        log.push(&crate::Entry { position, payload: crate::Payload::Configuration(Box::new(configuration.clone())) });
    }
    let mut identities = Identities::new(id(node), Some(DirectoryId(disk)));
    identities.use_introductions(IntroductionRules::default());
    identities.follow_log(&log, None);
    (identities, log)
}

fn with_disk_of_member_2() -> Configuration {
    let mut configuration = named(&[5]);
    configuration.directories.insert(id(2), DirectoryId(22));
    configuration
}

#[test]
fn vote_counts_only_for_the_disk_that_has_got_it() {
    let term = Term::new(3);
    let (mut voter, _) = member_with(2, 22, 2, with_disk_of_member_2());
    voter.meet(id(1), DirectoryId(12));
    voter.note_vote(term, id(1));
    let vote = Message::RequestVoteReply(crate::RequestVoteReply { term, granted: true });
    for (disk, verdict) in [(11, Err(SenderObjection::NeedsIntroduction)), (12, Ok(()))] {
        let (mut candidate, log) = member_with(1, disk, 2, with_disk_of_member_2());
        candidate.meet(id(2), DirectoryId(22));
        candidate.keep_introduction(id(2), Box::new(voter.introduction(id(1), &log, term, true, false)));
        candidate.follow_log(&log, None);
        assert_eq!(candidate.judge(id(2), &vote, &log), verdict);
    }
}

#[test]
fn waiting_founder_takes_no_term_from_an_unknown_founding() {
    let (mut founder, log) = member_with(1, 11, 1, with_disk_of_member_2());
    founder.meet(id(2), DirectoryId(22));
    let stray = Message::RequestVoteReply(crate::RequestVoteReply { term: Term::new(2), granted: false });
    assert_eq!(founder.judge(id(2), &stray, &log), Err(SenderObjection::NeedsIntroduction));
}

#[test]
fn founder_that_has_stored_only_the_first_term_still_founds() {
    let mut founder = having_met(&[]);
    founder.use_introductions(IntroductionRules { founds: Some(configuration([1])), ..IntroductionRules::default() });
    assert_eq!([0, 1, 2].map(|term| founder.first_entry(Term::new(term)).is_some()), [true, true, false]);
}
