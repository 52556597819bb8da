//! Uses the public items that b9f0d041 added to `raft_actor_bench`.

use std::fmt::Debug;

use raft_actor_bench::entities::EntitiesBench;
use raft_actor_bench::sqlite::SqliteBench;

fn entities_bench_api() {
    implements!(EntitiesBench: Clone + Debug + Send + Sync);
}

fn sqlite_bench_api() {
    implements!(SqliteBench: Clone + Debug + Send + Sync);
}
