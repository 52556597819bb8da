//! Workers that obey a provider's `Retry-After`, and the keys that they give it. The tests run in virtual time.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::Message;
use raft_actor::collections::RetryTime;
use raft_actor::internal::clock::Clock;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Serialize};

use crate::support::{host_on_this_thread, in_virtual_time};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    charges: Outbox<u32>,
    refunds: Outbox<u64>,
}

/// Pushes a message into each outbox.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Order;

impl Update<Order> for Shop {
    fn update(&mut self, _: Order, ctx: &mut ApplyContext<'_>) {
        self.charges.push(0, ctx).expect("there are few");
        self.refunds.push(0, ctx).expect("there are few");
    }
}

replicated_actor!(Shop { commands { order: Order } outboxes { charges: u32, refunds: u64 } });

async fn shop_with(orders: usize) -> RaftHandle<Shop> {
    let raft = host_on_this_thread(&LocalNetwork::default(), 1, 1).start(Shop::default()).await.expect("starts");
    for _ in 0..orders {
        raft.call(Order).await.expect("served");
    }
    raft
}

/// Records the plain and the named key of each call.
#[derive(Clone, Default)]
struct Provider(Arc<Mutex<Vec<(String, String)>>>);

impl Provider {
    /// The first call of this provider fails with `refuse`.
    fn call<M>(&self, delivery: &Delivery<M>, refuse: fn(&RetryTime) -> Retry) -> Result<(), Retry> {
        let mut calls = self.0.lock().expect("no panic");
        calls.push((delivery.key(), delivery.named_key()));
        if calls.len() == 1 { Err(refuse(&delivery.retry)) } else { Ok(()) }
    }

    fn serve_charges(&self, raft: &RaftHandle<Shop>, options: DeliveryOptions, refuse: fn(&RetryTime) -> Retry) {
        let provider = self.clone();
        actix::spawn(raft.deliver_to(options, move |charge: Delivery<u32>| ready(provider.call(&charge, refuse))));
    }

    fn serve_refunds(&self, raft: &RaftHandle<Shop>, options: DeliveryOptions) {
        let provider = self.clone();
        actix::spawn(raft.deliver_to(options, move |refund: Delivery<u64>| ready(provider.call(&refund, |_| Retry))));
    }

    async fn calls_after(&self, duration: Duration) -> usize {
        Clock::start().sleep(duration).await;
        self.0.lock().expect("no panic").len()
    }
}

#[test]
fn after_delays_one_job_and_all_after_delays_all() {
    type Refuse = fn(&RetryTime) -> Retry;
    let cases: [(Refuse, usize); 2] =
        [(|retry| retry.after(10 * MINUTE), 5), (|retry| retry.all_after(10 * MINUTE), 1)];
    for (refuse, calls_within_the_delay) in cases {
        in_virtual_time(async move {
            let provider = Provider::default();
            let raft = shop_with(5).await;
            provider.serve_charges(&raft, DeliveryOptions::default(), refuse);
            assert_eq!(provider.calls_after(9 * MINUTE).await, calls_within_the_delay);
            assert_eq!(provider.calls_after(3 * MINUTE).await, 6);
        });
    }
}

#[test]
fn pause_covers_the_workers_with_clones_of_the_options_and_no_others() {
    for (is_clone, calls_within_the_delay) in [(true, 1), (false, 3)] {
        in_virtual_time(async move {
            let provider = Provider::default();
            let raft = shop_with(2).await;
            let options = DeliveryOptions::default();
            provider.serve_charges(&raft, options.clone(), |retry| retry.all_after(10 * MINUTE));
            assert_eq!(provider.calls_after(MINUTE).await, 1);
            provider.serve_refunds(&raft, if is_clone { options } else { DeliveryOptions::default() });
            assert_eq!(provider.calls_after(8 * MINUTE).await, calls_within_the_delay);
            assert_eq!(provider.calls_after(3 * MINUTE).await, 5);
        });
    }
}

#[test]
fn pause_delays_neither_the_stop_nor_the_end_of_its_delivery() {
    in_virtual_time(async {
        let raft = shop_with(2).await;
        let refuse = |charge: Delivery<u32>| ready(Err(charge.retry.all_after(Duration::MAX)));
        let delivery = actix::spawn(raft.deliver_to(DeliveryOptions::default(), refuse));
        raft.ask_until(AskOutbox::<u32>::default(), |status| status.failing == 1).await.expect("served");
        let stop = actix::spawn(raft.shutdown());
        Clock::start().sleep(Duration::from_secs(2)).await;
        assert!(stop.is_finished() && delivery.is_finished());
    });
}

#[test]
fn named_key_differs_between_outboxes_and_stays_between_attempts() {
    in_virtual_time(async {
        let provider = Provider::default();
        let raft = shop_with(1).await;
        provider.serve_charges(&raft, DeliveryOptions::default(), |_| Retry);
        assert_eq!(provider.calls_after(MINUTE).await, 2);
        provider.serve_refunds(&raft, DeliveryOptions::default());
        assert_eq!(provider.calls_after(MINUTE).await, 3);
        let calls = provider.0.lock().expect("no panic");
        let key = &calls[0].0;
        assert_eq!(*calls, ["charges", "charges", "refunds"].map(|name| (key.clone(), format!("{name}-{key}"))));
    });
}
