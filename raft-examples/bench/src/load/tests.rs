use std::cell::Cell;

use clap::Parser;
use tokio::task::LocalSet;

use super::*;

/// A simulated system that answers each request after 20 ms, and counts the requests.
#[derive(Clone, Default)]
struct SlowTarget {
    under_way: Rc<Cell<usize>>,
    under_way_max: Rc<Cell<usize>>,
    answered: Rc<Cell<u64>>,
}

const TAKES: Duration = Duration::from_millis(20);

impl Target for SlowTarget {
    async fn write(&self, _: Payload) -> Result<(), String> {
        self.under_way.set(self.under_way.get() + 1);
        self.under_way_max.set(self.under_way_max.get().max(self.under_way.get()));
        tokio::time::sleep(TAKES).await;
        self.under_way.set(self.under_way.get() - 1);
        self.answered.set(self.answered.get() + 1);
        Ok(())
    }

    async fn write_many(&self, data: Payload, _: usize) -> Result<(), String> {
        self.write(data).await
    }

    async fn read(&self, _: ReadKind) -> Result<(), String> {
        self.write(Payload(Bytes::new())).await
    }
}

async fn run_against(target: &SlowTarget, clients: usize, arguments: &[&str]) -> LoadResult {
    let options = RaftBench::parse_from([&["raft-bench", "--seconds", "1"], arguments].concat());
    let meter = ResourceMeter::default();
    LocalSet::new()
        .run_until(run(std::slice::from_ref(target), &options, clients, &meter))
        .await
        .expect("all are answered")
}

#[tokio::test]
async fn open_loop_counts_the_time_since_a_request_was_due() {
    let target = SlowTarget::default();
    // An answer takes 20 ms, so the only client can send 50 requests per second, and not 200.
    let result = run_against(&target, 1, &["--rate", "200"]).await;
    let pace = result.pace.expect("it was an open loop");
    assert_eq!(target.under_way_max.get(), 1, "never more than there are clients");
    assert!(pace.missed > 0 && pace.late > 0, "{pace:?}");
    assert_eq!(pace.rate, 200.0);
    // For example, the thirtieth request was due after 150 ms, but sent after 600 ms. Its latency includes that delay.
    assert!(result.latencies_ns.max() > 20 * TAKES.as_nanos() as u64, "{}", result.latencies_ns.max());
}

#[tokio::test]
async fn open_loop_sends_all_due_requests() {
    let result = run_against(&SlowTarget::default(), 1000, &["--rate", "500"]).await;
    let pace = result.pace.expect("it was an open loop");
    assert_eq!((pace.late, pace.missed), (0, 0));
    assert!((499..=501).contains(&result.latencies_ns.len()), "{}", result.latencies_ns.len());
}

#[tokio::test]
async fn entry_limit_ends_run_and_parts_add_up() {
    let target = SlowTarget::default();
    // Two clients together send 100 requests per second, so 150 requests take longer than the first part, which is a
    // second.
    let result = {
        let options = RaftBench::parse_from(["raft-bench", "--entries", "150", "--every", "1"]);
        let meter = ResourceMeter::default();
        LocalSet::new()
            .run_until(run(std::slice::from_ref(&target), &options, 2, &meter))
            .await
            .expect("all are answered")
    };
    let done = result.latencies_ns.len();
    assert!((150..=152).contains(&done), "{done}, and those that the warm-up had begun");
    let [first, ..] = result.parts.as_slice() else { panic!("150 take longer than a second") };
    assert!(first.ops_per_s * first.seconds < done as f64, "the first part is not all");
    assert!(first.part.until_s >= 1.0);
}

#[test]
fn reads_are_spread_evenly_among_the_requests() {
    let mut mix = ReadWriteMix { reads: 25, share: 0 };
    let reads = (0..8).map(|_| mix.next_is_read()).collect::<Vec<_>>();
    assert_eq!(reads, [false, false, false, true, false, false, false, true]);
}
