//! Counts the heap of the guide's shop. It is a program of its own, so that no other test allocates meanwhile.

use std::time::Duration;

use actix::Message;
use futures_util::future::try_join_all;
use peak_alloc::PeakAlloc;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

const COUNT: usize = 20_000;
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Cart {
    products: Vec<String>,
    expiry: Timers<Fill>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Product {
    buyers: Feed<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Fill;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Count;

impl Update<Count> for Cart {
    fn update(&mut self, _: Count, _: &mut ApplyContext<'_>) -> usize {
        self.products.len()
    }
}

impl Update<Fill> for Cart {
    fn update(&mut self, _: Fill, ctx: &mut ApplyContext<'_>) {
        self.expiry.set(Fill, Duration::from_secs(86_400), ctx);
        self.products.push("tea".to_owned());
    }
}

impl Update<Fill> for Product {
    fn update(&mut self, _: Fill, ctx: &mut ApplyContext<'_>) {
        ["ada", "bob", "eve"].into_iter().for_each(|buyer| self.buyers.push(buyer.to_owned(), ctx));
    }
}

replicated_actor!(Cart { commands { fill: Fill, count: Count } timers { expiry } });
replicated_actor!(Product { commands { fill: Fill } });
entities!(Shop { cart: Cart, product: Product });

#[actix_rt::test]
async fn entities_are_small_and_snapshots_and_digests_add_little() -> Result<(), Box<dyn std::error::Error>> {
    let data = tempfile::tempdir()?;
    let host = RaftHost::builder().node(1).data_dir(data.path()).log_segment_bytes(1 << 20).log_cache_bytes(16 << 10);
    let host = host.transport(LocalNetwork::default().transport(1)).peers([(1, "local:1")]).found_if_empty();
    let host = EntityHost::<Shop>::start(host, EntityOptions::new(8)).await?;
    host.admin().wait_until_balanced().await?;
    let shop = host.entities().with_timeout(PATIENCE);
    for name in ["cart", "product"] {
        let before = HEAP.current_usage();
        for first in (0..COUNT).step_by(200) {
            let fill = |key: usize| match name {
                "cart" => shop.entity::<Cart>(key.to_string()).call(Fill),
                _ => shop.entity::<Product>(key.to_string()).call(Fill),
            };
            try_join_all((first..first + 200).map(fill)).await?;
        }
        let bytes = (HEAP.current_usage() - before) / COUNT;
        println!("a {name} takes {bytes} bytes");
        assert!(bytes <= 400);
    }
    let before = HEAP.current_usage();
    for first in (0..COUNT).step_by(200) {
        let count = |key: usize| shop.entity::<Cart>(key.to_string()).once(Some(format!("{key:036}"))).call(Count);
        try_join_all((first..first + 200).map(count)).await?;
    }
    let bytes = HEAP.current_usage().saturating_sub(before) / COUNT;
    println!("an idempotency key takes {bytes} bytes");
    assert!(bytes <= 125);
    let members = host.admin().host().admins();
    let before = HEAP.current_usage();
    HEAP.reset_peak_usage();
    try_join_all(members.iter().map(|member| member.with_timeout(PATIENCE).snapshot())).await?;
    try_join_all(members.iter().map(|member| member.with_timeout(PATIENCE).check_state())).await?;
    let added = HEAP.peak_usage() - before;
    println!("snapshots and digests add {added} to {before} bytes");
    assert!(added <= before / 4);
    Ok(())
}
