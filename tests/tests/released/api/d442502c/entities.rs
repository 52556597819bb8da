//! Uses the public items that d442502c added to `raft_actor_entities`.

use raft_actor_entities::MirrorUpdate;

use super::super::any;

fn mirror_update_api<C>() {
    let _: u64 = any::<MirrorUpdate<C>>().scan_id;
    let _: bool = any::<MirrorUpdate<C>>().ends_scan;
}
