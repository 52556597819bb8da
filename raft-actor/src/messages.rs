//! State machines that handle actix messages, each in an impl of its own.
//!
//! The [attributes](crate::attributes) write all of this for you. Without them,
//! implement [`Update`] for each message that changes the state, and [`Answer`] for each one that reads it. Then list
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

#[cfg(doc)]
use crate::state_machine::StateMachine;
use crate::state_machine::{ApplyContext, QueryContext};

mod handles;

pub use handles::{HandlesCommand, HandlesQuery};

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

/// Implements [`StateMachine`] for a state that handles [typed messages](crate::messages).
///
/// The [attributes](crate::attributes) expand to this macro, and list the fields for you. A state with timers that are not listed does
/// not start, provided that serde saves it, and that it has no flattened field. Unlike the attributes, this macro leaves
/// [supervision](crate::HostBuilder::supervised) to the program.
///
/// Every section is optional, but they come in this order:
///
/// ```text
/// replicated_actor!(Shop {
///     commands { order: Order, cancel: Cancel }    // NAME: TYPE, with impl Update<TYPE>
///     queries { stock: Stock }                     // NAME: TYPE, with impl Answer<TYPE>
///     timers { ends, #[since(2)] reminders }       // FIELD, of type Timers<M>, with impl Update<M>
///     date_timers { nights }                       // the same for a FIELD of type DateTimers<M>; needs `needs_date_and_random`
///     unmanaged { drafts }                         // FIELD with timers that are plain data, and never fire
///     outboxes { mail: Mail }                      // FIELD: TYPE, for a field of type Outbox<TYPE>
///     feeds { sales }                              // FIELD, of type Feed<E>, whose events a maximum age or a purge removes
///     frees_space { cancel }                       // NAME of a command that only makes the state smaller
///     schema { 1, migrate(0 = to_cents) }          // the schema of the state, with its migrations
///     methods { fn version(&self) -> u32 { 2 } }   // further methods of StateMachine
/// });
/// ```
///
/// The log stores each command under its NAME, and the alarms of timers and the steps of an outbox under their FIELD. So
/// never change these. You may rename the types and reorder the lists. The messages and their results need `Serialize`
/// and `Deserialize`.
///
/// Each timer that is due gets a log entry of its own, in the order of the deadlines. Its result is dropped, and an `Err` is logged. Among equal
/// deadlines, fields come in the order of their names, and the timers of a field in the order in which they were set.
/// Timers and feeds with `#[since(N)]` act only once the group uses [version](StateMachine::version) N of its commands.
///
/// A leader whose disk is nearly full still takes the commands under [`frees_space`](StateMachine::frees_space), and
/// those of timers and outboxes.
///
/// [MIXED_BUILDS](crate::manual::guide::mixed_builds) shows how a running cluster gains a command, a timer or an
/// outbox. It also says what to keep as it is while a log contains alarms of version 0.1.1, which name no field.
#[macro_export]
macro_rules! replicated_actor {
    // Each local name begins with two underscores, because hygiene does not separate a variable from a user's unit struct or constant.
    (@measure $actor:ty, $kind:literal $name:ident: $call:expr) => {{
        use $crate::messages::support::kinds_of_results::*;
        static __SITE: $crate::messages::support::HandlerSite =
            $crate::messages::support::HandlerSite::new(::core::stringify!($actor), ::core::stringify!($name), $kind);
        let __began = __SITE.begin();
        let __returned = $crate::messages::support::Returned($call);
        __SITE.end(__began, (&__returned).is_error());
        __returned.0
    }};
    (@fire $actor:ty, $state:ident.$field:ident, $ctx:ident) => {
        if let ::core::option::Option::Some(__message) = $state.$field.pop_due($ctx)
            .filter(|__due| $crate::messages::support::begin_timer($ctx, ::core::stringify!($field), __due))
        {
            use $crate::messages::support::kinds_of_results::*;
            static __HAS_WARNED: ::core::sync::atomic::AtomicBool = ::core::sync::atomic::AtomicBool::new(false);
            let __name = ::core::any::type_name_of_val(&__message);
            let __result = $crate::replicated_actor!(
                @measure $actor, "timer" $field: $crate::messages::Update::update($state, __message, $ctx)
            );
            if (&$crate::messages::support::Returned(__result)).is_error() {
                $crate::messages::support::log_error_of_timer(__name, &__HAS_WARNED);
            }
        }
    };
    (@declaration $state:ty [$declaration:expr] $listed:tt) => { $declaration };
    (@declaration $state:ty [] [$($listed:ident)*]) => {
        || {
            #[allow(unused_imports)]
            use $crate::attributes::support::Otherwise as _;
            let _ = |__state: &$state| { $(let _ = &__state.$listed;)* };
            $crate::attributes::support::declare_listed(
                ::core::any::type_name::<$state>(),
                &[$(::core::stringify!($listed)),*],
                <$crate::attributes::support::Probe<$state>>::TIMER_FIELDS,
            )
        }
    };
    ($state:ty {
        $(@checked($checked:ty, $declaration:expr) @since { $($versions:tt)* } @actors { $($actors:tt)* })?
        $(commands { $($command:ident: $command_type:ty),* $(,)? })?
        $(queries { $($query:ident: $query_type:ty),* $(,)? })?
        $(timers { $($(#[since($since:expr)])? $timers:ident $(: $key:ty)?),* $(,)? })?
        $(date_timers { $($(#[since($dates_since:expr)])? $dates:ident),* $(,)? })?
        $(unmanaged { $($unmanaged:ident),* $(,)? })?
        $(outboxes { $($outbox:ident: $item:ty),* $(,)? })?
        $(feeds { $($(#[since($feed_since:expr)])? $feed:ident),* $(,)? })?
        $(frees_space { $($freeing:ident),* $(,)? })?
        $(schema { $($schema:tt)* })?
        $(methods { $($method:tt)* })?
    }) => {
        $crate::replicated_actor! {
            @implement $state [$($checked)?] [$($declaration)?] [$($crate::migrations::schema!($($schema)*))?];
            [$($($command: $command_type,)*)? $($($outbox: $crate::collections::OutboxStep<$item>,)*)?]
            [$($($query: $query_type,)*)? $($($outbox: $crate::collections::AskOutbox<$item>,)*)?]
            [$($($timers: [$($since)?],)*)?]
            [$($($dates: [$($dates_since)?],)*)?]
            [$($($outbox: $item,)*)?]
            [$($($feed: [$($feed_since)?],)*)?]
            [$($($freeing)*)?]
            [$($($unmanaged)*)?]
            [$($($versions)*)?]
            [$($($actors)*)?]
            $($($method)*)?
        }
    };
    (
        @implement $state:ty [$($checked:ty)?] [$($declaration:expr)?] [$($schema:expr)?];
        [$($command:ident: $command_type:ty,)*]
        [$($query:ident: $query_type:ty,)*]
        [$($timers:ident: [$($since:expr)?],)*]
        [$($dates:ident: [$($dates_since:expr)?],)*]
        [$($outbox:ident: $item:ty,)*]
        [$($feed:ident: [$($feed_since:expr)?],)*]
        [$($freeing:ident)*]
        [$($unmanaged:ident)*]
        [$($versioned:ident: $version:expr),*]
        [$(($actor:ident: $actor_type:ty, $field:ty, $variant:ident, $stored:literal, { $($impls:tt)* }))*]
        $($method:tt)*
    ) => {
        #[allow(
            missing_docs,
            non_camel_case_types,
            private_interfaces,
            unreachable_code,
            unreachable_patterns,
            unreachable_pub
        )]
        #[allow(unused_variables, clippy::large_enum_variant, clippy::unit_arg)]
        const _: () = {
            use ::core::option::Option::{self, None, Some};
            use $crate::messages::support as __support;
            use $crate::nested::support as __nested;

            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __Command {
                #[serde(rename = "$alarm")]
                __Alarm,
                #[serde(rename = "$timers")]
                __Timers(::std::vec::Vec<__TimerField>),
                $($command($command_type),)*
                $(#[serde(rename = $stored)] $variant(__nested::Command<$actor_type>),)*
            }
            #[derive(Clone, Copy, __support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __TimerField {
                $($timers,)*
                $($dates,)*
            }
            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __Response {
                #[serde(rename = "$alarm")]
                __Alarm,
                $($command(<$command_type as __support::Message>::Result),)*
                $(#[serde(rename = $stored)] $variant(__nested::Response<$actor_type>),)*
            }
            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __Query {
                $($query($query_type),)*
                $(#[serde(rename = $stored)] $variant(__nested::Query<$actor_type>),)*
            }
            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __Answer {
                $($query(<$query_type as __support::Message>::Result),)*
                $(#[serde(rename = $stored)] $variant(__nested::Answer<$actor_type>),)*
            }

            const __HAS_ACTORS: bool = !<[&str]>::is_empty(&[$($stored),*]);
            $($($impls)*)*

            /// Returns the fields with timers that fire in this version of commands, in the order of the list.
            fn __listed_timers(__version: u32) -> impl ::core::iter::Iterator<Item = (&'static str, __TimerField)> {
                let __listed: &[(&str, __TimerField, &[u32])] = const {
                    &[
                        $((::core::stringify!($timers), __TimerField::$timers, &[$($since)?]),)*
                        $((::core::stringify!($dates), __TimerField::$dates, &[$($dates_since)?]),)*
                    ]
                };
                let __fires = move |(.., __since): &&(_, _, &[u32])| __support::has_begun(__version, __since);
                __listed.iter().filter(__fires).map(|(__name, __field, _)| (*__name, *__field))
            }

            fn __next_deadline(
                __state: &$state, __field: __TimerField, __ctx: &$crate::QueryContext
            ) -> Option<::core::time::Duration> {
                $(let __state: &$checked = __state;)?
                match __field {
                    $(__TimerField::$timers => __state.$timers.next_deadline(),)*
                    $(__TimerField::$dates => __state.$dates.due_since(__ctx),)*
                }
            }

            /// Applies an alarm: ends the delays of outboxes, ages feeds, and fires the earliest due timer of these fields.
            fn __ring(
                __state: &mut $state, __fields: &[__TimerField], __ctx: &mut $crate::ApplyContext<'_>
            ) -> __Response {
                // If the attributes have reported a mistake, this type is unknown, and causes no further error.
                $(let __state: &mut $checked = __state;)?
                $(__state.$outbox.release_due(__ctx);)*
                $(if __support::has_begun(__ctx.version(), &[$($feed_since)?]) {
                    __state.$feed.forget_due(__ctx);
                })*
                let __present = __support::present_of(__ctx);
                let __date = |__field| match __field {
                    $(__TimerField::$timers => None,)*
                    $(__TimerField::$dates => __state.$dates.first_date(),)*
                };
                let __deadline = |__field| __next_deadline(__state, __field, &__present);
                let __first = __support::earliest_field(__fields, __deadline, __date);
                let __fired_date = __first.and_then(__date);
                $($crate::attributes::support::set_firing(&mut __state.$dates, __fired_date, &__present);)*
                match __first {
                    $(Some(__TimerField::$timers) => {
                        __support::identify_timer(
                            __ctx,
                            &|| __state.$timers.next_deadline().map(|__at| (__at, __state.$timers.count_due(__at)))
                        );
                        $crate::replicated_actor!(@fire $state, __state.$timers, __ctx);
                    })*
                    $(Some(__TimerField::$dates) => {
                        $crate::attributes::support::identify_date_timer(__ctx, &__state.$dates);
                        $crate::replicated_actor!(@fire $state, __state.$dates, __ctx);
                    })*
                    _ => {}
                }
                $($crate::attributes::support::set_firing(&mut __state.$dates, None, &__present);)*
                __Response::__Alarm
            }

            impl $crate::StateMachine for $state {
                type Command = __Command;
                type Response = $crate::Stamped<__Response>;
                type Query = __Query;
                type Answer = __Answer;

                const HOOKS: $crate::extension::Hooks<Self> = {
                    let mut __hooks = $crate::extension::Hooks::<Self>::DEFAULT;
                    __hooks.declaration = $crate::replicated_actor!(
                        @declaration $state [$($declaration)?] [$($timers)* $($dates)* $($unmanaged)*]
                    );
                    $(__hooks.schema = $schema;)?
                    if __HAS_ACTORS || !<[u32]>::is_empty(&[$($version),*]) {
                        __hooks.needed_version = Some(|__command| match __command {
                            $(__Command::$versioned(_) => $version,)*
                            $(__Command::$variant(__command) => __nested::needed_version::<$field>(__command),)*
                            _ => 0,
                        });
                    }
                    __hooks.is_taken_on_low_disk = |__command| match __command {
                        __Command::__Alarm | __Command::__Timers(_)
                            $(| __Command::$outbox(_))* $(| __Command::$freeing(_))* => true,
                        $(__Command::$variant(__command) => __nested::is_taken_on_low_disk::<$field>(__command),)*
                        _ => <Self as $crate::StateMachine>::frees_space(__command),
                    };
                    __hooks.needs_revision = || {
                        !<[&str]>::is_empty(&[$(::core::stringify!($timers),)* $(::core::stringify!($outbox),)*])
                            $(|| __nested::needs_revision::<$field>())*
                    };
                    __hooks.pass_on_outboxes = |__state, __heir| {
                        false $(| __support::pass_on(
                            __state.$outbox.status().pending, &mut __state.$outbox, &mut __heir.$outbox
                        ))*
                    };
                    __hooks.report_backlog = |__state, __ctx, __backlog| {
                        $(__state.$outbox.report(::core::stringify!($outbox), __ctx, __backlog);)*
                        $(__nested::report_backlog::<$field>(&__state.$actor, __ctx, __backlog);)*
                    };
                    __hooks.erase_history = |__state, __ctx, __through| {
                        $(if __support::has_begun(__ctx.version(), &[$($feed_since)?]) {
                            __state.$feed.forget_through(__through);
                        })*
                        $(__nested::erase_history::<$field>(&mut __state.$actor, __ctx, __through);)*
                    };
                    __hooks.first_date = |__state, __ctx| {
                        __support::earliest_date([
                            $(if __support::has_begun(__ctx.version(), &[$($dates_since)?]) {
                                __state.$dates.first_date()
                            } else {
                                None
                            },)*
                            $(__nested::first_date::<$field>(&__state.$actor, __ctx),)*
                        ])
                    };
                    __hooks.dates_due = |__state, __ctx| {
                        0 $(+ __state.$dates.count_due(__ctx))*
                            $(+ __nested::dates_due::<$field>(&__state.$actor, __ctx))*
                    };
                    __hooks.nested_actors =
                        Some(|__state| ::std::vec![$(__nested::outline::<$field>(&__state.$actor)),*]);
                    __hooks
                };

                fn apply(&mut self, __ctx: &mut $crate::ApplyContext<'_>, __command: __Command) -> Self::Response {
                    $(if let __Command::$outbox(_) = &__command {
                        __support::record_worker_step(__ctx);
                    })*
                    let __response = match __command {
                        $(__Command::$command(__message) => {
                            __Response::$command($crate::replicated_actor!(
                                @measure $state, "command" $command:
                                $crate::messages::Update::<$command_type>::update(self, __message, __ctx)
                            ))
                        })*
                        __Command::__Alarm => {
                            let __fields = __support::unnamed_fields(__listed_timers(__ctx.version()), __ctx);
                            __ring(self, &__fields, __ctx)
                        }
                        __Command::__Timers(__fields) => __ring(self, &__fields, __ctx),
                        $(__Command::$variant(__command) => {
                            __Response::$variant(__nested::apply::<$field>(&mut self.$actor, __ctx, __command))
                        })*
                    };
                    if __nested::has_told(__ctx) {
                        __nested::apply_told(self, __ctx, &[$(__nested::receiver::<$field>()),*]);
                    }
                    __ctx.stamp(__response)
                }

                fn query(&self, __query: __Query) -> __Answer {
                    $crate::StateMachine::query_at(
                        self, &<$crate::QueryContext as ::core::default::Default>::default(), __query
                    )
                }

                fn query_at(&self, __ctx: &$crate::QueryContext, __query: __Query) -> __Answer {
                    match __query {
                        $(__Query::$query(__query) => {
                            __Answer::$query($crate::replicated_actor!(
                                @measure $state, "query" $query:
                                $crate::messages::Answer::<$query_type>::answer(self, __query, __ctx)
                            ))
                        })*
                        $(__Query::$variant(__query) => {
                            __Answer::$variant(
                                <$actor_type as $crate::StateMachine>::query_at(&self.$actor, __ctx, __query)
                            )
                        })*
                    }
                }

                fn alarm(&self, __ctx: &$crate::QueryContext) -> Option<(::core::time::Duration, __Command)> {
                    let __timers = __listed_timers(__ctx.version())
                        .filter_map(|(_, __field)| __next_deadline(self, __field, __ctx))
                        .min();
                    let __deadline = __support::earliest([
                        __timers,
                        $(self.$outbox.next_deadline(),)*
                        $(if __support::has_begun(__ctx.version(), &[$($feed_since)?]) {
                            self.$feed.next_deadline()
                        } else {
                            None
                        },)*
                    ]);
                    let __alarm = __deadline.map(|__deadline| {
                        let __has_timers = |__field| __next_deadline(self, __field, __ctx).is_some();
                        let __fields = __support::fields_to_name(__listed_timers(__ctx.version()), __has_timers, __ctx);
                        (__deadline, __fields.map_or(__Command::__Alarm, __Command::__Timers))
                    });
                    $(let __alarm = __nested::earlier_alarm::<$field>(__alarm, &self.$actor, __ctx);)*
                    __alarm
                }

                fn alarms_due(&self, __time: ::core::time::Duration) -> usize {
                    let __state $(: &$checked)? = self;
                    // An alarm fires the timers of one actor.
                    match if __HAS_ACTORS { __nested::latest_alarm(self) } else { None } {
                        $(Some(__Command::$variant(_)) =>
                            <$actor_type as $crate::StateMachine>::alarms_due(&self.$actor, __time),)*
                        _ => 0 $(+ __state.$timers.count_due(__time))*,
                    }
                }

                fn erase_history(&mut self, __through: $crate::LogIndex) {
                    let __ctx = __support::in_last_version();
                    (const { <Self as $crate::StateMachine>::HOOKS.erase_history })(self, &__ctx, __through);
                }

                $($method)*
            }

            // With only one impl, the compiler would infer the type of every message, and not say that one is missing.
            impl $crate::messages::HandlesCommand<__support::NoMessage> for $state {
                fn wrap_command(__message: __support::NoMessage) -> __Command {
                    match __message {}
                }

                fn unwrap_response(_: Self::Response) -> Option<()> {
                    None
                }
            }

            impl $crate::messages::HandlesQuery<__support::NoMessage> for $state {
                fn wrap_query(__query: __support::NoMessage) -> __Query {
                    match __query {}
                }

                fn unwrap_answer(_: __Answer) -> Option<()> {
                    None
                }
            }

            $(impl $crate::messages::HandlesCommand<$command_type> for $state {
                fn wrap_command(__message: $command_type) -> __Command {
                    __Command::$command(__message)
                }

                fn command_name() -> &'static str {
                    ::core::stringify!($command)
                }

                fn index_of(__response: &Self::Response) -> Option<$crate::LogIndex> {
                    Some(__response.index)
                }

                #[inline]
                fn unwrap_command(__command: __Command) -> Option<$command_type> {
                    if let __Command::$command(__message) = __command { Some(__message) } else { None }
                }

                fn unwrap_response(
                    __response: Self::Response
                ) -> Option<<$command_type as __support::Message>::Result> {
                    match __response.value {
                        __Response::$command(__result) => Some(__result),
                        _ => None,
                    }
                }
            })*

            $(impl $crate::messages::HandlesQuery<$query_type> for $state {
                fn wrap_query(__query: $query_type) -> __Query {
                    __Query::$query(__query)
                }

                fn query_name() -> &'static str {
                    ::core::stringify!($query)
                }

                fn unwrap_answer(__answer: __Answer) -> Option<<$query_type as __support::Message>::Result> {
                    match __answer {
                        __Answer::$query(__result) => Some(__result),
                        _ => None,
                    }
                }
            })*

            $(impl $crate::messages::Update<$crate::collections::OutboxStep<$item>> for $state {
                fn update(
                    &mut self,
                    __step: $crate::collections::OutboxStep<$item>,
                    __ctx: &mut $crate::ApplyContext<'_>,
                ) -> Option<$crate::collections::Delivery<$item>> {
                    self.$outbox.step(__step, __ctx)
                }
            }

            impl $crate::messages::Answer<$crate::collections::AskOutbox<$item>> for $state {
                fn answer(
                    &self,
                    __query: $crate::collections::AskOutbox<$item>,
                    _: &$crate::QueryContext,
                ) -> $crate::collections::OutboxStatus {
                    self.$outbox.answer(__query)
                }
            })*
        };
    };
}

#[doc(hidden)]
pub mod support;
