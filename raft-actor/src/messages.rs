//! State machines that handle actix messages, each in an impl of its own.
//!
//! Implement [`Update`] for each message that changes the state, and [`Answer`] for each one that reads it. Then list
//! them in [`replicated_actor!`](crate::replicated_actor), which implements [`StateMachine`]. Callers get the result type
//! of each message from [`RaftClient::call`](crate::RaftClient::call) and [`ask`](crate::RaftClient::ask), or from an
//! actor's address with [`Call`](crate::handle::Call) and [`Ask`](crate::handle::Ask).
//!
//! ```
//! use actix::Message;
//! use raft_actor::prelude::*;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Counter(u64);
//!
//! #[derive(Message, Serialize, Deserialize)]
//! #[rtype(result = "Option<u64>")]
//! struct Add(u64);
//!
//! #[derive(Message, Serialize, Deserialize)]
//! #[rtype(result = "bool")]
//! struct IsEven;
//!
//! impl Update<Add> for Counter {
//!     fn update(&mut self, Add(amount): Add, _: &mut ApplyContext<'_>) -> Option<u64> {
//!         self.0 = self.0.checked_add(amount)?;
//!         Some(self.0)
//!     }
//! }
//!
//! impl Answer<IsEven> for Counter {
//!     fn answer(&self, _: IsEven, _: &QueryContext) -> bool {
//!         self.0 % 2 == 0
//!     }
//! }
//!
//! replicated_actor!(Counter { commands { add: Add } queries { is_even: IsEven } });
//!
//! # #[actix_rt::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = LocalCluster::<Counter>::start(3).await?;
//! assert_eq!(cluster.node(1).call(Add(5)).await?, Some(5));
//! assert!(!cluster.node(2).addr().send(Ask(IsEven)).await??);
//! # Ok(())
//! # }
//! ```
//!
//! A message that is not listed is a compile error that names it:
//!
//! ```compile_fail,E0277
//! # use raft_actor::prelude::*;
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Nothing;
//! replicated_actor!(Nothing {});
//!
//! #[derive(actix::Message)]
//! #[rtype(result = "()")]
//! struct Reset;
//!
//! fn reset(raft: &RaftHandle<Nothing>) {
//!     raft.call(Reset); // `Nothing` does not handle the command `Reset`
//! }
//! # fn main() {}
//! ```

use actix::Message;

use crate::state_machine::{ApplyContext, QueryContext, StateMachine};

/// Handles a message that changes the state. The [rules of `apply`](StateMachine) hold for it.
#[diagnostic::on_unimplemented(message = "`{Self}` lacks `impl Update<{M}>`, which its commands or timers need")]
pub trait Update<M: Message> {
    /// Applies the message, on every member.
    fn update(&mut self, message: M, ctx: &mut ApplyContext<'_>) -> M::Result;
}

/// Handles a message that reads the state.
#[diagnostic::on_unimplemented(message = "`{Self}` lacks `impl Answer<{Q}>`, which its queries need")]
pub trait Answer<Q: Message> {
    /// Answers the message, on one member.
    fn answer(&self, query: Q, ctx: &QueryContext) -> Q::Result;
}

/// Says which command of a state machine a message is. [`replicated_actor!`](crate::replicated_actor) implements it. A
/// state machine with an enum of its own implements it by hand, and keeps its stored bytes.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle the command `{M}`",
    note = "list it under `commands` in `replicated_actor!`; if it is a query, send it with `ask`",
    note = "`deliver` needs the field of the outbox under `outboxes`"
)]
pub trait HandlesCommand<M: Message>: StateMachine {
    /// Returns the command for a message.
    fn wrap_command(message: M) -> Self::Command;

    /// Returns the result in a response, or `None` if it is the response to another message.
    fn unwrap_response(response: Self::Response) -> Option<M::Result>;
}

/// Says which query of a state machine a message is, as [`HandlesCommand`] does for commands.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle the query `{Q}`",
    note = "list it under `queries` in `replicated_actor!`; if it is a command, send it with `call`"
)]
pub trait HandlesQuery<Q: Message>: StateMachine {
    /// Returns the query for a message.
    fn wrap_query(query: Q) -> Self::Query;

    /// Returns the result in an answer, or `None` if it is the answer to another message.
    fn unwrap_answer(answer: Self::Answer) -> Option<Q::Result>;
}

/// Implements [`StateMachine`] for a state that handles [typed messages](crate::messages).
///
/// Every section is optional, but they come in this order:
///
/// ```text
/// replicated_actor!(Shop {
///     commands { order: Order, cancel: Cancel }    // NAME: TYPE, with impl Update<TYPE>
///     queries { stock: Stock }                     // NAME: TYPE, with impl Answer<TYPE>
///     timers { reminders }                         // FIELD, of type Timers<M>, with impl Update<M>
///     outboxes { mail: Mail }                      // FIELD: TYPE, for a field of type Outbox<TYPE>
///     methods { fn version(&self) -> u32 { 1 } }   // further methods of StateMachine
/// });
/// ```
///
/// The log stores each command under its NAME, and the steps of an outbox under its FIELD. So never change these. You may
/// rename the types and reorder the lists. The messages and their results need `Serialize` and `Deserialize`, and the
/// crate needs the dependency `serde` with the feature `derive`.
///
/// Each timer that is due gets a log entry of its own, in the order of the deadlines. Its result is dropped.
#[macro_export]
macro_rules! replicated_actor {
    ($state:ty {
        $(commands { $($command:ident: $command_type:ty),* $(,)? })?
        $(queries { $($query:ident: $query_type:ty),* $(,)? })?
        $(timers { $($timers:ident $(: $key:ty)?),* $(,)? })?
        $(outboxes { $($outbox:ident: $item:ty),* $(,)? })?
        $(methods { $($method:tt)* })?
    }) => {
        $crate::replicated_actor! {
            @implement $state;
            [$($($command: $command_type,)*)? $($($outbox: $crate::collections::OutboxStep<$item>,)*)?]
            [$($($query: $query_type,)*)? $($($outbox: $crate::collections::AskOutbox<$item>,)*)?]
            [$($($timers)*)?]
            [$($($outbox: $item,)*)?]
            $($($method)*)?
        }
    };
    (
        @implement $state:ty;
        [$($command:ident: $command_type:ty,)*]
        [$($query:ident: $query_type:ty,)*]
        [$($timers:ident)*]
        [$($outbox:ident: $item:ty,)*]
        $($method:tt)*
    ) => {
        #[allow(missing_docs, non_camel_case_types, private_interfaces, unreachable_code, unreachable_patterns, unreachable_pub)]
        #[allow(unused_variables, clippy::large_enum_variant, clippy::unit_arg)]
        const _: () = {
            use ::core::option::Option::{self, None, Some};
            use $crate::messages::support as __support;

            #[derive(::serde::Serialize, ::serde::Deserialize)]
            pub enum __Command {
                #[serde(rename = "$alarm")]
                __Alarm,
                $($command($command_type),)*
            }
            #[derive(::serde::Serialize, ::serde::Deserialize)]
            pub enum __Response {
                #[serde(rename = "$alarm")]
                __Alarm,
                $($command(<$command_type as __support::Message>::Result),)*
            }
            #[derive(::serde::Serialize, ::serde::Deserialize)]
            pub enum __Query {
                $($query($query_type),)*
            }
            #[derive(::serde::Serialize, ::serde::Deserialize)]
            pub enum __Answer {
                $($query(<$query_type as __support::Message>::Result),)*
            }

            impl $crate::StateMachine for $state {
                type Command = __Command;
                type Response = $crate::Stamped<__Response>;
                type Query = __Query;
                type Answer = __Answer;

                fn apply(&mut self, ctx: &mut $crate::ApplyContext<'_>, command: __Command) -> Self::Response {
                    let response = match command {
                        $(__Command::$command(message) => {
                            __Response::$command($crate::messages::Update::<$command_type>::update(self, message, ctx))
                        })*
                        __Command::__Alarm => {
                            $(self.$outbox.release_due(ctx);)*
                            let first = __support::earliest([$(self.$timers.next_deadline()),*]);
                            $(if self.$timers.next_deadline() == first {
                                if let Some(message) = self.$timers.pop_due(ctx) {
                                    let _ = $crate::messages::Update::update(self, message, ctx);
                                }
                                return ctx.stamp(__Response::__Alarm);
                            })*
                            __Response::__Alarm
                        }
                    };
                    ctx.stamp(response)
                }

                fn query(&self, query: __Query) -> __Answer {
                    $crate::StateMachine::query_at(self, &<$crate::QueryContext as ::core::default::Default>::default(), query)
                }

                fn query_at(&self, ctx: &$crate::QueryContext, query: __Query) -> __Answer {
                    match query {
                        $(__Query::$query(query) => {
                            __Answer::$query($crate::messages::Answer::<$query_type>::answer(self, query, ctx))
                        })*
                    }
                }

                fn alarm(&self, _: &$crate::QueryContext) -> Option<(::core::time::Duration, __Command)> {
                    let deadlines = [$(self.$timers.next_deadline(),)* $(self.$outbox.next_deadline(),)*];
                    Some((__support::earliest(deadlines)?, __Command::__Alarm))
                }

                fn alarms_due(&self, time: ::core::time::Duration) -> usize {
                    0 $(+ self.$timers.count_due(time))*
                }

                $($method)*
            }

            // With only one impl, the compiler would infer the type of every message, and not say that one is missing.
            impl $crate::messages::HandlesCommand<__support::NoMessage> for $state {
                fn wrap_command(message: __support::NoMessage) -> __Command {
                    match message {}
                }

                fn unwrap_response(_: Self::Response) -> Option<()> {
                    None
                }
            }

            impl $crate::messages::HandlesQuery<__support::NoMessage> for $state {
                fn wrap_query(query: __support::NoMessage) -> __Query {
                    match query {}
                }

                fn unwrap_answer(_: __Answer) -> Option<()> {
                    None
                }
            }

            $(impl $crate::messages::HandlesCommand<$command_type> for $state {
                fn wrap_command(message: $command_type) -> __Command {
                    __Command::$command(message)
                }

                fn unwrap_response(response: Self::Response) -> Option<<$command_type as __support::Message>::Result> {
                    match response.value {
                        __Response::$command(result) => Some(result),
                        _ => None,
                    }
                }
            })*

            $(impl $crate::messages::HandlesQuery<$query_type> for $state {
                fn wrap_query(query: $query_type) -> __Query {
                    __Query::$query(query)
                }

                fn unwrap_answer(answer: __Answer) -> Option<<$query_type as __support::Message>::Result> {
                    match answer {
                        __Answer::$query(result) => Some(result),
                        _ => None,
                    }
                }
            })*

            $(impl $crate::messages::Update<$crate::collections::OutboxStep<$item>> for $state {
                fn update(
                    &mut self,
                    step: $crate::collections::OutboxStep<$item>,
                    ctx: &mut $crate::ApplyContext<'_>,
                ) -> Option<$crate::collections::Delivery<$item>> {
                    self.$outbox.step(step, ctx)
                }
            }

            impl $crate::messages::Answer<$crate::collections::AskOutbox<$item>> for $state {
                fn answer(
                    &self,
                    _: $crate::collections::AskOutbox<$item>,
                    _: &$crate::QueryContext,
                ) -> $crate::collections::OutboxStatus {
                    self.$outbox.status()
                }
            })*
        };
    };
}

/// What the expansion of [`replicated_actor!`](crate::replicated_actor) uses.
#[doc(hidden)]
pub mod support {
    use std::time::Duration;

    pub use actix::Message;

    #[derive(Message)]
    #[rtype(result = "()")]
    pub enum NoMessage {}

    pub fn earliest<const N: usize>(deadlines: [Option<Duration>; N]) -> Option<Duration> {
        deadlines.into_iter().flatten().min()
    }
}
