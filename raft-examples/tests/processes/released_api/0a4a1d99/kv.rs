//! Uses the public items that 0a4a1d99 added to `raft_kv`.

use raft_actor::collections::HistoryId;
use raft_kv::store::Listing;

use super::super::any;

fn listing_api() {
    let _: HistoryId = any::<Listing>().history;
}
