//! Tests with a state machine that records each time that it is saved.

use std::io::{self, Read, Write};
use std::sync::Mutex;

use raft_actor::Snapshot;

use super::*;
use crate::support::host_on_disk;

/// For each save, whether it has run on the thread with the low priority.
type Saves = Arc<Mutex<Vec<bool>>>;

/// Its command says whether saving fails from then on.
#[derive(Clone, Default)]
struct Probed {
    saves: Saves,
    fails: bool,
}

impl Probed {
    fn take_saves(&self) -> Vec<bool> {
        std::mem::take(&mut self.saves.lock().expect("no test panics with it"))
    }
}

impl StateMachine for Probed {
    type Command = bool;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, fails: bool) {
        self.fails = fails;
    }

    fn query(&self, (): ()) {}

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for Probed {
    type Frozen = Self;

    fn freeze(&self) -> Self {
        self.clone()
    }

    fn save(frozen: Self, _: &mut dyn Write) -> io::Result<()> {
        let is_low = std::thread::current().name() == Some("raft-snapshot");
        frozen.saves.lock().expect("no test panics with it").push(is_low);
        if frozen.fails { Err(io::Error::other("it was asked to fail")) } else { Ok(()) }
    }

    fn load(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn failed_quiet_snapshot_is_tried_again_only_after_a_command() {
    in_virtual_time(async {
        let site = Site::new(1);
        let probe = Probed::default();
        let node = site.host(1, OLD).one_build_at_a_time().start(probe.clone()).await.expect("it starts");
        site.clock.sleep(SETTLING).await;
        node.write(true).await.expect("it serves");
        let before = node.status().snapshot_index;
        probe.take_saves();
        site.clock.sleep(10 * SETTLING).await;
        assert_eq!(probe.take_saves().len(), 2, "one measurement, and one snapshot");
        assert_eq!(node.status().snapshot_index, before);

        node.write(false).await.expect("it serves");
        wait_until(|| node.status().snapshot_index > before).await;
    });
}

#[actix_rt::test]
async fn only_snapshots_of_a_switch_or_a_stop_have_the_normal_priority() {
    let data = tempfile::tempdir().expect("a directory");
    let network = LocalNetwork::default();
    let start = async |id, executable, machine: Probed| {
        let host =
            host_on_disk(&network, data.path(), id).peers(local_peers(1..=3)).found_if_empty().executable(executable);
        let host = host.one_build_at_a_time().snapshot_every(0).switch_pause_max(LONG_TIMEOUT);
        host.stop_timeout(LONG_TIMEOUT).start(machine).await.expect("it starts").with_timeout(LONG_TIMEOUT)
    };
    let probe = Probed::default();
    let old = join_all([1, 2, 3].map(|id| start(id, OLD, probe.clone()))).await;
    wait_until(|| old.iter().all(is_in_charge)).await;
    for node in &old {
        node.snapshot().await.expect("it is saved");
    }
    let saved = old[0].status().last_applied;
    old[0].write(false).await.expect("it serves");
    // A follower may get the response before it has applied the entry, and would then have nothing new to save.
    wait_until(|| old[0].status().last_applied > saved).await;
    probe.take_saves();
    old[0].snapshot().await.expect("it is saved");
    assert_eq!(probe.take_saves(), [true]);

    old[1].write(false).await.expect("it serves");
    old[1].shutdown().await;
    assert_eq!(probe.take_saves(), [false]);

    let second = start(2, NEW, Probed::default()).await;
    old[2].shutdown().await;
    old[0].write(false).await.expect("a majority runs");
    let third = start(3, NEW, Probed::default()).await;
    wait_until(|| is_in_charge(&second) && is_in_charge(&third)).await;
    let saves = probe.take_saves();
    assert!(saves.len() >= 2 && !saves.contains(&true), "{saves:?}");
}

#[test]
fn handwritten_snapshot_that_was_never_asked_for_is_refused_with_the_calls_to_add() {
    in_virtual_time(async {
        let site = Site::new(1);
        let error = site.host(1, OLD).start(Probed::default()).await.expect_err("its save may be a stub").to_string();
        assert!(error.contains("one_build_at_a_time()") && error.contains("allow_mixed_builds()"), "{error}");
        for add_call in [HostBuilder::allow_mixed_builds, HostBuilder::one_build_at_a_time] {
            add_call(Site::new(1).host(1, OLD)).start(Probed::default()).await.expect("it starts").shutdown().await;
        }
    });
}
