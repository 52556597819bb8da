//! Each rule and each property fails on a made-up violation.

use crate::properties;
use crate::refinement::{Observation, Refinement};
use crate::rules::Action::{self, *};
use crate::rules::{Cluster, Log, Server, ServerId, Voters};

fn voters(sets: &[&[ServerId]]) -> Option<Voters> {
    Some(sets.iter().map(|set| set.iter().copied().collect()).collect())
}

fn act(run: &mut Refinement, steps: &[(u64, Action)]) -> Result<(), &'static str> {
    steps
        .iter()
        .try_for_each(|(node, action)| run.observe(*node, &Observation::Act(action.clone())).map_err(|rule| rule.0))
}

fn election(candidate: u64, voter: u64, term: u64) -> Vec<(u64, Action)> {
    let campaign = [(candidate, EnterTerm(term)), (candidate, Campaign), (voter, EnterTerm(term))];
    [&campaign[..], &[(voter, Vote(candidate)), (candidate, Lead(term))]].concat()
}

/// Server 1 leads term 2. It has committed its entry 2 with server 2, and has appended entry 3.
fn led_by_1() -> Refinement {
    let log =
        Log { terms: vec![1], configurations: voters(&[&[1, 2, 3]]).into_iter().map(|first| (1, first)).collect() };
    let mut run = Refinement::default();
    let founder = Observation::FirstStart(Server { log, ..Server::default() }, 0);
    (1..=3).for_each(|node| run.observe(node, &founder).expect("they are founders"));
    let commit =
        [(1, Append(2, None)), (1, Store((2, 2))), (2, Store((2, 2))), (1, Commit(2, 2)), (1, Append(2, None))];
    act(&mut run, &[&election(1, 2, 2), &commit[..]].concat()).expect("this is allowed");
    run
}

#[test]
fn each_rule_forbids_its_mistake() {
    let joint = voters(&[&[1, 2, 3], &[1]]);
    let mistakes = [
        ("term_never_falls", vec![(2, EnterTerm(1))]),
        ("one_vote_a_term", vec![(2, Campaign)]),
        ("votes_go_to_up_to_date_logs", election(3, 2, 3)),
        ("votes_go_to_up_to_date_logs", [&[(2, LoseEntries((1, 1)))], &election(3, 2, 3)[..]].concat()),
        ("the_damaged_do_not_lead", vec![(2, LoseEntries((1, 1))), (2, EnterTerm(3)), (2, Campaign)]),
        ("vote_is_durable", vec![(2, Lead(3))]),
        ("elected_by_a_majority", vec![(2, EnterTerm(3)), (2, Campaign), (2, Lead(3))]),
        ("election_safety", vec![(2, Append(2, None))]),
        ("changes_are_joint", vec![(1, Append(2, voters(&[&[1]])))]),
        ("one_change_at_a_time", vec![(1, Append(2, joint)), (1, Append(2, voters(&[&[1]])))]),
        ("log_matching", vec![(3, EnterTerm(2)), (3, Store((2, 3)))]),
        ("log_matching", vec![(2, EnterTerm(3)), (2, Store((2, 3)))]),
        ("committed_is_immutable", vec![(2, Truncate(2))]),
        ("own_term_commits", [&election(2, 1, 3)[..], &[(2, Commit(3, 2))]].concat()),
        ("commit_is_durable", vec![(1, Store((2, 3))), (1, Commit(2, 3))]),
        ("leaders_commit_first", vec![(2, Store((2, 3))), (2, Learn((2, 3)))]),
        ("leaders_commit_first", vec![(2, Snapshot((2, 3)))]),
        ("applied_is_durable", vec![(3, Apply((2, 2)))]),
        ("snapshots_never_fall", vec![(2, Snapshot((2, 2))), (2, Snapshot((1, 1)))]),
        ("compacted_is_covered", vec![(2, Compact(2))]),
        ("reads_see_what_was_committed", vec![(1, Answer(led_by_1().cluster.read(2), 1))]),
    ];
    for (rule, steps) in mistakes {
        assert_eq!(act(&mut led_by_1(), &steps), Err(rule), "{steps:?}");
    }
}

#[test]
fn read_is_answered_only_if_it_came_before_the_next_election() {
    let mut run = led_by_1();
    let early = run.cluster.read(2);
    act(&mut run, &election(2, 3, 3)).expect("this is allowed");
    let late = run.cluster.read(2);
    assert_eq!(act(&mut run, &[(1, Answer(early, 2))]), Ok(()));
    assert_eq!(act(&mut run, &[(1, Answer(late, 2))]), Err("reads_are_confirmed"));
}

#[test]
fn new_disk_lacks_the_vote_of_the_old_one() {
    let mut run = led_by_1();
    run.observe(2, &Observation::Wipe).expect("a disk may be lost");
    assert_eq!(act(&mut run, &election(3, 2, 3)), Err("elected_by_a_majority"));
}

#[test]
fn blank_disk_becomes_founder_unless_its_node_has_promised() {
    let found = |node, nodes: &[ServerId]| (node, Append(0, voters(&[nodes])));
    let mut run = Refinement::default();
    run.observe(2, &Observation::Wipe).expect("a disk may be lost");
    act(&mut run, &[1, 2, 3].map(|node| found(node, &[1, 2, 3]))).expect("they are blank");
    assert_eq!(act(&mut run, &election(1, 2, 2)), Ok(()));
    assert_eq!(act(&mut run.clone(), &[found(2, &[1, 2, 3])]), Err("log_matching"));
    run.observe(2, &Observation::Wipe).expect("a disk may be lost");
    assert_eq!(act(&mut run.clone(), &[found(2, &[2])]), Err("log_matching"));
    act(&mut run, &[found(2, &[1, 2, 3])]).expect("it is blank");
    assert_eq!(act(&mut run, &election(3, 2, 3)), Err("elected_by_a_majority"));
}

#[test]
fn each_property_notices_its_violation() {
    let mut run = led_by_1();
    act(&mut run, &election(2, 3, 3)).expect("this is allowed");
    let broken = |change: fn(&mut Cluster)| {
        let mut after = run.cluster.clone();
        change(&mut after);
        (
            properties::check(&run.cluster, &after).err().map(|rule| rule.0),
            properties::check(&after, &after).err().map(|rule| rule.0),
        )
    };
    fn term(cluster: &mut Cluster, term: u64) -> &mut crate::rules::TermHistory {
        cluster.terms.get_mut(&term).expect("it has a leader")
    }
    assert_eq!(broken(|_| {}), (None, None));
    assert_eq!(broken(|all| term(all, 2).leader = Some(3)).0, Some("election_safety"));
    assert_eq!(broken(|all| term(all, 2).log.terms.truncate(2)).0, Some("leader_append_only"));
    assert_eq!(broken(|all| term(all, 3).log.terms[0] = 0).1, Some("log_matching"));
    assert_eq!(broken(|all| term(all, 2).commit = 3).1, Some("leader_completeness"));
    let two_entries = broken(|all| {
        term(all, 3).log.terms[1] = 3;
        term(all, 3).commit = 2;
    });
    assert_eq!(two_entries.1, Some("state_machine_safety"));
}
