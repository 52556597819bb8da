//! Measures how much memory an idle entity takes on one member.

use serde_json::json;

use super::accounts::{Account, AccountKey};
use super::cluster::{CREATING_CALLS, EntityCluster};
use super::{EntitiesBench, Outcome};
use crate::options::{LogStorageKind, RaftBench};
use crate::report::Report;
use crate::resource_usage::resident_bytes;
use crate::result_row::rounded;

/// Size of each shard's log cache. The default cache would fill while the entities are created, and count as their memory.
const LOG_CACHE_BYTES: u64 = 16 << 10;

/// Creates the entities on a single host, and prints how its resident memory has grown. That includes the allocator's waste.
pub(super) async fn measure(bench: &EntitiesBench, report: &Report) -> Outcome<()> {
    if resident_bytes() == 0 {
        eprintln!("raft-bench: the memory of an idle entity is not measured, because this system has no /proc");
        return Ok(());
    }
    report.show_progress(&format!("creating {} entities on one host", bench.entities));
    let options = RaftBench { nodes: vec![1], store: LogStorageKind::Wal, ..bench.common_options() };
    let cluster = EntityCluster::start(bench, &options, |builder| builder.log_cache_bytes(LOG_CACHE_BYTES)).await?;
    // Let the buffers for calls grow first.
    cluster.deposit_into(0..CREATING_CALLS.min(bench.entities / 10)).await?;
    let entities_before = cluster.count_entities().await?;
    let bytes_before = resident_bytes();
    cluster.deposit_into(entities_before..bench.entities).await?;
    let entities = cluster.count_entities().await?;
    let bytes = resident_bytes().saturating_sub(bytes_before) as f64 / (entities - entities_before) as f64;
    let bytes_before = resident_bytes();
    cluster.fill_carts(entities).await?;
    let cart_bytes = resident_bytes().saturating_sub(bytes_before) / entities;
    cluster.shutdown().await;

    let key = size_of::<AccountKey>();
    let state = size_of::<Account>();
    let overhead = bytes - (key + state) as f64;
    let row = json!({
        "measured": "idle_entity", "entities": entities, "shards": bench.shards, "key_bytes": key, "state_bytes": state,
        "bytes": rounded(bytes, 10.0), "overhead_bytes": rounded(overhead, 10.0), "cart_bytes": cart_bytes,
    });
    let text = format!(
        "{entities} idle entities: each takes {overhead:.0} bytes on a member, beyond its key of {key} and its state of {state} bytes. \
         A cart with a product and a timer takes {cart_bytes} bytes in all"
    );
    report.print_either(&row, &text);
    Ok(())
}
