use std::time::Duration;

use actix_web::web::{self, Json, Path};
use clap::Parser;
use raft_actor_entities::prelude::*;
use raft_actor_server::{BoxError, NodeOptions, Server};

#[replicated]
#[derive(Default)]
struct Cart {
    products: Vec<String>,
    expiry: Timers<cart::Expire>,
}

#[handlers]
impl Cart {
    fn add(&mut self, product: String, ctx: &mut ApplyContext<'_>) -> usize {
        self.expiry.set(cart::Expire, Duration::from_secs(86_400), ctx);
        self.products.push(product);
        self.products.len()
    }

    fn check_out(&mut self, ctx: &mut ApplyContext<'_>) {
        for product in self.products.drain(..) {
            ctx.send::<Product>(product, product::Sell { buyer: ctx.key().into() }); // once, and in order
        }
    }

    fn expire(&mut self, ctx: &mut ApplyContext<'_>) {
        ctx.delete();
    }

    fn contents(&self) -> Vec<String> {
        self.products.clone()
    }
}

#[replicated]
#[derive(Default)]
struct Product {
    buyers: Feed<String>,
}

#[handlers]
impl Product {
    fn sell(&mut self, buyer: String, ctx: &mut ApplyContext<'_>) {
        self.buyers.push(buyer, ctx);
    }

    fn buyers(&self, after: LogIndex) -> FeedPage<String> {
        self.buyers.after(after, |_buyer| true)
    }
}

#[sharded]
struct Shop {
    cart: Cart,
    product: Product,
}

async fn add(shop: Entities<Shop>, user: Path<String>, product: String) -> Result<Json<usize>, EntityError> {
    Ok(Json(shop.cart(user.as_str()).add(product).await?))
}

#[actix_web::main]
async fn main() -> Result<(), BoxError> {
    let server = Server::entities::<Shop>("shop", EntityOptions::new(16)); // 16 shards
    let node = server.embed(NodeOptions::parse(), "/admin").await?;
    Ok(node.serve(|node| node.app().route("/carts/{user}", web::post().to(add))).await?)
}

#[test]
fn a_checkout_sends_a_message() {
    use raft_actor_entities::HandlerEffects;

    let mut cart = Cart::default();
    let mut ctx = ApplyContext::for_test(1, Duration::ZERO).for_entity("ada");
    cart.add("tea".into(), &mut ctx);
    cart.check_out(&mut ctx);
    assert_eq!(ctx.sent::<Product, product::Sell>(), [("tea".into(), product::Sell { buyer: "ada".into() })]);
}

#[actix_web::test]
async fn a_checkout_reaches_the_product() -> Result<(), Box<dyn std::error::Error>> {
    use futures_util::StreamExt;

    let cluster = LocalEntityCluster::<Shop>::start(3, EntityOptions::new(4)).await?;
    let mut buyers = cluster.node(2).product("tea").follow(LogIndex::ZERO, |after| product::Buyers { after });
    let cart = cluster.node(1).cart("ada");
    cart.add("tea".into()).await?;
    assert_eq!(cart.contents().await?, ["tea"]);
    cart.check_out().await?;
    assert_eq!(buyers.next().await.expect("an event or an error")?.event, "ada");
    cluster.shutdown().await;
    Ok(())
}
