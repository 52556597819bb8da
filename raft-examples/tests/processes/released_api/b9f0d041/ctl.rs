//! Uses the public items that b9f0d041 added to `raft_actor_ctl`.

use raft_actor_ctl::Failure;

use super::super::{any, take};

fn failure_api() {
    let _: Failure = Failure::MovedMemberIsSilent { id: any::<u64>() };
    let _: Failure = Failure::FatalEntryOfShard;
    if let Failure::EvidenceMissing { steps, .. } = any::<Failure>() {
        take::<String>(steps)
    }
}
