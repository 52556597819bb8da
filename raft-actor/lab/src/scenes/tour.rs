//! The first chapters of the tour: elections, replication and partitions.

use super::{PLAIN, S1_IS_ELECTED, Scene, SceneStep, write};
use crate::Action;

pub(super) const SCENES: &[Scene] = &[
    Scene {
        name: "consensus",
        title: "Five servers agree on what their clients write",
        before: &S1_IS_ELECTED,
        then: &[SceneStep { when: |_| true, act: |_| vec![Action::Clients { count: 3, every_us: 200_000 }] }],
        promise: |world| world.have_all_committed(5),
        ..PLAIN
    },
    Scene {
        name: "election",
        title: "The servers elect a leader",
        then: &[SceneStep { when: |_| true, act: |_| vec![Action::SpreadTimers {}] }],
        promise: |world| world.all_know_same_leader(),
        ..PLAIN
    },
    Scene {
        name: "replication",
        title: "The leader brings a command to a majority, and commits it",
        before: &S1_IS_ELECTED,
        then: &[SceneStep { when: |_| true, act: |_| vec![write("colour", "blue", None)] }],
        promise: |world| world.have_all_committed(2),
        ..PLAIN
    },
    Scene {
        name: "leader_loss",
        title: "The leader fails, and another one takes over",
        before: &S1_IS_ELECTED,
        then: &[
            SceneStep { when: |_| true, act: |_| vec![write("colour", "blue", None)] },
            SceneStep { when: |world| world.have_all_committed(2), act: |_| vec![Action::Stop { server: 1 }] },
            SceneStep { when: |world| world.all_know_same_leader(), act: |_| vec![write("colour", "green", None)] },
        ],
        promise: |world| world.have_all_committed(4),
        ..PLAIN
    },
    Scene {
        name: "split_vote",
        title: "Two candidates share the votes, and nobody wins",
        then: &[
            SceneStep {
                when: |_| true,
                act: |_| {
                    // S1 and S5 campaign at the same time. S2 hears S1 first, and S4 hears S5 first, so each gets two
                    // of five votes. S3 would decide the election, but is stopped.
                    let slow = |from, to| Action::LinkDelay { from, to, us: 30_000 };
                    let campaigns = [Action::TimeOut { server: 1 }, Action::TimeOut { server: 5 }];
                    [Action::Stop { server: 3 }, slow(1, 4), slow(5, 2)].into_iter().chain(campaigns).collect()
                },
            },
            SceneStep {
                when: |world| {
                    let votes = |server| world.running_core(server).filter(|core| !core.is_asking_for_pre_votes());
                    [1, 5].into_iter().all(|server| votes(server).is_some_and(|core| core.votes_granted().count() == 2))
                },
                act: |_| {
                    let usual = |from, to| Action::LinkDelay { from, to, us: 10_000 };
                    vec![usual(1, 4), usual(5, 2)]
                },
            },
        ],
        promise: |world| world.all_know_same_leader() && world.running_cores().all(|core| core.term().get() >= 2),
        ..PLAIN
    },
    Scene {
        name: "partition",
        title: "The network falls apart, and only the majority can decide",
        before: &S1_IS_ELECTED,
        then: &[
            SceneStep {
                when: |_| true,
                act: |_| {
                    vec![Action::Partition { groups: vec![vec![1, 2], vec![3, 4, 5]] }, write("colour", "red", Some(1))]
                },
            },
            SceneStep {
                when: |world| (3..=5).any(|server| world.is_leader(server)),
                act: |world| vec![write("colour", "green", world.leader().map(|leader| leader.get()))],
            },
        ],
        promise: |world| {
            let committed = |server| world.running_core(server).map_or(0, |core| core.commit().get());
            (3..=5).all(|server| committed(server) >= 3) && committed(1) == 1 && committed(2) == 1
        },
        ..PLAIN
    },
];
