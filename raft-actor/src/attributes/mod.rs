//! A replicated actor is a struct with [`#[replicated]`](replicated), and its methods under [`#[handlers]`](handlers).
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
//!
//!     fn is_even(&self) -> bool {
//!         self.0 % 2 == 0
//!     }
//! }
//!
//! # #[actix_rt::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = LocalCluster::<Counter>::start(3).await?;
//! assert_eq!(cluster.node(1).add(5).await?, 5);
//! assert!(!cluster.node(2).addr().send(Ask(counter::IsEven)).await??);
//! # Ok(())
//! # }
//! ```
//!
//! The attributes expand to the traits of [`messages`](crate::messages), through [`replicated_actor!`](crate::replicated_actor).
//! [ACTORS](crate::manual::guide::actors) is their guide.
//!
//! # Rewriting a `replicated_actor!`
//! The new build opens the old data, and runs beside the old build, if it keeps all that is stored:
//!
//! | the old build has | write |
//! |---|---|
//! | `commands { add: Add }`, or such a query | a method `add`, or any method with `#[handler(name = "add")]` |
//! | `struct Add { product: String }` or `struct Add;` | the same fields as parameters, with their attributes of serde |
//! | a field such as `_id` | `#[serde(rename = "_id")]` on the parameter |
//! | `struct Add(String)` | `#[handler(tuple)]` |
//! | an `Option` field that was added later | `#[serde(default, rename = "its_name")]` on the parameter |
//! | any other type, or one that you want to keep | `#[handler(message)]` |
//! | timers or a **feed that the lists omit** | with mixed builds, a higher `version`, and `#[since(VERSION)]` on the field. Otherwise old members stop at its alarms, or keep the events that new ones purge |
//! | an outbox that the list omits | `#[unmanaged]` |
//! | `timers { b, a }`, and a log from version 0.1.1 | the fields in that order |
//! | members whose states may differ, or clones that share data | `supervised = false` |
//!
//! # Supervision
//! A replicated actor is [supervised](crate::manual::guide::state_machines#supervision): a handler that panics fails its own call,
//! and changes nothing. The following also holds for any other program that calls [`supervised`](crate::HostBuilder::supervised).
//!
//! The leader's rehearsal (dry run) of a command writes no line that goes through `tracing`. In a `Server`, the lines of `log` go
//! through it too. A call that has failed stays failed under every later build. A retry in a session gets the same error, and an
//! idempotency key stays unused.
//!
//! The node logs a backtrace of the first panic at each place, unless `RUST_BACKTRACE` is `0`. Without a subscriber of `tracing`,
//! the backtrace goes to standard error. For that, the node installs a panic hook for the whole process. A hook that you have
//! installed before the start gets no panic of a handler, because it might end the process, unless you call
//! [`pass_panics_to_hook`](crate::HostBuilder::pass_panics_to_hook). Behind `Server::main`, the same holds for each other panic that
//! the library catches and answers, such as that of a query or a worker. The hook gets all remaining panics, such as those of routes.
//!
//! | case | what happens |
//! |---|---|
//! | A member panics although the leader has not, as an old one does among mixed builds | That member serves nothing, but votes and stores the log. The cluster serves while a majority runs and one voter can apply the log |
//! | A call with an idempotency key panics, and was sent twice, for example because a follower had no answer within half an election timeout | The call gets `Unknown`. The key stays unused, so the other copy could still succeed |
//! | A handler panics while it holds a lock outside the state, such as a `static` `Mutex` | The lock is poisoned on that leader, so each call that unwraps it there fails too, and the log says so. Restart that node. To avoid this, lock with `unwrap_or_else(PoisonError::into_inner)` |
//! | The `Serialize` or `Deserialize` of a result panics | Only that call fails. It gets `Panicked` if the rehearsal has met the panic. Otherwise the command is applied, and its caller gets an error with `maybe_applied()` |
//! | Clones of the state share data, as behind an `Arc<Mutex<_>>` | This is not allowed. A new group stops with an error at a command that changes such data. If that check misses it, the leader diverges |
//! | The state has a handwritten `Snapshot` without [`fork`](crate::Snapshot::fork) | The start warns, and a panic halts all members |
//! | A member runs a release of this library without supervision, or has [`commands_version_max`](crate::HostBuilder::commands_version_max) | Nothing is rehearsed until all members are upgraded, so a panic halts all of them. With that option, the start warns |
//!
//! The check for shared data covers the first 1 000 entries of a new group, and takes at most 100 ms in all. After the first
//! command, it continues only while a digest takes less than 20 ms. The groups of a host share 300 ms for these checks, plus 1 % of
//! the host's time. One digest of a large state counts as at most 100 ms.
//!
//! ## What a panic costs
//! The leader of a group keeps the state twice, and clones it after each election and each panic. Calls wait for these clones, so
//! make them cheap with a [`StateMap`](crate::collections::StateMap). Another thread frees the previous clone meanwhile, one clone
//! at a time for each host.
//!
//! Once panics have cost half a second, the leader keeps a third copy of the state, which a panic has left half changed. It tries
//! each call on that copy first. A call that repeats a known panic gets `Overloaded`, so clones take about a fifth of the time. If
//! the commands that panic differ from each other, the third copy can mislead the leader. The leader may then refuse a healthy call
//! to the same handler, or miss a panic, which costs another clone.
//!
//! After a panic in an entity, the shard clones only that entity, and the shard's other calls wait for the clone. For at least a
//! minute after the entity's last panic, the leader keeps a third copy of it, and runs its handlers there too. A shard keeps such
//! copies of at most 1 024 entities. Without such a copy, a panic can also cost one clone of the other entities that change. That
//! happens if a further message reaches the entity before the panic is committed.

#[doc(hidden)]
pub mod support;
pub(crate) mod type_search;

pub(crate) use type_search::hash_table_within;

/// Marks the state of an actor. It implements `Clone`, `Serialize` and `Deserialize`, so write it above any `#[derive]`. The attributes of
/// serde work as usual.
///
/// | option | meaning |
/// |---|---|
/// | `version = 2` | the [version of commands](crate::StateMachine::version) |
/// | `schema = 1`, `migrate(0 = to_cents)` | the number of the stored shape, and the [migrations](crate::migrations) from earlier ones |
/// | `date_and_random` | the handlers use [the date or random numbers](crate::date_and_random) |
/// | `date_timers` | the same, and a field has [timers at dates](crate::date_and_random::DateTimers) |
/// | `supervised = false` | the program is [supervised](crate::HostBuilder::supervised) only if its builder says so |
/// | `module = messages` | another name for the module of messages |
/// | `handwritten(Clone)` | the traits of those three that you implement yourself |
///
/// The actor manages each field of type `Timers<..>`, `Outbox<..>` or `Feed<..>`. The log stores the names of the first two kinds.
///
/// | on a field | meaning |
/// |---|---|
/// | `#[actor]` | the field holds [another actor](crate::nested). It implies `#[serde(default)]`, and the log stores its name |
/// | `#[since(2)]` | these timers fire, this feed is aged and purged, or this actor gets commands, only from that version on |
/// | `#[unmanaged]` | the collections in this field are plain data: no timer fires, no worker comes, and a purge erases nothing |
///
/// A collection behind an alias does not compile, and with one inside another type the node does not start. That search follows
/// `Deserialize`, so it cannot see into an enum with `tag` or `untagged`, a struct with `flatten` or a field with `with`, nor past an
/// element of a tuple that refuses made-up values.
///
/// Fields, parameters and results own their data. Your own types among them derive `Clone`, `Serialize` and `Deserialize`, and are
/// as public as the state.
///
pub use raft_actor_macros::replicated;

/// Makes a handler of each method with `self` in this `impl`. A state has one such block, in the module of its struct.
///
/// A method with `&mut self` is a command, and may take `&mut ApplyContext<'_>`. One with `&self` is a query, and may take `&QueryContext`.
/// For `Cart::add(&mut self, product: String)`, these items appear beside the struct, with its visibility:
///
/// - The message `cart::Add { product }`. It is `Clone`, `Debug`, `Eq` and `Ord` as far as its fields are.
/// - The trait `CartMethods`, which gives each [`RaftClient<Cart>`](crate::RaftClient) the method `add(product)`.
///
/// | on a method | meaning |
/// |---|---|
/// | `#[handler(name = "add")]` | the stored name, in place of the method's |
/// | `#[handler(atomic)]`, `#[handler(atomic = false)]` | whether this command is [atomic](#atomic-handlers), whatever its block says |
/// | `#[handler(message)]` | the only parameter is a message of your own. A job's `Done<..>` needs no attribute |
/// | `#[handler(tuple)]` | the message is `Add(product)`, which stores its values by position |
/// | `#[handler(fields)]` | the message has named fields, even if there are none, or the only one is a message |
/// | `#[handler(frees_space)]` | the command [only makes the state smaller](crate::StateMachine::frees_space) |
/// | `#[since(2)]` | before that version, the leader refuses this command with [`UnknownToLeader`](crate::WriteError::UnknownToLeader). It is not for entities |
/// | `#[state_machine]` | this is no handler, but a method of [`StateMachine`](crate::StateMachine), such as `digest` |
///
/// A parameter is stored under its name, without a leading underscore. It takes the attributes of a field, so `#[serde(rename = "product")]`
/// pins that name. A stored command that lacks a parameter is an error, even for an `Option`, unless that has both `default` and `rename`.
///
/// # Atomic handlers
/// A command that returns `Err` keeps its changes, as any method does. Under `#[handlers(atomic)]`, each command whose type is a `Result`,
/// also through an alias, **changes nothing if it returns `Err`**: no field, timer, job, event or message. That also holds in a nested actor, in
/// an entity, and when a unit test or another handler calls the method.
///
/// - The timer, the message or the result of a job that has called the handler stays consumed, and so does an idempotency key.
/// - A handler that it [tells](crate::nested::Tell) runs afterwards, so the `Err` of that one undoes only itself.
/// - Random numbers are not drawn again, because the error may have revealed them.
/// - Each call clones the actor or the entity. So keep large data in a [`StateMap`](crate::collections::StateMap) or a
///   [`Table`](crate::collections::Table). The node warns of a slow clone.
/// - If it takes a context, that is `&mut ApplyContext<'_>`.
/// - With [mixed builds](crate::manual::guide::mixed_builds), making a handler atomic changes a rule.
///
pub use raft_actor_macros::handlers;

/// Makes an index of each method in this `impl`, for the rows of a [`Table`](crate::collections::Table). Write `#[indexes(key = KEY)]`,
/// where KEY is the type of the table's key. A row has one such block for each type of key.
///
/// A method takes `&self`, may take `key: &KEY`, and returns the row's key in the index. A tuple makes a compound index. For a method `by_mail`,
/// the constant `BY_MAIL` appears beside it, with its visibility.
///
/// | on a method | meaning |
/// |---|---|
/// | `#[index(unique)]` | no two rows have the same key |
/// | `#[index(each)]` | it returns a `Vec`, an `Option` or another collection, and the row has an entry for each item |
/// | `#[index(unique, each)]` | both. With an `Option`, any number of rows may have `None` |
///
/// **The result may depend only on the stored fields of the row, and on its key.** Each start builds the indexes again, and no state check sees
/// them. So a method that reads a clock, a setting or a skipped field gives members different answers.
///
pub use raft_actor_macros::indexes;

/// What the method of a client returns; see [`RaftClient::call`](crate::RaftClient::call) and [`ask`](crate::RaftClient::ask).
pub type Reply<T, E> = futures_core::future::BoxFuture<'static, Result<T, E>>;

/// Marks an actor whose handlers may use the context of an entity. The crate `raft-actor-entities` implements it for you.
#[diagnostic::on_unimplemented(
    message = "only an entity can call this method, and `{Self}` is a plain actor",
    label = "a method for entities",
    note = "list `{Self}` in a `#[sharded]` struct. Or take the key as a parameter, and use an `Outbox` or a `Feed`"
)]
pub trait IsEntity {
    #[doc(hidden)]
    const OK: usize = 0;
}
