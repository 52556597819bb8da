//! Tests with a state machine whose views answer local reads on the caller's thread.

use raft_actor::View;
use serde::{Deserialize, Serialize};

use super::*;

/// Counts its commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Notes(u64);

impl StateMachine for Notes {
    type Command = String;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, _: String) {
        self.0 += 1;
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

async fn start(host: HostBuilder) -> RaftHandle<Notes> {
    host.start(Notes::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

/// Node 3 misses a command, the switch, and more commands than its state machine gets at a time.
#[test]
fn views_do_not_go_back_when_a_standby_takes_charge() {
    const NOTES: u64 = 20;
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = join_all([1, 2, 3].map(|id| start(site.host(id, OLD)))).await;
        site.clock.sleep(SETTLING).await;
        nodes[2].shutdown().await;
        nodes[0].write(String::new()).await.expect("a majority runs");
        join_all(nodes[..2].iter().map(|node| node.shutdown())).await;
        let rebuilt = join_all([1, 2].map(|id| start(site.host(id, NEW).snapshot_every(0)))).await;
        wait_until(|| rebuilt.iter().all(is_in_charge)).await;
        site.clock.sleep(SETTLING).await;
        for _ in 1..NOTES {
            rebuilt[0].write("x".repeat(600_000)).await.expect("a majority runs");
        }

        let late = start(site.host(3, NEW).clock(Clock::of(Arc::new(SlowMachine(site.clock.clone()))))).await;
        assert_eq!(late.read_local(()).await.expect("the leader answers"), NOTES);
        let applied = late.status().last_applied;
        assert!(applied.plus(NOTES / 2) <= rebuilt[0].status().last_applied, "it was not its own answer: {applied}");
        for _ in 0..300 {
            assert_eq!(late.read_local(()).await.expect("it has a leader"), NOTES);
            site.clock.sleep(Duration::from_millis(50)).await;
        }

        site.network.isolate(3);
        assert_eq!(late.read_local(()).await.expect("it needs no leader any more"), NOTES);
    });
}
