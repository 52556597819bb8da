//! What the expansion of a root uses to pass work on to the actors in its fields.

use std::any::{Any, TypeId, type_name};
use std::time::{Duration, SystemTime};

use serde::{Serialize, Serializer};

pub use super::field::{ActorField, Answer, Command, Query, Response};
use crate::encoding::unused;
use crate::state_machine::backlog::Backlog;
use crate::state_machine::hooks::NestedOutline;
use crate::state_machine::told::ToldMessage;
use crate::state_machine::{ApplyContext, QueryContext, StateMachine};

pub type ActorIn<F> = <F as ActorField>::Actor;

/// What `#[handlers]` says about each actor, for a root that has it in a field.
pub trait Declared {
    /// `u32::MAX` if the version is no constant. A shorter name could be ambiguous in the user's `version = Lobby::VERSION`.
    const COMMANDS_VERSION_OF_ACTOR: u32;
    const OUTBOXES: &'static [&'static str];
    const HAS_ACTORS: bool;
    const IS_SUPERVISED: bool;
    const HAS_OWN_METHODS: bool;
    const HAS_OWN_SCHEMA: bool;
}

#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be in a field with `#[actor]`",
    note = "write `#[replicated]` and `#[derive(Default)]` on its struct, and `#[handlers]` on its `impl`"
)]
pub trait CanBeNested {
    const OK: usize = 0;
}

#[diagnostic::do_not_recommend]
impl<A: Declared + Default> CanBeNested for A {}

/// Saves an actor as plain data. While it equals its default, it is marked as unused, so that a build without it may drop it.
pub fn save<A: Serialize + Default, S: Serializer>(actor: &A, to: S) -> Result<S::Ok, S::Error> {
    if unused::is_equal(actor, &A::default()) {
        to.serialize_newtype_struct(unused::NAME, actor)
    } else {
        actor.serialize(to)
    }
}

pub fn apply<F: ActorField>(
    actor: &mut F::Actor,
    ctx: &mut ApplyContext<'_>,
    command: Command<F::Actor>,
) -> Response<F::Actor> {
    ctx.nesting.actor_field = Some(F::NAME);
    let response = actor.apply(ctx, command);
    ctx.nesting.actor_field = None;
    response
}

/// Returns the version from which the group takes this command of the field's actor.
pub fn needed_version<F: ActorField>(command: &Command<F::Actor>) -> u32 {
    F::SINCE.max(own_needed_version::<F::Actor>(command))
}

fn own_needed_version<S: StateMachine>(command: &S::Command) -> u32 {
    (const { S::HOOKS.needed_version }).map_or(0, |needed| needed(command))
}

pub fn is_taken_on_low_disk<F: ActorField>(command: &Command<F::Actor>) -> bool {
    (const { F::Actor::HOOKS.is_taken_on_low_disk })(command)
}

pub fn needs_revision<F: ActorField>() -> bool {
    (const { F::Actor::HOOKS.needs_revision })()
}

type Alarm<S> = Option<(Duration, Command<S>)>;

/// Returns the alarm of the field's actor if it comes before `earliest`, and otherwise that one.
pub fn earlier_alarm<F: ActorField>(earliest: Alarm<F::Root>, actor: &F::Actor, ctx: &QueryContext) -> Alarm<F::Root> {
    let has_begun = ctx.version() >= F::SINCE;
    match actor.alarm(ctx) {
        Some((deadline, command)) if has_begun && earliest.as_ref().is_none_or(|(other, _)| deadline < *other) => {
            Some((deadline, F::wrap_command(command)))
        }
        Some(_) | None => earliest,
    }
}

/// Returns the command of the root's alarm once all versions have begun. Before, the leader may write too few or too many copies of
/// another command. That does no harm, because it writes the missing ones next, and one that finds nothing due does nothing.
pub fn latest_alarm<S: StateMachine>(root: &S) -> Option<S::Command> {
    root.alarm(&crate::messages::support::in_last_version()).map(|(_, command)| command)
}

pub fn first_date<F: ActorField>(actor: &F::Actor, ctx: &QueryContext) -> Option<SystemTime> {
    if ctx.version() >= F::SINCE { (const { F::Actor::HOOKS.first_date })(actor, ctx) } else { None }
}

pub fn dates_due<F: ActorField>(actor: &F::Actor, ctx: &QueryContext) -> usize {
    (const { F::Actor::HOOKS.dates_due })(actor, ctx)
}

pub fn outline<F: ActorField<Actor: Serialize>>(actor: &F::Actor) -> NestedOutline {
    let differs_from_default = F::IF_MISSING().is_some_and(|default| !unused::is_equal(actor, &default));
    NestedOutline { field: F::NAME, version: actor.version(), differs_from_default }
}

pub fn erase_history<F: ActorField>(actor: &mut F::Actor, ctx: &QueryContext, through: raft_actor_core::LogIndex) {
    if ctx.version() >= F::SINCE {
        (const { F::Actor::HOOKS.erase_history })(actor, ctx, through);
    }
}

pub fn report_backlog<F: ActorField>(actor: &F::Actor, ctx: &QueryContext, backlog: &mut Backlog) {
    let before = backlog.outboxes.len();
    (const { F::Actor::HOOKS.report_backlog })(actor, ctx, backlog);
    for (outbox, name) in backlog.outboxes[before..].iter_mut().zip(F::OUTBOXES.split(' ')) {
        outbox.name = name;
    }
}

/// Returns the size of [`full_names`].
pub const fn size_of_full_names(field: &str, mut outboxes: &[&str]) -> usize {
    let mut size = 0;
    while let [outbox, rest @ ..] = outboxes {
        size += field.len() + outbox.len() + 2;
        outboxes = rest;
    }
    size
}

/// Returns the bytes of [`ActorField::OUTBOXES`]. The compiler joins the names, because reports have only static ones.
pub const fn full_names<const SIZE: usize>(field: &str, mut outboxes: &[&str]) -> [u8; SIZE] {
    const fn append<'a>(free: &'a mut [u8], text: &str) -> &'a mut [u8] {
        let (filled, free) = free.split_at_mut(text.len());
        filled.copy_from_slice(text.as_bytes());
        free
    }
    let mut names = [0; SIZE];
    let mut free = names.as_mut_slice();
    while let [outbox, rest @ ..] = outboxes {
        free = append(append(free, field), ".");
        free = append(append(free, outbox), " ");
        outboxes = rest;
    }
    names
}

pub const fn as_text(names: &[u8]) -> &str {
    match std::str::from_utf8(names) {
        Ok(text) => text,
        Err(_) => panic!("they were joined from texts"),
    }
}

/// An actor to which a root with the commands `C` passes told messages.
pub struct Receiver<C> {
    actor: TypeId,
    /// `None` for the root.
    field: Option<&'static str>,
    since: u32,
    wrap: fn(Box<dyn Any>) -> C,
}

fn typed<C: 'static>(command: Box<dyn Any>) -> C {
    *command.downcast().expect("it is a command of this actor")
}

pub fn receiver<F: ActorField>() -> Receiver<Command<F::Root>> {
    let wrap = |command| F::wrap_command(typed(command));
    Receiver { actor: TypeId::of::<F::Actor>(), field: Some(F::NAME), since: F::SINCE, wrap }
}

#[inline]
pub fn has_told(ctx: &ApplyContext<'_>) -> bool {
    ctx.nesting.told.is_some()
}

/// Applies the told messages, and those that their handlers tell. Only the outermost call of the root does so.
#[cold]
pub fn apply_told<S: StateMachine>(root: &mut S, ctx: &mut ApplyContext<'_>, fields: &[Receiver<S::Command>]) {
    if !begin_to_apply_told(ctx) {
        return;
    }
    let own = Receiver { actor: TypeId::of::<S>(), field: None, since: 0, wrap: typed };
    while let Some(told) = ctx.nesting.told.as_mut().and_then(|told| told.pop()) {
        let receiver = find_receiver(fields.iter().chain([&own]), &told, ctx.version(), type_name::<S>());
        ctx.nesting.begin_told_message(&told);
        let command = (receiver.wrap)(told.into_command());
        if ctx.version() >= own_needed_version::<S>(&command) {
            root.apply(ctx, command);
        }
    }
    ctx.nesting.told = None;
}

/// An actor that tells its own type means itself. A field counts only from its version on, because the previous build lacks it.
fn find_receiver<'a, C>(
    all: impl Iterator<Item = &'a Receiver<C>> + Clone,
    told: &ToldMessage,
    version: u32,
    root: &str,
) -> &'a Receiver<C> {
    let mut of_type = all.filter(|receiver| receiver.actor == told.actor);
    if let Some(sender) = of_type.clone().find(|receiver| receiver.field == told.sender) {
        return sender;
    }
    let mut begun = of_type.clone().filter(|receiver| receiver.since <= version);
    let Some(receiver) = begun.next().or_else(|| of_type.next()) else { refuse_unknown_actor(told, root) };
    if begun.next().is_some() {
        refuse_ambiguous_actor(told, root);
    }
    receiver
}

fn begin_to_apply_told(ctx: &mut ApplyContext<'_>) -> bool {
    let Some(told) = &mut ctx.nesting.told else { return false };
    ctx.nesting.actor_field.is_none() && !std::mem::replace(&mut told.is_being_applied, true)
}

fn refuse_unknown_actor(ToldMessage { actor_name, place, .. }: &ToldMessage, root: &str) -> ! {
    panic!(
        "the message at {place} is for {actor_name}, but this node runs {root}, which has no field of that type with #[actor]. \
         Add such a field, or start the actor that has both"
    )
}

fn refuse_ambiguous_actor(ToldMessage { actor_name, place, .. }: &ToldMessage, root: &str) -> ! {
    panic!(
        "the message at {place} is for {actor_name}, and {root} has several such actors. Tell the root a message that names the field, \
         as in ctx.tell::<Lobby>(lobby::ToLimiter(message))"
    )
}
