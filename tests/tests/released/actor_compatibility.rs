//! Every build replays the log of a replicated actor to the state that the released build had, and continues with it.

use std::fs;

use raft_tests::released::{ActorScenario, ActorView, pack, unpack};

use crate::data_compatibility::files;

async fn assert_actor_resumes(scenario: ActorScenario) {
    for file in files(&format!("{}.pack", scenario.name())) {
        let view = fs::read(file.with_extension("json")).expect("each pack has one");
        let view: ActorView = serde_json::from_slice(&view).expect("it is as raft-released writes it");
        let disks = unpack(&fs::read(file).expect("it is there"));
        // The second time, the log also has entries of this build.
        view.check_and_continue(&disks[&1]).await.check_and_continue(&disks[&1]).await;
    }
}

#[actix_rt::test]
async fn released_actor_log_replays_to_the_same_state() {
    assert_actor_resumes(ActorScenario::Log).await;
}

#[actix_rt::test]
async fn released_actor_snapshot_keeps_timers_outbox_and_feed() {
    assert_actor_resumes(ActorScenario::Snapshot).await;
}

#[actix_rt::test]
async fn released_restored_actor_keeps_its_positions_and_ids() {
    assert_actor_resumes(ActorScenario::Restored).await;
}

#[actix_rt::test]
async fn current_actor_data_can_be_packed_as_fixture() {
    let packed_and_checked = ActorScenario::ALL.map(async |scenario| {
        let (disks, view) = scenario.write().await;
        view.check_and_continue(&unpack(&pack(&disks))[&1]).await
    });
    futures_util::future::join_all(packed_and_checked).await;
}
