//! Counts the calls that fail while shards move to a new host.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::json;
use tokio::task::{JoinSet, yield_now};

use super::Outcome;
use super::accounts::{BankClient, Work};
use super::cluster::EntityCluster;
use crate::options::RaftBench;
use crate::report::Report;
use crate::result_row::rounded;
use crate::target_system::Target;
use crate::write_counter::Payload;

/// What all clients have seen. There is no warm-up, so every call counts.
#[derive(Default)]
struct CallCounts {
    calls: u64,
    failed: u64,
    longest: Duration,
    last_error: Option<String>,
    has_move_ended: bool,
}

async fn call_until_move_ends(client: BankClient, data: Payload, counts: Rc<RefCell<CallCounts>>) {
    while !counts.borrow().has_move_ended {
        let began = Instant::now();
        let error = client.write(data.clone()).await.err();
        let took = began.elapsed();
        if error.is_some() {
            // A call that is refused at once never waits, so the other clients would not run.
            yield_now().await;
        }
        let mut counts = counts.borrow_mut();
        counts.calls += 1;
        counts.failed += u64::from(error.is_some());
        counts.longest = counts.longest.max(took);
        counts.last_error = error.or(counts.last_error.take());
    }
}

/// Adds a host while clients on this thread call the entities, and prints what they have seen.
pub(super) async fn measure(cluster: &mut EntityCluster, options: &RaftBench, report: &Report) -> Outcome<()> {
    report.show_progress("adding a host");
    // Without snapshots, the new host would have to apply the calls of all earlier runs.
    for member in cluster.members() {
        member.snapshot().await?;
    }
    let clients = *options.clients.last().expect("the option has a default");
    let data = Payload(Bytes::from(vec![0x5a; options.payload()]));
    let counts = Rc::default();
    let mut tasks = JoinSet::new();
    let began = Instant::now();
    for client in cluster.clients(Work::Calls).into_iter().cycle().take(clients) {
        tasks.spawn_local(call_until_move_ends(client, data.clone(), Rc::clone(&counts)));
    }
    let moved = cluster.add_host().await?;
    let seconds = began.elapsed().as_secs_f64();
    RefCell::borrow_mut(&counts).has_move_ended = true;
    tasks.join_all().await;

    let CallCounts { calls, failed, longest, last_error, .. } = RefCell::take(&counts);
    let longest_ms = rounded(longest.as_secs_f64() * 1e3, 10.0);
    let row = json!({
        "measured": "move", "store": options.store, "transport": options.transport, "clients": clients,
        "entities": cluster.count_entities().await?, "moved_shards": moved, "seconds": rounded(seconds, 100.0),
        "calls": calls, "failed_calls": failed, "longest_call_ms": longest_ms, "last_error": last_error,
    });
    let text = format!(
        "{moved} shards moved to a new host in {seconds:.1} s: {failed} of {calls} calls failed, and the longest took {longest_ms} ms{}",
        last_error.map(|error| format!("; last error: {error}")).unwrap_or_default()
    );
    report.print_either(&row, &text);
    Ok(())
}
