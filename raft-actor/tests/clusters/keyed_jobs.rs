//! Jobs with ordering keys, and the reasons of failed attempts. The tests run in virtual time.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor::internal::clock::Clock;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;

use crate::support::{host_on_this_thread, in_virtual_time};

#[replicated]
#[derive(Default)]
struct Hooks {
    calls: Outbox<(u64, u64)>,
}

#[handlers]
impl Hooks {
    fn add(&mut self, tenant: u64, number: u64, ctx: &mut ApplyContext<'_>) -> Result<u64, PushError> {
        self.calls.push_keyed(tenant, (tenant, number), ctx)
    }
}

type Call = Delivery<(u64, u64)>;

async fn start(count: u64) -> Vec<RaftHandle<Hooks>> {
    let network = LocalNetwork::default();
    let hosts = (1..=count).map(|id| host_on_this_thread(&network, id, count).start(Hooks::default()));
    try_join_all(hosts).await.expect("they start")
}

async fn add(raft: &RaftHandle<Hooks>, tenant: u64, number: u64) -> u64 {
    raft.add(tenant, number).await.expect("served").expect("there is room")
}

#[test]
fn hanging_keys_delay_no_other_key_and_each_key_keeps_its_order() {
    in_virtual_time(async {
        let nodes = start(3).await;
        for number in 0..5 {
            for tenant in 0..20 {
                add(&nodes[0], tenant, number).await;
            }
        }
        let begun = Arc::new(Mutex::new(Vec::new()));
        for node in &nodes {
            let begun = Arc::clone(&begun);
            actix::spawn(node.deliver_to(DeliveryOptions::default(), move |call: Call| {
                begun.lock().expect("no panic").push(call.message);
                async move {
                    match call.message {
                        (0..18, _) => pending().await,
                        (_, 2) if call.attempt == 1 => Err(Retry),
                        _ => Ok(()),
                    }
                }
            }));
        }
        // No claim ends within this time.
        Clock::start().sleep(Duration::from_secs(5)).await;
        let begun = begun.lock().expect("no panic");
        for tenant in 0..20 {
            let numbers = Vec::from_iter(begun.iter().filter(|call| call.0 == tenant).map(|call| call.1));
            let expected: &[u64] = if tenant < 18 { &[0] } else { &[0, 1, 2, 2, 3, 4] };
            assert_eq!(numbers, expected, "tenant {tenant}");
        }
    });
}

#[test]
fn key_that_hangs_while_all_places_are_taken_holds_only_its_own() {
    in_virtual_time(async {
        let raft = start(1).await.remove(0);
        for tenant in 0..10 {
            add(&raft, tenant, 0).await;
        }
        let options = DeliveryOptions::default().keyed_concurrency(2);
        actix::spawn(raft.deliver_to(options, async |call: Call| {
            Clock::start().sleep(Duration::from_secs(1)).await;
            if call.message.0 == 2 { pending().await } else { Ok(()) }
        }));
        let mut waiting = Vec::new();
        for wait_ms in [1_500, 1_000, 3_000] {
            Clock::start().sleep(Duration::from_millis(wait_ms)).await;
            waiting.push(raft.ask(AskOutbox::<(u64, u64)>::default()).await.expect("served").pending);
        }
        assert_eq!(waiting, [8, 6, 1]);
    });
}

#[test]
fn any_node_reports_the_reason_that_a_worker_of_another_has_given() {
    in_virtual_time(async {
        let nodes = start(3).await;
        let id = add(&nodes[0], 7, 0).await;
        actix::spawn(nodes[2].deliver_to(DeliveryOptions::default(), async |call: Call| {
            "x".parse::<u8>().map(drop).map_err(|error| call.retry.because(error))
        }));
        Clock::start().sleep(Duration::from_secs(5)).await;
        for node in &nodes {
            let outboxes = node.admin().outboxes_with_reasons().await.expect("served");
            let [failing] = &outboxes[0].failing_messages[..] else { panic!("{outboxes:?}") };
            assert_eq!(
                (failing.id, failing.ordering_key.as_deref(), failing.reason.as_deref()),
                (id, Some("7"), Some("invalid digit found in string"))
            );
        }
    });
}

#[test]
fn key_is_refused_while_a_member_limits_the_revision() {
    in_virtual_time(async {
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).commands_version_max(0);
        let raft = host.start(Hooks::default()).await.expect("it starts");
        assert_eq!(raft.add(1, 0).await.expect("served"), Err(PushError::NeedsUpgrade));
    });
}
