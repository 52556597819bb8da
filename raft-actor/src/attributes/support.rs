//! What the expansion of the attributes uses. `checks.rs` of `raft-actor-macros` explains the constants `OK`.

use std::any::type_name;
use std::marker::PhantomData;
use std::time::SystemTime;

pub use actix::Message;
pub use raft_actor_macros::expand_actor;
pub use serde;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::type_search::{Search, find_fields, find_type};
use crate::collections::date_timers::{DateTimers, Firing};
use crate::collections::{Feed, Outbox, Timers};
use crate::messages::support::identify_timer;
pub use crate::state_machine::handler_times::clone_for_undo;
use crate::state_machine::query_context::date_of;
use crate::state_machine::{ApplyContext, Declaration, QueryContext};

/// Is `T`, unless the constant has failed to compile. `Owner` is any type of the user, without which impls for two such types would conflict.
pub type Checked<Owner, T, const OK: usize> = <Owner as Passes<T, OK>>::Type;

pub trait Passes<T, const OK: usize> {
    type Type;
}

impl<Owner: ?Sized, T, const OK: usize> Passes<T, OK> for Owner {
    type Type = T;
}

#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be stored, because it lacks `Serialize` or `Deserialize`",
    label = "this value travels between nodes",
    note = "write `#[derive(Serialize, Deserialize)]` on your type. Keep connections and addresses in an ordinary actor",
    note = "the row of a `Table` also needs `#[indexes(key = ..)]`, with the table's key"
)]
pub trait Stored {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned> Stored for T {}

#[diagnostic::on_unimplemented(
    message = "`{Self}` is no message with the result `{R}`",
    note = "write `#[derive(Message)]` on it, and let the handler return the type in its `#[rtype(result = \"..\")]`"
)]
pub trait IsMessage<R> {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<M: Message> IsMessage<M::Result> for M {}

#[diagnostic::on_unimplemented(
    message = "a timer of `{S}` cannot send `{Self}`",
    note = "write a method with `&mut self`, and name its message, as in `Timers<cart::Expire>`"
)]
pub trait IsTimerOf<S> {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<S: crate::messages::Update<M>, M: Message> IsTimerOf<S> for M {}

#[diagnostic::on_unimplemented(
    message = "`{Self}` is the key of a timer, so it needs `Ord` and `Clone`",
    note = "write `#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]` on your types in it, and use no float"
)]
pub trait TimerKey {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<K: Ord + Clone> TimerKey for K {}

#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be in a feed or an outbox",
    note = "write `#[derive(Clone, Serialize, Deserialize)]` on your type"
)]
pub trait Item {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<T: Clone + Stored> Item for T {}

/// Returns some fields of a state, each with its stored name and its aliases.
pub type FindFields = fn() -> Vec<Vec<&'static str>>;

/// Answers questions about a type. The compiler takes the constant of [`Otherwise`] only where none of its own applies.
pub struct Probe<T>(PhantomData<T>);

pub trait Otherwise {
    const IS_COLLECTION: bool = false;
    const IS_MESSAGE: bool = false;
    const IS_RESULT: bool = false;
    const IS_DATE_TIMERS: bool = false;
    const TIMER_FIELDS: FindFields = Vec::new;
}

impl<T> Otherwise for Probe<T> {}

impl<M: Message> Probe<M> {
    pub const IS_MESSAGE: bool = true;
}

impl<T, E> Probe<Result<T, E>> {
    pub const IS_RESULT: bool = true;
}

impl<C: Collection> Probe<C> {
    pub const IS_COLLECTION: bool = true;
}

impl<T: DeserializeOwned> Probe<T> {
    pub const TIMER_FIELDS: FindFields =
        || find_fields(names_timers, is_outbox, |search: &mut Search| drop(T::deserialize(search)));
}

impl<K> Probe<DateTimers<K>> {
    pub const IS_DATE_TIMERS: bool = true;
}

/// Takes the place of the method of `DateAndRandom`, unless the user has imported that trait.
pub trait WithoutDates {
    fn __declaration_is_missing(&self) {}
}

impl<T> WithoutDates for &T {}

pub trait Collection {}

impl<K> Collection for Timers<K> {}
impl<M: Clone> Collection for Outbox<M> {}
impl<E: Clone> Collection for Feed<E> {}

fn names_collection(name: &str) -> bool {
    let collections = [type_name::<Timers<()>>(), type_name::<Outbox<()>>(), type_name::<Feed<()>>()];
    collections.iter().any(|with_unit| name.contains(with_unit.trim_end_matches("()>")))
}

fn names_timers(name: &str) -> bool {
    let timers = [type_name::<Timers<()>>(), type_name::<DateTimers<()>>()];
    timers.iter().any(|with_unit| name.contains(with_unit.trim_end_matches("()>")))
}

/// The timers within an outbox are its own business.
fn is_outbox(name: &str) -> bool {
    name.starts_with(type_name::<Outbox<()>>().trim_end_matches("()>"))
}

/// Returns what a handwritten `replicated_actor!` declares. `listed`: the fields under `timers`, `date_timers` and `unmanaged`.
///
/// Serde may store a listed field under another name. So the number of fields decides, and their names only serve the message.
pub fn declare_listed(actor: &str, listed: &[&str], timer_fields: FindFields) -> Declaration {
    let mut fields = timer_fields();
    if fields.len() <= listed.len() {
        return Declaration::default();
    }
    fields.retain(|names| !listed.iter().any(|field| names.contains(&field.trim_start_matches("r#"))));
    let mistake = format!(
        "{actor} has timers in `{}` that would never fire, because replicated_actor! does not list them. Make them a field of the \
         actor, and list it under `timers` or `date_timers`. If the cluster has data, raise the version of commands, and write \
         #[since(VERSION)] before the field. To keep them as plain data, list the field under `unmanaged`",
        fields.concat().join("` or `")
    );
    Declaration { is_supervised: false, mistake: Some(mistake) }
}

pub fn collection_named_by<T>() -> Option<&'static str> {
    Some(type_name::<T>()).filter(|name| names_collection(name))
}

pub fn collection_within<T: DeserializeOwned>() -> Option<&'static str> {
    find_type(names_collection, |search: &mut Search| drop(search.enter(PhantomData::<T>)))
}

/// `fields`: the name of each field that was searched, its place in the source, and the collection in it.
pub fn declare(actor: &str, is_supervised: bool, fields: &[(&str, &str, Option<&str>)]) -> Declaration {
    let mistake = fields.iter().find_map(|(field, place, found)| {
        Some(format!(
            "the field `{field}` of {actor} at {place} contains {}. An actor fires, delivers and purges only \
             collections that are its own fields. If `{field}` holds another actor, write #[actor] on it. Otherwise \
             make the collection a field of the actor, or write #[unmanaged] on `{field}` to keep it as plain data",
            (*found)?
        ))
    });
    Declaration { is_supervised, mistake }
}

/// Returns what a root declares together with the actors in its fields.
pub fn join_declarations(root: Declaration, actors: &[fn() -> Declaration]) -> Declaration {
    actors.iter().map(|declare| declare()).fold(root, |joined, Declaration { is_supervised: _, mistake }| Declaration {
        mistake: joined.mistake.or(mistake),
        ..joined
    })
}

pub fn identify_date_timer<K: Ord + Clone>(ctx: &mut ApplyContext<'_>, timers: &DateTimers<K>) {
    identify_timer(ctx, &|| timers.identify_first());
}

/// `date` is that of the timer whose handler runs next, or `None` after that handler.
pub fn set_firing<K: Ord + Clone>(timers: &mut DateTimers<K>, date: Option<SystemTime>, ctx: &QueryContext) {
    timers.set_firing(date.zip(date_of(ctx)).map(|(date, present)| Firing { date, present }));
}
