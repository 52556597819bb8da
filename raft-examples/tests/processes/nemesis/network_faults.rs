//! Causes faults in the connections between the nodes.

use std::time::Duration;

use raft_test_clusters::{Patience, eventually};
use raft_tests::proxy::{FlowMode, LinkCounts, LinkFaults};
use rand::RngExt;
use rand::seq::SliceRandom;

use super::fault::Fault;
use super::{NODES, Nemesis};

/// How long to wait until a fault affects a message.
const SOON: Patience = Patience { limit: Duration::from_secs(5), pause: Duration::from_millis(5) };

impl Nemesis {
    /// Causes a fault in the connections. Returns when there is evidence that it has affected a message.
    pub(super) fn begin_network_fault(&mut self, fault: Fault) {
        eventually(&format!("there is evidence of {fault:?}"), || {
            let before = self.mesh.counts();
            self.inject_on_random_nodes(fault);
            // If these nodes send no messages, nothing is lost. Then cause the fault between other nodes.
            let struck = SOON.poll(|| has_evidence(fault, before, self.mesh.counts()).then_some(())).is_some();
            if !struck {
                self.mesh.heal();
            }
            struck.then_some(())
        });
        self.count_fault(fault);
    }

    /// Chooses the nodes for the fault, and causes it.
    fn inject_on_random_nodes(&mut self, fault: Fault) {
        let mut nodes: Vec<usize> = (0..NODES).collect();
        nodes.shuffle(&mut self.chance);
        let leader = self.cluster.leader().unwrap_or(nodes[0]);
        let flow = if self.chance.random() { FlowMode::Swallow } else { FlowMode::Hold };
        match fault {
            Fault::Halves => {
                let minority = self.chance.random_range(1..=2);
                self.cut_links(flow, |from, to| nodes[..minority].contains(&from) != nodes[..minority].contains(&to));
            }
            Fault::OneWay => {
                let silent: bool = self.chance.random();
                let victim = if self.chance.random() { leader } else { nodes[0] };
                self.cut_links(flow, |from, to| if silent { from == victim } else { to == victim });
            }
            Fault::Bridge => {
                // Followers do not send messages to each other, so put the leader into one of the pairs.
                nodes.sort_by_key(|node| *node != leader);
                let side = |node: usize| nodes.iter().position(|at| *at == node).expect("one of them") / 2;
                // Sides 0 and 1 are the two pairs of nodes. Side 2 is the fifth node, which can reach both pairs.
                self.cut_links(flow, |from, to| matches!((side(from), side(to)), (0, 1) | (1, 0)));
            }
            Fault::LostLeader => self.cut_links(flow, |from, to| from == leader || to == leader),
            Fault::Resets => self.mesh.set(|from, to| {
                let place = u64::try_from(from * NODES + to).expect("few nodes");
                LinkFaults::cut(20 + place, 1 + place * 7)
            }),
            Fault::BadLines => self.mesh.set(|from, _| {
                let slow = FlowMode::Trickle { bytes: 256, pause: Duration::from_millis(1) };
                if from == leader {
                    LinkFaults::both(slow)
                } else {
                    LinkFaults::both(FlowMode::Delay(Duration::from_millis(20)))
                }
            }),
            Fault::Pause
            | Fault::Kill
            | Fault::KillAll
            | Fault::Terminate
            | Fault::WriteFails
            | Fault::TornTail
            | Fault::Damage
            | Fault::Wipe => unreachable!("{fault:?} is none of the lines"),
        }
    }

    /// Ends a fault of the connections between the nodes.
    pub(super) fn end_network_fault(&mut self, fault: Fault) {
        if fault == Fault::Resets {
            self.mesh.links().for_each(|(_, _, link)| link.reset());
        }
        self.mesh.heal();
    }

    /// Loses or delays all messages in the chosen directions, whichever connection they use.
    fn cut_links(&self, flow: FlowMode, lost: impl Fn(usize, usize) -> bool) {
        let of = |lost| if lost { flow } else { FlowMode::Pass };
        self.mesh.set(|from, to| LinkFaults {
            there: of(lost(from, to)),
            back: of(lost(to, from)),
            ..LinkFaults::default()
        });
    }
}

fn has_evidence(fault: Fault, before: LinkCounts, now: LinkCounts) -> bool {
    match fault {
        Fault::Resets => now.cuts >= before.cuts + 10,
        Fault::BadLines => now.delays >= before.delays + 20 && now.trickles >= before.trickles + 20,
        _ => now.swallowed_there_bytes > before.swallowed_there_bytes || now.held > before.held,
    }
}
