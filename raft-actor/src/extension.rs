//! What a wrapper has to pass on. Few applications need any of it.
//!
//! A state machine that wraps or contains others passes on their [`Hooks`]. A client that wraps another passes on its [`DeliveryHost`]
//! and the reads that [observe](crate::RaftClient::observe) a query.
//!
//! ```
//! use raft_actor::{extension::Hooks, prelude::*};
//! # #[derive(Clone, serde::Serialize, serde::Deserialize)]
//! struct Mailer(Outbox<String>);
//!
//! impl StateMachine for Mailer {
//!     const HOOKS: Hooks<Self> = {
//!         let mut hooks = Hooks::<Self>::DEFAULT;
//!         hooks.report_backlog = |mailer, ctx, backlog| mailer.0.report("mails", ctx, backlog);
//!         hooks
//!     };
//! #   type Command = (); type Response = (); type Query = (); type Answer = ();
//! #   fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}
//! #   fn query(&self, (): ()) {}
//! }
//! ```

pub use crate::client::delivery::DeliveryHost;
pub use crate::state_machine::backlog::Backlog;
pub use crate::state_machine::hooks::{Declaration, Hooks};
