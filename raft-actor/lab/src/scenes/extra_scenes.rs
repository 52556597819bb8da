//! Scenes that are not part of the tour. One of them is a prepared state of RaftScope, another visualization of Raft.

use super::{PLAIN, S1_IS_ELECTED, Scene, SceneStep, write};
use crate::Action;

pub(super) const SCENES: &[Scene] = &[
    Scene {
        name: "log_replication",
        title: "The leader has entries that three of its followers lack",
        before: &[
            SceneStep { when: |_| true, act: |_| vec![Action::TimeOut { server: 1 }] },
            SceneStep {
                when: |world| world.is_leader(1) && world.have_all_committed(1),
                act: |_| {
                    let stops = (3..=5).map(|server| Action::Stop { server });
                    stops.chain(["1", "2", "3"].map(|value| write("x", value, Some(1)))).collect()
                },
            },
            SceneStep { when: |world| world.term_in_log(2, 4).is_some(), act: |_| vec![] },
        ],
        then: &[SceneStep { when: |_| true, act: |_| (3..=5).map(|server| Action::Resume { server }).collect() }],
        promise: |world| world.have_all_committed(4),
        ..PLAIN
    },
    Scene {
        name: "two_leaders",
        title: "A leader with a slow clock does not notice that it was replaced, and commits nothing",
        before: &S1_IS_ELECTED,
        then: &[
            SceneStep {
                when: |_| true,
                act: |_| {
                    vec![
                        Action::ClockRate { server: 1, permille: 100 },
                        Action::Partition { groups: vec![vec![1, 2], vec![3, 4, 5]] },
                    ]
                },
            },
            SceneStep {
                when: |world| !(3..=5).any(|server| world.hears_leader(server)),
                act: |_| vec![Action::TimeOut { server: 3 }],
            },
            SceneStep {
                when: |world| world.is_leader(1) && (3..=5).any(|server| world.is_leader(server)),
                act: |world| {
                    let successor = world.leader().map(|leader| leader.get());
                    vec![write("colour", "red", Some(1)), write("colour", "green", successor)]
                },
            },
        ],
        promise: |world| {
            let committed = |server| world.running_core(server).map_or(0, |core| core.commit().get());
            (3..=5).all(|server| committed(server) >= 3) && committed(1) == 1
        },
        ..PLAIN
    },
    Scene {
        name: "outdated_candidate",
        title: "A server that lacks entries cannot be elected",
        logs: &[&[1], &[1, 1, 1], &[1, 1, 1], &[1, 1, 1], &[1, 1]],
        then: &[
            SceneStep { when: |_| true, act: |_| vec![Action::TimeOut { server: 1 }] },
            SceneStep { when: |world| world.all_know_same_leader(), act: |_| vec![] },
        ],
        promise: |world| !world.is_leader(1) && !world.is_leader(5) && world.have_all_committed(4),
        ..PLAIN
    },
];
