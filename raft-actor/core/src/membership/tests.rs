use super::*;
use crate::testing::{configuration, id};

fn membership(voters: &[u64], learners: &[u64]) -> DesiredMembership {
    let ids = |ns: &[u64]| ns.iter().map(|n| id(*n)).collect::<BTreeSet<_>>();
    let voters = ids(voters);
    let learners = ids(learners);
    let addresses = voters.union(&learners).map(|id| (*id, format!("n{id}"))).collect();
    DesiredMembership { voters, learners, addresses, ..DesiredMembership::default() }
}

fn begin_change_without_disks(
    current: &Configuration,
    wanted: DesiredMembership,
) -> Result<Configuration, MembershipRefusal> {
    super::begin_change(current, wanted, &Identities::new(id(1), None), |_| true)
}

#[test]
fn voter_change_goes_through_joint_configuration() {
    let joint =
        begin_change_without_disks(&configuration([1, 2, 3]), membership(&[3, 4], &[5])).expect("a valid change");
    assert!(joint.is_joint());
    assert_eq!(joint.voters, [id(3), id(4)].into());
    assert_eq!(joint.voters_outgoing, [id(1), id(2), id(3)].into());
    assert_eq!(joint.members(), (1..=5).map(id).collect());
    assert_eq!(joint.addresses.keys().copied().collect::<BTreeSet<_>>(), joint.members());

    let last = leave_joint(&joint).expect("a sound configuration");
    assert!(!last.is_joint());
    assert_eq!((&last.voters, &last.learners), (&joint.voters, &joint.learners));
    assert_eq!(last.addresses.keys().copied().collect::<BTreeSet<_>>(), [id(3), id(4), id(5)].into());
}

#[test]
fn learner_and_address_changes_need_one_entry() {
    let current = configuration([1, 2, 3]);
    let with_learner = begin_change_without_disks(&current, membership(&[1, 2, 3], &[4])).expect("a valid change");
    assert!(!with_learner.is_joint());
    assert_eq!(with_learner.learners, [id(4)].into());
    let mut moved = membership(&[1, 2, 3], &[]);
    moved.addresses = [(id(2), "elsewhere".to_owned())].into();
    let moved = begin_change_without_disks(&current, moved).expect("a valid change");
    assert!(!moved.is_joint());
    assert_eq!((&*moved.addresses[&id(1)], &*moved.addresses[&id(2)]), ("n1", "elsewhere"));
}

#[test]
fn demoted_voter_counts_in_old_set_while_joint() {
    let joint =
        begin_change_without_disks(&configuration([1, 2, 3]), membership(&[1, 2], &[3])).expect("a valid change");
    assert!(joint.is_voter(id(3)) && joint.learners.contains(&id(3)));
    let last = leave_joint(&joint).expect("a sound configuration");
    assert!(!last.is_voter(id(3)) && last.is_member(id(3)));
}

#[test]
fn invalid_membership_is_refused_with_its_reason() {
    let current = configuration([1, 2, 3]);
    let refused = |wanted| begin_change_without_disks(&current, wanted).expect_err("refused");
    let invalid = MembershipRefusal::Invalid;
    assert_eq!(refused(membership(&[], &[4])), invalid(InvalidMembership::NoVoters));
    assert_eq!(refused(membership(&[1, 4], &[4])), invalid(InvalidMembership::VoterAndLearner { id: id(4) }));
    for address in [None, Some(String::new())] {
        let mut nowhere = membership(&[1, 4], &[]);
        nowhere.addresses = address.into_iter().map(|address| (id(4), address)).collect();
        assert_eq!(refused(nowhere), invalid(InvalidMembership::NoAddress { id: id(4) }));
    }
    assert_eq!(refused(membership(&[1, 2, 3], &[])), MembershipRefusal::Unchanged);
}

#[test]
fn addresses_of_non_members_are_ignored() {
    let mut wanted = membership(&[1, 2, 3], &[]);
    wanted.addresses.insert(id(9), "n9".to_owned());
    assert_eq!(begin_change_without_disks(&configuration([1, 2, 3]), wanted), Err(MembershipRefusal::Unchanged));
}

#[test]
fn lagging_future_voters_are_learners_first() {
    let current = configuration([1, 2, 3]);
    let waiting = super::begin_change(&current, membership(&[1, 4], &[3, 5]), &Identities::new(id(1), None), |_| false)
        .expect("a valid change");
    assert!(!waiting.is_joint() && !waiting.is_settled());
    assert_eq!(waiting.voters, current.voters, "no voter loses its vote before the new ones are ready");
    assert_eq!(waiting.learners, [id(4), id(5)].into());
    assert_eq!(promote_future_voters(&waiting, &Identities::new(id(1), None), |_| false), None);

    let joint = promote_future_voters(&waiting, &Identities::new(id(1), None), |ready| ready == id(4))
        .expect("all future voters are ready");
    assert_eq!((&joint.voters, &joint.voters_outgoing), (&[id(1), id(4)].into(), &current.voters));
    assert_eq!(joint.learners, [id(3), id(5)].into());
    let at_once = super::begin_change(&current, membership(&[1, 4], &[3, 5]), &Identities::new(id(1), None), |_| true);
    assert_eq!(at_once, Ok(joint), "if all are ready from the beginning, the result is the same");
}

#[test]
fn target_membership_can_be_withdrawn_or_replaced() {
    let waiting =
        super::begin_change(&configuration([1, 2]), membership(&[1, 2, 3], &[]), &Identities::new(id(1), None), |_| {
            false
        })
        .expect("a valid change");
    let again = super::begin_change(&waiting, membership(&[1, 2, 3], &[]), &Identities::new(id(1), None), |_| false);
    assert_eq!(again, Err(MembershipRefusal::Unchanged));
    let withdrawn = super::begin_change(&waiting, membership(&[1, 2], &[]), &Identities::new(id(1), None), |_| false);
    assert_eq!(withdrawn, Ok(configuration([1, 2])));
    let replaced = super::begin_change(&waiting, membership(&[2], &[]), &Identities::new(id(1), None), |_| false)
        .expect("a valid change");
    assert!(replaced.is_joint() && !replaced.is_member(id(3)));
}

#[test]
fn no_change_continues_from_an_invalid_configuration() {
    let mut joint = configuration([1, 2]);
    joint.voters_outgoing = std::mem::take(&mut joint.voters);
    assert_eq!(leave_joint(&joint), None, "without voters nothing could be decided");
    joint.voters = [id(1)].into();
    joint.learners = [id(1)].into();
    assert_eq!(leave_joint(&joint), None);
    let mut waiting = configuration([1, 2]);
    waiting.wish = Some(TargetMembership::default());
    assert_eq!(promote_future_voters(&waiting, &Identities::new(id(1), None), |_| true), None);
}

mod membership_change_state {
    use super::*;
    use crate::Term;

    fn at(index: u64, term: u64) -> LogPosition {
        LogPosition::new(Term::new(term), LogIndex::new(index))
    }

    /// Returns a log for these tests. Its first entry is a configuration with the voters n1 to n3. The given entries
    /// follow, each with its term and, if it is a configuration, its content.
    fn log(entries: &[(u64, Option<&Configuration>)]) -> Log {
        let mut log = Log::default();
        log.push_metadata(at(1, 1), 50, Some(&configuration([1, 2, 3])));
        for (index, (term, configuration)) in (2..).zip(entries) {
            log.push_metadata(at(index, *term), 50, *configuration);
        }
        log
    }

    /// Returns the configurations of a change from n1, n2, n3 to n1, n4.
    fn configurations_of_change() -> [Configuration; 3] {
        let waiting = super::super::begin_change(
            &configuration([1, 2, 3]),
            membership(&[1, 4], &[]),
            &Identities::new(id(1), None),
            |_| false,
        );
        let waiting = waiting.expect("a valid change");
        let joint = promote_future_voters(&waiting, &Identities::new(id(1), None), |_| true).expect("ready");
        let last = leave_joint(&joint).expect("sound");
        [waiting, joint, last]
    }

    fn state(log: &Log, commit: u64, first: LogPosition) -> MembershipChangeState {
        super::super::state(log, LogIndex::new(commit), first, &membership(&[1, 4], &[]))
    }

    #[test]
    fn change_is_done_when_final_configuration_commits() {
        let [waiting, joint, last] = configurations_of_change();
        let log = log(&[(1, Some(&waiting)), (1, None), (2, Some(&joint)), (3, Some(&last)), (3, None)]);
        let states: Vec<_> = (1..=6).map(|commit| state(&log, commit, at(2, 1))).collect();
        assert_eq!(
            states[..4],
            [MembershipChangeState::UnderWay; 4],
            "neither the wish nor the joint configuration ends the change"
        );
        assert_eq!(
            states[4..],
            [MembershipChangeState::Done(at(5, 3)); 2],
            "the change is done, whichever leader ended it"
        );
        let change = state(&log, 6, at(5, 3));
        assert_eq!(
            change,
            MembershipChangeState::Done(at(5, 3)),
            "a request that joins the change late gets the same result"
        );
    }

    #[test]
    fn change_whose_position_was_overwritten_is_lost() {
        let [waiting, ..] = configurations_of_change();
        let overwritten = log(&[(3, None), (3, None)]);
        assert_eq!(
            state(&overwritten, 1, at(2, 2)),
            MembershipChangeState::UnderWay,
            "the configuration may still be committed"
        );
        assert_eq!(state(&overwritten, 2, at(2, 2)), MembershipChangeState::Lost);
        assert_eq!(
            state(&overwritten, 3, at(9, 2)),
            MembershipChangeState::Lost,
            "no log has this entry after one of term 3"
        );
        let kept = log(&[(1, Some(&waiting))]);
        assert_eq!(state(&kept, 2, at(2, 1)), MembershipChangeState::UnderWay);
    }

    #[test]
    fn superseded_change_does_not_revive() {
        let [waiting, ..] = configurations_of_change();
        let withdrawn =
            super::super::begin_change(&waiting, membership(&[1, 2, 3], &[]), &Identities::new(id(1), None), |_| false)
                .expect("a valid change");
        let log = log(&[(1, Some(&waiting)), (1, Some(&withdrawn)), (1, Some(&waiting))]);
        assert_eq!(state(&log, 2, at(2, 1)), MembershipChangeState::UnderWay, "the other change is not committed");
        assert_eq!(state(&log, 3, at(2, 1)), MembershipChangeState::Superseded);
        assert_eq!(state(&log, 4, at(2, 1)), MembershipChangeState::Superseded);
    }

    #[test]
    fn change_before_log_start_is_forgotten() {
        let log = Log::new(at(10, 2), configuration([1, 4]));
        assert_eq!(state(&log, 10, at(5, 2)), MembershipChangeState::Forgotten);
        assert_eq!(state(&log, 10, at(10, 2)), MembershipChangeState::Done(at(10, 2)));
    }

    #[test]
    fn changed_address_is_a_different_membership() {
        let mut wanted = membership(&[1, 2, 3], &[]);
        assert!(configuration([1, 2, 3]).leads_to(&wanted));
        wanted.addresses.insert(id(9), "n9".to_owned());
        let is_reached = configuration([1, 2, 3]).leads_to(&wanted);
        assert!(is_reached, "the address of a server outside the configuration is ignored");
        wanted.addresses.insert(id(2), "elsewhere".to_owned());
        assert!(!configuration([1, 2, 3]).leads_to(&wanted));
    }
}
