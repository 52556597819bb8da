//! The checker recognizes situations that hardly ever occur by chance.

use raft_actor::consensus::{Role, Settings};

use super::model_cluster::ModelCluster;
use super::{at, node};
use crate::checker::DurableData;

impl ModelCluster {
    /// Lets a server win an election. Everything that it sends as leader is lost.
    fn win_election(&mut self, n: u64) {
        while self.raft(n).role() != Role::Leader {
            match self.network.pop_front() {
                Some(envelope) => self.deliver(envelope).unwrap(),
                None => self.fire_deadline(n).unwrap(),
            }
        }
        self.network.clear();
    }
}

#[test]
fn figure_8_situation_is_recognized() {
    let settings = Settings { append_batch_bytes_max: 1, ..Settings::default() };
    let mut world = ModelCluster::with(5, 5, settings);
    // (a) n1 leads and replicates an entry to n2 only.
    world.elect(1);
    world.tick(1);
    world.cut = vec![node(3), node(4), node(5)];
    world.write(1, &["a"]);
    world.crash(1, 9, 0).unwrap();
    // (b) n5 is elected by n3 and n4, and has a different entry at that index.
    world.cut = vec![node(2)];
    world.win_election(5);
    world.crash(5, 9, 0).unwrap();
    // (c) n1 leads again. Its old entry reaches n3 and is on a majority, but the first entry of its new term is not.
    world.cut = vec![node(4)];
    world.start(1).unwrap();
    world.win_election(1);
    while world.disk(3).last() != at(3, 2) {
        match world.network.pop_front() {
            Some(envelope) => world.deliver(envelope).unwrap(),
            None => world.fire_deadline(1).unwrap(),
        }
    }
    let to_leader: Vec<_> = world.network.drain(..).filter(|envelope| envelope.to == node(1)).collect();
    to_leader.into_iter().for_each(|envelope| world.deliver(envelope).unwrap());
    world.network.clear();
    assert_eq!(world.checker.committed(), at(2, 2));
    // (d) n5 leads and overwrites the entry.
    world.crash(1, 9, 0).unwrap();
    world.cut.clear();
    world.start(5).unwrap();
    world.elect(5);
    world.tick(5);
    // The old entry of n5 is also on a majority before the first entry of its new term.
    let seen = world.checker.situations();
    assert_eq!((seen.figure_8_overwritten, seen.figure_8), (1, 1), "{seen:?}");
    assert!(world.checker.committed() > at(3, 3));
}

#[test]
fn late_confirmation_after_overwrite_is_recognized() {
    let mut world = ModelCluster::of(5);
    world.elect(1);
    world.tick(1);
    world.cut = vec![node(3), node(4), node(5)];
    world.held.push(node(2));
    world.write(1, &["a"]);
    world.crash(1, 9, 0).unwrap();
    world.cut.clear();
    world.elect(3);
    assert_eq!(world.checker.situations().late_persisted, 0);
    world.sync(2, 1).unwrap();
    let seen = world.checker.situations();
    assert_eq!((seen.late_persisted, seen.suffix_truncated), (1, 1), "{seen:?}");
}

#[test]
fn removal_of_the_leader_is_recognized() {
    let mut world = ModelCluster::led_by_1();
    world.change_members(1, &[2, 3], &[]).unwrap();
    assert_eq!(world.checker.situations().leader_removed, 0, "it leads until the change is committed");
    world.deliver_all().unwrap();
    assert_ne!(world.raft(1).role(), Role::Leader);
    assert_eq!(world.checker.situations().leader_removed, 1);
}
