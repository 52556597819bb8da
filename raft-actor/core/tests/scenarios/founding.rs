//! A founder fails during the founding, and the others leave it out of their lists.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft_actor_core::{
    Configuration, Effect, IdentityInput, Input, IntroductionRules, Message, NodeId, Raft, Role, Time,
};

use crate::support::member::Member;
use crate::support::{ClusterSetup, index, node};

const ALL: &[u64] = &[1, 2, 3];

/// Members that begin with blank logs, and exchange introductions.
struct Founders {
    members: BTreeMap<u64, Member>,
    now: Time,
    in_flight: VecDeque<(u64, NodeId, Message)>,
}

impl Founders {
    fn blank(list: &[u64]) -> Self {
        let member =
            |n: &u64| (*n, ClusterSetup::of(list.len().try_into().expect("few")).disks().joining(*n).member(*n));
        let mut group =
            Self { members: list.iter().map(member).collect(), now: Time::ZERO, in_flight: VecDeque::new() };
        list.iter().for_each(|n| group.start(*n, list));
        group
    }

    /// All three have agreed to the founding, but only members 1 and 2 have the first entry.
    fn interrupted() -> Self {
        let mut group = Self::blank(ALL);
        group.introduce(3, 1);
        group.run(&[1, 2]);
        group
    }

    /// Members 1 and 2 have begun without member 3.
    fn begun() -> Self {
        let mut group = Self::interrupted();
        group.start(1, &[1, 2]);
        group.start(2, &[1, 2]);
        assert!(group.run(&[1, 2]).is_some());
        group
    }

    fn raft(&self, n: u64) -> &Raft {
        self.members[&n].core()
    }

    fn member(&mut self, n: u64) -> &mut Member {
        self.members.get_mut(&n).expect("a founder")
    }

    fn start(&mut self, n: u64, list: &[u64]) {
        let now = self.now;
        let member = self.member(n);
        let mut rules = IntroductionRules::default();
        if member.is_up() {
            member.crash();
        }
        rules.founds = Some(Configuration::of_voters(list.iter().map(|n| (node(*n), "a"))));
        member.introductions = Some(rules);
        member.start(now);
    }

    fn replace_disk(&mut self, n: u64, list: &[u64]) {
        self.member(n).crash();
        self.member(n).wipe();
        self.start(n, list);
    }

    fn input(&mut self, n: u64, input: Input) {
        let now = self.now;
        for effect in self.member(n).step(now, input) {
            if let Effect::Send { to, message } = effect {
                self.in_flight.push_back((n, to, message));
            }
        }
        while let Some(Ok((to, message))) = self.member(n).run_replication_order() {
            self.in_flight.push_back((n, to, message));
        }
        self.sync(n);
    }

    fn sync(&mut self, n: u64) {
        let disk = &mut self.member(n).disk;
        if let Some(seq) = disk.sync(disk.pending()) {
            self.input(n, Input::Persisted(seq));
        }
    }

    fn introduce(&mut self, from: u64, to: u64) {
        let now = self.now;
        let directory = self.members[&from].directory.expect("it has a disk");
        self.input(to, Input::Identity(IdentityInput::Met { peer: node(from), directory }));
        let theirs = self.raft(from).introduction(node(to)).expect("its log is durable");
        let introduced = IdentityInput::Introduced { from: node(from), introduction: Box::new(theirs) };
        self.member(to).step(now, Input::Identity(introduced));
        self.sync(to);
    }

    /// Runs only these members for a tenth of an election timeout. Messages that are not `delivered` are lost.
    fn tick(&mut self, running: &[u64], delivered: fn(&Message) -> bool) {
        self.now = self.now.after(Duration::from_millis(100));
        for &n in running {
            running.iter().filter(|from| **from != n).for_each(|from| self.introduce(*from, n));
            self.input(n, Input::Deadline);
            while let Some((from, to, message)) = self.in_flight.pop_front() {
                if running.contains(&to.get()) && delivered(&message) {
                    self.introduce(from, to.get());
                    self.input(to.get(), Input::Received { from: node(from), message });
                }
            }
        }
    }

    /// Runs only these members for six election timeouts. Returns the one that leads then.
    fn run(&mut self, running: &[u64]) -> Option<u64> {
        (0..60).for_each(|_| self.tick(running, |_| true));
        running.iter().copied().find(|n| self.raft(*n).role() == Role::Leader)
    }
}

#[test]
fn only_a_majority_of_the_founders_can_leave_one_out() {
    for list in [ALL, &[1], &[1, 2, 4]] {
        let mut group = Founders::interrupted();
        group.start(1, list);
        assert_eq!((group.run(&[1, 2]), group.raft(1).awaited_founders()), (None, vec![node(3)]), "{list:?}");
    }
}

#[test]
fn founder_on_the_shorter_list_is_still_awaited() {
    let mut group = Founders::interrupted();
    group.start(1, &[1, 3]);
    assert_eq!(group.run(&[1, 2]), None);
}

#[test]
fn founder_that_was_left_out_returns_as_a_voter() {
    let mut group = Founders::begun();
    assert_eq!(group.run(&[3]), None);
    group.run(ALL);
    let before = group.raft(1).log().last().index;
    group.start(2, ALL);
    assert!(group.run(&[2, 3]).is_some());
    assert_eq!(group.raft(3).commit(), before.next());
}

#[test]
fn new_disks_neither_count_nor_found_the_group_again() {
    let mut group = Founders::begun();
    group.replace_disk(3, ALL);
    group.replace_disk(1, ALL);
    assert_eq!((group.run(&[1, 3]), group.run(ALL)), (None, None));
    assert_eq!([1, 3].map(|n| group.raft(n).log().last().index), [index(0); 2]);
}

#[test]
fn blank_founder_and_new_disk_do_not_found_the_group_again() {
    for list in [ALL, &[1, 2]] {
        let mut group = Founders::begun();
        group.replace_disk(1, list);
        assert_eq!(group.run(&[1, 3]), None);
        group.run(ALL);
        assert_eq!(group.raft(1).log().last().index, index(0));
    }
}

#[test]
fn new_disk_recognizes_the_group_by_either_list() {
    for list in [ALL, &[1, 2]] {
        let mut group = Founders::begun();
        group.run(ALL);
        group.replace_disk(1, list);
        group.introduce(3, 1);
        assert_eq!(group.raft(1).has_expected_group(node(3)), Some(true), "{list:?}");
    }
}

#[test]
fn group_begins_without_the_writer_of_its_first_entry() {
    let mut group = Founders::interrupted();
    group.start(2, &[2, 3]);
    group.start(3, &[2, 3]);
    assert!(group.run(&[2, 3]).is_some());
    group.run(ALL);
    assert_eq!(group.raft(1).commit(), index(2));
}

#[test]
fn late_founder_gets_the_first_entry_after_the_first_leader_has_died() {
    let mut group = Founders::interrupted();
    group.start(1, &[1, 2]);
    (0..50).for_each(|_| group.tick(&[1, 2], |message| !matches!(message, Message::AppendEntries(_))));
    assert_eq!([1, 2].map(|n| group.raft(n).log().last().index > index(1)), [true, false], "setup");
    assert!(group.run(&[2, 3]).is_some());
}

#[test]
fn group_does_not_begin_beside_that_of_a_minority_with_new_disks() {
    let five = &[1, 2, 3, 4, 5];
    let mut group = Founders::blank(five);
    [4, 5].into_iter().for_each(|n| group.introduce(n, 1));
    group.run(&[1, 2, 3]);
    [4, 5].into_iter().for_each(|n| group.replace_disk(n, &[4, 5]));
    assert!(group.run(&[4, 5]).is_some(), "setup");
    group.run(five);
    assert_eq!([1, 2, 3].map(|n| group.raft(n).log().last().index), [index(1); 3]);
}

#[test]
fn founder_that_was_left_out_cannot_split_the_others() {
    let mut group = Founders::blank(ALL);
    [2, 3].into_iter().for_each(|n| group.introduce(n, 1));
    [2, 3].into_iter().for_each(|n| group.start(n, &[2, 3]));
    group.introduce(3, 2);
    group.introduce(1, 3);
    assert!(matches!(group.run(ALL), Some(2 | 3)));
}
