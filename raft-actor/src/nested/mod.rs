//! Several actors on one node: a field with `#[actor]` holds a further [replicated actor](crate::attributes).
//!
//! [SEVERAL_ACTORS](crate::manual::guide::several_actors) is the guide.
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
//!
//! # Special cases
//! - Only the options of the root count. So a nested actor has no higher `version`, no `supervised = false`, no method with
//!   `#[state_machine]`, and no field with `#[actor]`. An entity has no field with `#[actor]` either.
//! - `ctx.version()` is the root's version, also in a nested actor. To change a nested actor's rule, give both a version that the root has
//!   not had yet, and test for that.
//! - A cluster that runs already gives a new actor its `Default`, and not the value from the root's constructor.
//! - A node warns of these two mistakes at the first start of the new build. It compares with the build that it has run before, so a node
//!   with an empty data directory, or one that has run 0.1.5 until then, cannot warn. Nor can it know the first value of a field with
//!   serde's `rename`, `alias`, `flatten` or a function for its `default`.
//! - The root must be a `#[replicated]` struct with named fields. A tuple struct or a handwritten `StateMachine` can have no field
//!   with `#[actor]`.
//! - Without `#[actor]`, a field is plain data. The node does not start if such a field hides timers, an outbox or a feed.
//! - Two fields may have the same type. To [tell](Tell::tell) one of them, name the field:
//!   `ctx.tell::<Site>(site::ToSales(message))`. Such an actor can still tell itself, unless the root has called it as a method.
//! - An outbox of a nested actor has a name such as `limiter.floods`, also for `raftctl jobs`. Its
//!   [`Delivery::key`](crate::collections::Delivery::key) begins with that name. The keys of the root's outboxes stay as they are.
//! - An actor usually has a module of its own, such as `mod limits`. Make its struct `pub` there. Its messages are then
//!   `limits::limiter::Admit`, and its routes take `ActorRef<crate::lobby::ToLimiter>`.
//!
//! # Adding an actor with a version
//! Unless the program runs one build at a time, a new actor needs a
//! [version](crate::manual::guide::mixed_builds#adding-a-command):
//!
//! ```text
//! -#[replicated]
//! +#[replicated(version = 1)]
//!  struct Lobby {
//!      players: Vec<String>,
//! +    #[actor]
//! +    #[since(1)]
//! +    limiter: Limiter,
//!  }
//!
//!  #[handlers]
//!  impl Lobby {
//!      fn join(&mut self, player: String, ctx: &mut ApplyContext<'_>) -> bool {
//! +        if ctx.version() >= 1 && !self.limiter.admit(player.clone(), ctx) {
//! +            return false;
//! +        }
//!          self.players.push(player);
//!          true
//!      }
//! +
//! +    #[since(1)]
//! +    fn kick(&mut self, player: String) { .. }
//!  }
//! ```
//!
//! Until all members run this build, the limiter's commands and `kick` fail with `unknown_to_leader` (503), and change nothing.
//! Messages that are told to them are dropped, because the old build sends none either. Only a direct call, as in `join`, has to
//! test the version. The limiter's workers on the nodes may start at once, but release remote clients last.

mod actor_ref;
mod field;
#[doc(hidden)]
pub mod support;
mod tell;

pub use actor_ref::ActorRef;
pub use field::ActorField;
pub use tell::{MessageOf, Tell};
