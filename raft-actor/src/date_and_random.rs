//! Calendar time and random numbers for handlers. They are the same on all members, and in every replay.
//!
//! Declare the need with `#[replicated(date_and_random)]`. The context then has the methods of [`DateAndRandom`]:
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::time::SystemTime;
//!
//! use raft_actor::prelude::*;
//!
//! #[replicated(date_and_random)]
//! #[derive(Default)]
//! struct Tickets {
//!     sold_at: BTreeMap<u64, SystemTime>,
//! }
//!
//! #[handlers]
//! impl Tickets {
//!     fn sell(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
//!         let code = ctx.random().u64();
//!         self.sold_at.insert(code, ctx.now());
//!         code
//!     }
//! }
//!
//! # #[actix_rt::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = LocalCluster::<Tickets>::start(3).await?;
//! assert_ne!(cluster.node(1).sell().await?, cluster.node(2).sell().await?);
//! # Ok(())
//! # }
//! ```
//!
//! [`DateTimers`] call a handler at a date.
//!
//! An entity takes the same option. A state machine without the attributes implements
//! [`needs_date_and_random`](crate::StateMachine::needs_date_and_random).
//! [STATE_MACHINES](crate::manual::guide::state_machines#dates-and-random-numbers) is the guide.

pub use crate::collections::date_timers::DateTimers;
pub use crate::state_machine::date_and_random::DateAndRandom;
pub use crate::state_machine::random::Random;
