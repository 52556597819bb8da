//! The shop of the guide: carts with a timer each, and products with a feed each.

use std::time::Duration;

use actix::Message;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

const PRODUCTS: u64 = 1_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Cart {
    products: Vec<String>,
    expiry: Timers<Expire>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Product {
    buyers: Feed<String>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub(super) struct Add(String);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct CheckOut;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Expire;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<String>")]
pub(super) struct Contents;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct SoldTo(pub(super) String);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<String>")]
pub(super) struct BuyersAfter(pub(super) LogIndex);

impl Add {
    pub(super) fn of(number: u64) -> Self {
        Self(format!("product-{}", number % PRODUCTS))
    }
}

impl Update<Add> for Cart {
    fn update(&mut self, Add(product): Add, ctx: &mut ApplyContext<'_>) -> usize {
        self.expiry.set(Expire, Duration::from_secs(86_400), ctx);
        self.products.push(product);
        self.products.len()
    }
}

impl Update<CheckOut> for Cart {
    fn update(&mut self, _: CheckOut, ctx: &mut ApplyContext<'_>) {
        for product in self.products.drain(..) {
            ctx.send::<Product>(product, SoldTo(ctx.key().to_owned()));
        }
    }
}

impl Update<Expire> for Cart {
    fn update(&mut self, _: Expire, ctx: &mut ApplyContext<'_>) {
        ctx.delete();
    }
}

impl Answer<Contents> for Cart {
    fn answer(&self, _: Contents, _: &QueryContext) -> Vec<String> {
        self.products.clone()
    }
}

impl Update<SoldTo> for Product {
    fn update(&mut self, SoldTo(buyer): SoldTo, ctx: &mut ApplyContext<'_>) {
        self.buyers.push(buyer, ctx);
    }
}

impl Answer<BuyersAfter> for Product {
    fn answer(&self, BuyersAfter(after): BuyersAfter, _: &QueryContext) -> FeedPage<String> {
        self.buyers.after(after, |_| true)
    }
}

replicated_actor!(Cart { commands { add: Add, check_out: CheckOut } queries { contents: Contents } timers { expiry } });
replicated_actor!(Product { commands { sold_to: SoldTo } queries { buyers_after: BuyersAfter } });
