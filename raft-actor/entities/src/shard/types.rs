//! Declares the entity types of an application.

use bytes::Bytes;
use raft_actor::StateMachine;
use raft_actor::internal::remote;
use raft_actor::internal::remote::BadCommand;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::any_table::AnyTable;
use super::turn::Turn;
use crate::protocol::{Key, Refusal};

/// A replicated actor of which there is one for each key. Only [`#[sharded]`](crate::sharded) and [`entities!`](crate::entities) implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an entity type",
    note = "list it in your `#[sharded]` struct"
)]
pub trait Entity: StateMachine + Clone + Default + Serialize + DeserializeOwned + Sync {
    /// All entity types of the application.
    type Types: EntityTypes;
    /// The name under which entities of this type are stored.
    const NAME: &'static str;

    #[doc(hidden)]
    fn wrap(command: Self::Command) -> <Self::Types as EntityTypes>::Command;
    #[doc(hidden)]
    fn unwrap(response: <Self::Types as EntityTypes>::Response) -> Option<Self::Response>;
    #[doc(hidden)]
    fn unwrap_sent(command: <Self::Types as EntityTypes>::Command) -> Option<Self::Command>;
}

/// All entity types of an application. Only [`#[sharded]`](crate::sharded) and [`entities!`](crate::entities) implement this trait.
pub trait EntityTypes: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    #[doc(hidden)]
    type Command: Serialize + DeserializeOwned + Send + 'static;
    #[doc(hidden)]
    type Response: Serialize + DeserializeOwned + Send + 'static;
    #[doc(hidden)]
    const JOBS: &'static [&'static str] = &[];

    #[doc(hidden)]
    fn any_needs_date_and_random() -> bool;
    #[doc(hidden)]
    fn any_query_reads_time() -> bool;
    #[doc(hidden)]
    fn handle(key: &str, command: Self::Command, turn: &mut Turn<'_, '_>) -> Result<Self::Response, Refusal>;
    #[doc(hidden)]
    fn passes_low_disk(command: &Self::Command) -> bool;
    #[doc(hidden)]
    fn table_name(command: &Self::Command) -> &'static str;
    #[doc(hidden)]
    fn tables(&self) -> impl Iterator<Item = &dyn AnyTable>;
    #[doc(hidden)]
    fn table_mut(&mut self, name: &str) -> Option<&mut dyn AnyTable>;
}

/// The check of a field in a `#[sharded]` struct.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be an entity type",
    note = "write `#[replicated]` and `#[derive(Default)]` on its struct, and `#[handlers]` on its `impl`",
    note = "if it is a job or an event, write `#[job]` or `#[change]` on this field"
)]
pub trait CanBeEntity {
    /// Generated code depends on this.
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<E: StateMachine + Default> CanBeEntity for E {}

/// The check of a field with `#[job]`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a job",
    note = "write `#[derive(Message, Serialize, Deserialize)]` on it, and `#[derive(Serialize, Deserialize)]` on its result"
)]
pub trait CanBeJob {
    /// Generated code depends on this.
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<M: actix::Message<Result: Serialize + DeserializeOwned> + Serialize + DeserializeOwned> CanBeJob for M {}

/// Declares the entity types of an application: `entities!(Chat { room: Room, user: User })`. [`#[sharded]`](crate::sharded) expands to it.
///
/// It defines the type `Chat`, which stands for all of them, as in [`Entities<Chat>`](crate::Entities). Write `pub Chat` if the entity
/// types are public. Each is a state machine in memory, usually a [`replicated_actor!`](raft_actor::replicated_actor), and begins as
/// its `Default`.
///
/// Logs, snapshots and backups store the names `room` and `user`. So never change or remove a name. You may rename the types,
/// reorder the list, and add to it.
///
/// Two optional lists follow, whose names are stored too: the messages that handlers [start as jobs](crate::EntityContext::start), and the
/// events that they [publish](crate::EntityContext::publish).
///
/// ```text
/// entities!(Shop { order: Order } jobs { charge: Charge } changes { status: NewStatus });
/// ```
#[macro_export]
macro_rules! entities {
    (@job $types:ident $name:ident $job:ty, $plain:ty [$($entity:ty),+]) => {
        impl $crate::JobMessage for $plain where $job: ::core::marker::Sized {
            type Types = $types;
            const NAME: &'static str = ::core::stringify!($name);

            fn encode_result(
                __entity_type: &str,
                __key: &str,
                __done: $crate::Done<$job>,
            ) -> ::core::option::Option<::core::result::Result<$crate::support::Bytes, $crate::support::Refusal>> {
                #[allow(unused_imports)]
                use $crate::support::result_probe::{Probe as __Probe, WithHandler as _, WithoutHandler as _};
                $(if __entity_type == <$entity as $crate::Entity>::NAME {
                    return (&__Probe::<$entity, $job>(::core::marker::PhantomData)).receiver().encode(__key, __done);
                })+
                // A newer build has started the job.
                ::core::option::Option::Some(::core::result::Result::Err($crate::support::Refusal::OtherBuild))
            }
        }
    };
    (@jobs $types:ident $entities:tt $($name:ident: $job:ty => $plain:ty),*) => {
        $($crate::entities!(@job $types $name $job, $plain $entities);)*
    };
    (
        $(#[$doc:meta])* $visibility:vis $types:ident { $($name:ident: $entity:ty),+ $(,)? }
        $(jobs { $($job_name:ident: $job:ty),* $(,)? })?
        $(changes { $($change_name:ident: $change:ty),* $(,)? })?
    ) => {
        $crate::entities!(
            @checked $(#[$doc])* $visibility $types { $($name: $entity => $entity,)+ }
            $(jobs { $($job_name: $job => $job,)* })?
            $(changes { $($change_name: $change => $change,)* })?
        );
    };
    // Each type comes in the form that `#[sharded]` has checked, and then as it is. The traits are implemented for the latter, because
    // another crate could not tell a checked type from its own types. The bounds keep a failed check from causing further errors.
    (
        @checked $(#[$doc:meta])* $visibility:vis $types:ident { $($name:ident: $entity:ty => $plain:ty,)+ }
        $(jobs { $($job_name:ident: $job:ty => $plain_job:ty,)* })?
        $(changes { $($change_name:ident: $change:ty => $plain_change:ty,)* })?
    ) => {
        $crate::entities!(@jobs $types [$($entity),+] $($($job_name: $job => $plain_job),*)?);

        $($(impl $crate::ChangeEvent for $plain_change where $change: ::core::marker::Sized {
            type Types = $types;
            const NAME: &'static str = ::core::stringify!($change_name);
        })*)?

        // Two types must not share a name.
        #[allow(dead_code, non_camel_case_types)]
        const _: () = {
            enum __Jobs { $($($job_name,)*)? }
            enum __Changes { $($($change_name,)*)? }
        };

        $(#[$doc])*
        /// The entity types of this application.
        #[derive(Clone, Default, $crate::support::serde::Serialize, $crate::support::serde::Deserialize)]
        #[serde(crate = "::raft_actor_entities::support::serde", default, deny_unknown_fields)]
        $visibility struct $types {
            // A build that lacks a type can load a snapshot without such entities, and refuses any other.
            $(#[serde(skip_serializing_if = "::raft_actor_entities::support::Table::is_empty")]
            $name: $crate::support::Table<$entity>,)+
        }

        #[allow(missing_docs, non_camel_case_types, private_interfaces, unreachable_patterns, unreachable_pub)]
        #[allow(clippy::large_enum_variant)]
        const _: () = {
            use ::core::option::Option::{self, None, Some};
            use $crate::support as __support;

            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __EntityCommand {
                $($name(<$entity as __support::StateMachine>::Command),)+
            }
            #[derive(__support::serde::Serialize, __support::serde::Deserialize)]
            #[serde(crate = "__support::serde")]
            pub enum __EntityResponse {
                $($name(<$entity as __support::StateMachine>::Response),)+
            }

            impl $crate::EntityTypes for $types {
                type Command = __EntityCommand;
                type Response = __EntityResponse;
                const JOBS: &'static [&'static str] = &[$($(::core::stringify!($job_name)),*)?];

                fn any_needs_date_and_random() -> bool {
                    $(<$entity as __support::StateMachine>::needs_date_and_random())||+
                }

                fn any_query_reads_time() -> bool {
                    $(<$entity as __support::StateMachine>::queries_read_time())||+
                }

                fn handle(
                    __key: &str,
                    __command: __EntityCommand,
                    __turn: &mut __support::Turn<'_, '_>,
                ) -> ::core::result::Result<__EntityResponse, __support::Refusal> {
                    match __command {
                        $(__EntityCommand::$name(__command) =>
                            __turn.handle::<$entity>(__key, __command).map(__EntityResponse::$name),)+
                    }
                }

                fn passes_low_disk(__command: &__EntityCommand) -> bool {
                    match __command {
                        $(__EntityCommand::$name(__command) =>
                            (const { <$entity as __support::StateMachine>::HOOKS.is_taken_on_low_disk })(__command),)+
                    }
                }

                fn table_name(__command: &__EntityCommand) -> &'static str {
                    match __command {
                        $(__EntityCommand::$name(_) => ::core::stringify!($name),)+
                    }
                }

                fn tables(&self) -> impl ::core::iter::Iterator<Item = &dyn __support::AnyTable> {
                    ::core::iter::IntoIterator::into_iter([$(&self.$name as &dyn __support::AnyTable),+])
                }

                fn table_mut(&mut self, __name: &str) -> Option<&mut dyn __support::AnyTable> {
                    match __name {
                        $(::core::stringify!($name) => Some(&mut self.$name),)+
                        _ => None,
                    }
                }
            }

            $(impl __support::IsEntity for $plain where $entity: ::core::marker::Sized {})+

            $(impl $crate::Entity for $plain where $entity: ::core::marker::Sized {
                type Types = $types;
                const NAME: &'static str = ::core::stringify!($name);

                fn wrap(__command: <$entity as __support::StateMachine>::Command) -> __EntityCommand {
                    __EntityCommand::$name(__command)
                }

                #[inline]
                fn unwrap_sent(__command: __EntityCommand) -> Option<<$entity as __support::StateMachine>::Command> {
                    match __command {
                        __EntityCommand::$name(__command) => Some(__command),
                        _ => None,
                    }
                }

                fn unwrap(__response: __EntityResponse) -> Option<<$entity as __support::StateMachine>::Response> {
                    match __response {
                        __EntityResponse::$name(__response) => Some(__response),
                        _ => None,
                    }
                }
            })+
        };
    };
}

/// Encodes a command together with its receiver.
pub(crate) fn encode_message<E: Entity>(key: &str, command: E::Command) -> Result<Bytes, BadCommand> {
    remote::encode_command((Key::from(key), E::wrap(command)))
}
