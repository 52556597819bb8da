//! Several actors on one node: a field with `#[actor]` holds a further [replicated actor](crate::attributes).
//!
//! [SEVERAL_ACTORS](crate::manual::guide::several_actors) is the guide. The prelude has nothing of this module, because a program may
//! have a method `tell` of its own.
//!
//! ```
//! use raft_actor::prelude::*;
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Counter(u64);
//!
//! #[handlers]
//! impl Counter {
//!     fn add(&mut self, amount: u64) -> u64 {
//!         self.0 += amount;
//!         self.0
//!     }
//! }
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Site {
//!     #[actor]
//!     visits: Counter,
//!     #[actor]
//!     sales: Counter,
//! }
//!
//! #[handlers]
//! impl Site {}
//!
//! # #[actix_rt::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = LocalCluster::<Site>::start(3).await?;
//! assert_eq!(cluster.node(1).visits().add(5).await?, 5);
//! assert_eq!(cluster.node(2).addr().send(Call(site::ToSales(counter::Add { amount: 1 }))).await??, 1);
//! # Ok(())
//! # }
//! ```

mod actor_ref;
mod field;
#[doc(hidden)]
pub mod support;
mod tell;

pub use actor_ref::ActorRef;
pub use field::ActorField;
pub use tell::{MessageOf, Tell};
