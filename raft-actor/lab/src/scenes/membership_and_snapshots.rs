//! The last chapters of the tour: changing the members, and snapshots.

use super::{PLAIN, S1_IS_ELECTED, Scene, SceneStep};
use crate::{Action, SettingsChange};

pub(super) const SCENES: &[Scene] = &[
    Scene {
        name: "membership",
        title: "Two servers join, and at no moment can two majorities decide",
        servers: 3,
        before: &S1_IS_ELECTED,
        then: &[SceneStep {
            when: |_| true,
            act: |_| vec![Action::Membership { voters: (1..=5).collect(), learners: [].into() }],
        }],
        promise: |world| {
            let is_settled = |core: &raft_actor_core::Raft| {
                let (index, configuration) = core.log().configuration_entry();
                core.commit() >= index && configuration.is_settled() && configuration.voters.len() == 5
            };
            world.running_cores().all(is_settled)
        },
        ..PLAIN
    },
    Scene {
        name: "snapshot",
        title: "A server comes back so late that it needs a snapshot",
        servers: 3,
        settings: SettingsChange { snapshot_entries: Some(8), log_tail_entries: Some(2), ..SettingsChange::NONE },
        before: &[
            SceneStep { when: |_| true, act: |_| vec![Action::TimeOut { server: 1 }] },
            SceneStep {
                when: |world| world.is_leader(1) && world.have_all_committed(1),
                act: |_| vec![Action::Stop { server: 3 }, Action::Clients { count: 2, every_us: 50_000 }],
            },
            SceneStep {
                when: |world| world.running_core(1).is_some_and(|core| core.log().base().index.get() > 4),
                act: |_| vec![Action::Clients { count: 0, every_us: 50_000 }],
            },
        ],
        then: &[SceneStep { when: |_| true, act: |_| vec![Action::Resume { server: 3 }] }],
        promise: |world| {
            let last = world.running_core(1).map(|core| core.log().last());
            let installed = world.running_core(3).filter(|core| core.snapshot().is_some());
            installed.is_some_and(|core| Some(core.log().last()) == last && core.commit() == core.log().last().index)
        },
        ..PLAIN
    },
];
