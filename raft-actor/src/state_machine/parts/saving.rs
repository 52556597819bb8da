//! Writes the state and its sessions to a snapshot, and loads them.

use std::any::Any;
use std::io;
use std::pin::Pin;

use raft_actor_core::SnapshotMeta;

use super::background::{Priority, run_at_low_priority, start_in_background};
use super::guard::skipped_fields::while_loading;
use super::migrating::{ForeignLoad, migrate};
use super::sessions::Sessions;
use crate::clock::{Clock, SimulatedWork};
use crate::contained_panics::contain_panic;
use crate::encoding::skipped::Unread;
use crate::state_machine::api::duplicates;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::OnDisk;
use crate::state_machine::api::panics::panic_message;
use crate::state_machine::api::schema::OwnSchema;
use crate::state_machine::api::snapshot::Snapshot;
use crate::state_machine::api::variants::{ProbeDecoder, Tally, TallyingReader, UnknownCommand};
use crate::state_machine::formats::snapshots::{LoadedState, SnapshotError, SnapshotStore};
use crate::tasks::start_blocking;

/// A future that writes a snapshot. Resolves to what the snapshot covers, or to the error.
pub(crate) type SnapshotFuture = Pin<Box<dyn Future<Output = Result<SnapshotMeta, SnapshotError>>>>;

type SaveJob = Box<dyn FnOnce() -> Result<SnapshotMeta, SnapshotError> + Send>;

pub(crate) fn save_inline(save: SaveJob, clock: Clock) -> SnapshotFuture {
    let duration = clock.duration_of(SimulatedWork::Save);
    Box::pin(async move {
        if !duration.is_zero() {
            clock.sleep(duration).await;
        }
        save()
    })
}

pub(crate) fn save_in_background(save: SaveJob, priority: Priority) -> SnapshotFuture {
    let saved = start_blocking(move || match priority {
        Priority::Low => run_at_low_priority(save),
        Priority::Normal => save(),
    });
    Box::pin(async move { saved.await.unwrap_or(Err(SnapshotError::Over { reason: "its thread has ended" })) })
}

/// Calls the user's `freeze`, which returns a read-only copy of the state. Turns a panic in it into an error.
pub(crate) fn freeze<S: Snapshot>(machine: &S) -> Result<S::Frozen, SnapshotError> {
    // `freeze` borrows the state machine immutably, so a panic in it cannot have changed the state.
    contain_panic(|| machine.freeze()).map_err(|panic| panicked("freeze", &*panic))
}

/// Writes a frozen state and reads it back, because the log will be compacted through it. Turns a panic in the user's code
/// into an error.
pub(crate) fn save<S: StateMachine>(
    snapshots: &SnapshotStore,
    meta: SnapshotMeta,
    sessions: &Sessions,
    frozen: S::Frozen,
) -> Result<SnapshotMeta, SnapshotError> {
    let written = || {
        let fill = |out: &mut dyn io::Write| write_body::<S>(sessions, frozen, out);
        snapshots.write_checked(&meta, sessions.snapshot_format(), fill, check::<S>)
    };
    contain_panic(written).unwrap_or_else(|panic| Err(panicked("save", &*panic)))?;
    Ok(meta)
}

/// Writes the content of a snapshot.
pub(crate) fn write_body<S: StateMachine>(
    sessions: &Sessions,
    frozen: S::Frozen,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    sessions.save(out)?;
    out.write_all(&(const { S::HOOKS.schema }).prefix())?;
    S::save(frozen, out)
}

/// Verifies what [`save`] wrote by reading it back. Does not use the running state machine.
pub(crate) fn check<S: StateMachine>(saved: &mut dyn io::Read) -> Result<(), SnapshotError> {
    if !S::checks_snapshots() {
        return Ok(());
    }
    let action = "read back";
    let checked = || Sessions::check(saved).and_then(|()| S::check_saved(&mut OwnSchema::of::<S>().open(saved)?));
    match contain_panic(checked) {
        Ok(checked) => checked.map_err(|source| SnapshotError::Machine { action, source }),
        Err(panic) => Err(panicked(action, &*panic)),
    }
}

/// Loads a state, and returns the sessions that were saved with it. Turns a panic in the user's code into an error.
///
/// # Errors
/// If the snapshot cannot be loaded, if the group uses a later version of commands than `known`, the newest that the
/// state machine understands, or if the state has applied a [command that this build must not pass](crate::state_machine::api::variants).
/// The state machine must not be used after an error.
pub(crate) fn load<S: StateMachine>(
    machine: &mut S,
    known: u32,
    body: &mut dyn io::Read,
) -> Result<Sessions, SnapshotError> {
    let sessions = load_sessions(body)?;
    load_past(machine, known, (sessions, body), None, None).map(|(sessions, _)| sessions)
}

/// Tells a state machine on disk which snapshot it has just loaded, with these sessions. Returns whether to commit that state.
///
/// `trial`: what has come of the load, if another build is in charge. If the machine refuses the state, a trial fails, and any other
/// load ends with an error. A failed trial is never committed, so the next start finds the database behind its snapshot.
pub(crate) fn confirm_loaded(
    disk: Option<&mut dyn OnDisk>,
    snapshot: &SnapshotMeta,
    sessions: &mut Sessions,
    trial: &mut Option<ForeignLoad>,
) -> Result<bool, SnapshotError> {
    let Some(disk) = disk else { return Ok(false) };
    match trial {
        Some(ForeignLoad::Plain(Err(_)) | ForeignLoad::HasDuplicates(_) | ForeignLoad::Migration(_)) => {
            return Ok(false);
        }
        Some(ForeignLoad::Plain(Ok(unread))) if !unread.is_empty() => sessions.repeat_trial_at_start(),
        Some(ForeignLoad::Plain(Ok(_))) | None => {}
    }
    // Only the first snapshot of a history ends among the indexes that were left out. A restore that keeps the indexes leaves none
    // out, and its snapshot ends at the configuration of its only member.
    let ends_in_gap = sessions.gaps.contains(snapshot.position.index);
    let keeps_indexes = snapshot.position == snapshot.configured_at && snapshot.configuration.members().len() == 1;
    // A recovery begins a history too, but its configuration names the data directory of its member. That of a restore names none.
    let is_backup = (ends_in_gap || keeps_indexes) && snapshot.configuration.directories.is_empty();
    let Err(source) = disk.on_loaded(is_backup) else { return Ok(true) };
    let Some(trial) = trial else { return Err(SnapshotError::Machine { action: "load", source }) };
    *trial = ForeignLoad::Plain(Err(source.to_string()));
    Ok(false)
}

/// Loads the state of a snapshot into a new state machine, without any of the checks of [`load`]. Fails for another schema.
pub(crate) fn preload<S: StateMachine>(body: &mut dyn io::Read) -> io::Result<LoadedState> {
    let load = S::loader_of_new_state().ok_or(io::ErrorKind::Unsupported)?;
    Sessions::skip(body)?;
    let body = &mut OwnSchema::of::<S>().open(body)?;
    let (state, unread) = while_loading(|| load(body));
    Ok(Box::new((state?, unread)))
}

/// Reads the beginning of a snapshot. The rest is for [`load_past`], or for [`load_foreign`] if another build is in charge.
pub(crate) fn load_sessions(body: &mut dyn io::Read) -> Result<Sessions, SnapshotError> {
    Sessions::load(body).map_err(|source| SnapshotError::Machine { action: "load", source })
}

/// Loads the state of another build as a trial. This build never runs that build's commands, so it need not know them. After an error, the
/// state machine must only be used to load another snapshot, and one on disk not at all.
pub(crate) fn load_foreign<S: StateMachine>(
    machine: &mut S,
    (sessions, body): (&mut Sessions, &mut dyn io::Read),
    preloaded: Option<Box<(S, Unread)>>,
) -> ForeignLoad {
    if let Err(why) = sessions.versions().check(machine.version()) {
        return ForeignLoad::Plain(Err(why));
    }
    sessions.variants.remove_unknown(&ProbeDecoder::of((const { S::HOOKS.command_decoder })(machine)));
    let own = OwnSchema::of::<S>();
    let (stored, mut body) = match own.split(body) {
        Ok(split) => split,
        Err(error) => return ForeignLoad::Plain(Err(error.to_string())),
    };
    if stored != own.number {
        return ForeignLoad::Migration(migrate(stored, &mut body).map(|(migrated, digest)| {
            *machine = migrated;
            digest
        }));
    }
    match duplicates::during(|| contain_panic(|| load_or_take(machine, &mut body, preloaded))) {
        (Ok(Err(error)), true) => ForeignLoad::HasDuplicates(error.to_string()),
        (Ok(loaded), _) => ForeignLoad::Plain(loaded.map_err(|error| error.to_string())),
        (Err(panic), _) => ForeignLoad::Plain(Err(format!("it panicked: {}", panic_message(&*panic)))),
    }
}

/// Like [`load`] after the sessions, and also returns what the state has left unread.
///
/// `undecodable`: why the state machine has stopped at a command that the snapshot covers, if it has.
/// `preloaded`: what [`preload`] has made of the same snapshot.
pub(crate) fn load_past<S: StateMachine>(
    machine: &mut S,
    known: u32,
    (mut sessions, body): (Sessions, &mut dyn io::Read),
    undecodable: Option<String>,
    preloaded: Option<Box<(S, Unread)>>,
) -> Result<(Sessions, Unread), SnapshotError> {
    let unusable = |source| SnapshotError::Machine { action: "load", source };
    sessions.versions().check(known).map_err(|why| unusable(io::Error::other(why)))?;
    let body = &mut OwnSchema::of::<S>().open(body).map_err(unusable)?;
    let version = sessions.variants.latest_version().max(sessions.version());
    let unknown = sessions.variants.remove_unknown(&ProbeDecoder::of((const { S::HOOKS.command_decoder })(machine)));
    let unknown = unknown.or(undecodable.map(|error| UnknownCommand { error, version }));
    let loaded = contain_panic(|| match unknown.filter(|unknown| unknown.version >= known) {
        None => load_or_take(machine, body, preloaded),
        // A state machine on disk shows a loaded state only after its commit, which cannot be taken back.
        Some(unknown) if unknown.version > known || machine.on_disk().is_some() => Err(unknown.refusal()),
        Some(unknown) if machine.durable_through().is_some() => Err(unknown.refusal()),
        Some(unknown) => load_without_loss(machine, body)?.then(Unread::default).ok_or_else(|| unknown.refusal()),
    });
    match loaded {
        Ok(loaded) => loaded.map(|unread| (sessions, unread)).map_err(unusable),
        Err(panic) => Err(panicked("load", &*panic)),
    }
}

fn load_or_take<S: StateMachine>(
    machine: &mut S,
    body: &mut dyn io::Read,
    preloaded: Option<Box<(S, Unread)>>,
) -> io::Result<Unread> {
    if let Some(preloaded) = preloaded {
        let (state, unread) = *preloaded;
        let replaced = std::mem::replace(machine, state);
        // Only a large state is preloaded. To free the old one would take a seventh as long again, while a switch pauses the writes.
        free_in_background(Box::new(replaced));
        return Ok(unread);
    }
    let (loaded, unread) = while_loading(|| machine.load(body));
    loaded.map(|()| unread)
}

fn free_in_background(state: Box<dyn Send>) {
    start_in_background(Box::new(move || drop(state)));
}

/// Loads a state, and returns whether the state machine saves the same again.
fn load_without_loss<S: Snapshot>(machine: &mut S, body: &mut dyn io::Read) -> io::Result<bool> {
    let mut read = TallyingReader(body, Tally::default());
    let mut written = Tally::default();
    machine.load(&mut read)?;
    io::copy(&mut read, &mut io::sink())?;
    S::save(machine.freeze(), &mut written)?;
    Ok(read.1 == written)
}

/// Fails if a state machine on disk holds a state that this build must not continue with. Its database keeps what this
/// build does not read, so an unknown command only counts if a build with a later version has applied it.
pub(crate) fn check_stored<S: StateMachine>(machine: &S, sessions: &mut Sessions) -> io::Result<()> {
    let known = machine.version();
    sessions.versions().check(known).map_err(|why| io::Error::other(why + ": use a newer build"))?;
    let unknown = sessions.variants.remove_unknown(&ProbeDecoder::of((const { S::HOOKS.command_decoder })(machine)));
    unknown.filter(|unknown| unknown.version > known).map_or(Ok(()), |unknown| Err(unknown.refusal()))
}

pub(crate) fn panicked(action: &'static str, panic: &(dyn Any + Send)) -> SnapshotError {
    let source = io::Error::other(format!("it panicked: {}", panic_message(panic)));
    SnapshotError::Machine { action, source }
}
