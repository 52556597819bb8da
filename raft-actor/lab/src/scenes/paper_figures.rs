//! The chapters of the tour about Figures 7 and 8 of the paper.

use super::{PLAIN, Scene, SceneStep};
use crate::network::Packet;
use crate::{Action, SettingsChange};

pub(super) const SCENES: &[Scene] = &[
    Scene {
        name: "figure_7",
        title: "A new leader makes all logs equal to its own (Figure 7)",
        servers: 7,
        logs: &[
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6],
            &[1, 1, 1, 4],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
            &[1, 1, 1, 4, 4, 4, 4],
            &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
        ],
        before: &[
            SceneStep { when: |_| true, act: |_| vec![Action::TimeOut { server: 1 }] },
            SceneStep { when: |world| world.is_leader(1), act: |_| vec![] },
        ],
        promise: |world| world.is_leader(1) && world.have_all_committed(11),
        ..PLAIN
    },
    // Parts (c) and (d) of Figure 8. In addition, S1 has appended an empty entry of its own term, as leaders do (§8).
    Scene {
        name: "figure_8",
        title: "An entry of an earlier term can be lost although a majority has it (Figure 8)",
        settings: SettingsChange { append_batch_bytes_max: Some(1), ..SettingsChange::NONE },
        logs: &[&[1, 2], &[1, 2], &[1], &[1], &[1, 3]],
        before: &[
            SceneStep { when: |_| true, act: |_| vec![Action::Stop { server: 5 }, Action::TimeOut { server: 1 }] },
            SceneStep {
                when: |world| {
                    // S1 leads term 4 and knows that entry 2, which is of term 2, is on three of five servers.
                    let matched = |server| {
                        let mut peers = world.running_core(1).into_iter().flat_map(|core| core.peers());
                        peers.find(|(id, _)| id.get() == server).map_or(0, |(_, peer)| peer.matched.get())
                    };
                    world.is_leader(1) && matched(2) >= 2 && matched(3) == 2
                },
                act: |_| vec![],
            },
        ],
        then: &[
            SceneStep {
                when: |_| true,
                act: |world| {
                    // The messages that S1 has just sent are lost as well.
                    let is_from_1 = |packet: &&Packet| packet.from.get() == 1 && packet.loss.is_none();
                    let drops = world.network.packets().filter(is_from_1).map(|it| Action::Drop { message: it.id });
                    drops.chain([Action::Stop { server: 1 }, Action::Stop { server: 2 }]).collect()
                },
            },
            SceneStep {
                when: |world| [3, 4].into_iter().all(|server| !world.hears_leader(server)),
                act: |_| vec![Action::Resume { server: 5 }, Action::TimeOut { server: 5 }],
            },
            // S5 has learned of term 4 from the others, and can now campaign in term 5.
            SceneStep {
                when: |world| world.running_core(5).is_some_and(|core| core.term().get() == 4),
                act: |_| vec![Action::TimeOut { server: 5 }],
            },
        ],
        promise: |world| world.is_leader(5) && world.term_in_log(3, 2) == Some(3) && world.have_all_committed(3),
        ..PLAIN
    },
];
