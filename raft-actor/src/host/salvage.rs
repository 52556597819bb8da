//! Rebuilds a state from what a member has stored, without a leader, and whether or not the member runs.
//!
//! Only a leader can tell which entries are committed. So a member without one has applied less than its group may have acknowledged, and
//! after a restart nothing but its snapshot. This applies the whole log to another state machine, and changes nothing on the disk.
//!
//! As at a start, a changed build must not change the past. So it continues from the state of the last stop, or has to reach the last recorded state.
//! Where a build is in charge, this one [passes](Charge::may_pass) only the entries that its member would, as in a recovery.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use raft_actor_core::{Entries, GroupId, Log, LogIndex, LogPosition, LogSnapshotRelation, Payload, SnapshotMeta};

use super::any_machine::{AnyMachine, erase};
use super::extension::HostExtension;
use super::{GroupError, RaftHost, StartError};
use crate::builds::{Charge, EntryKind};
use crate::clock::Clock;
use crate::encoding::{Comparison, StateHash};
use crate::executable::Build;
use crate::log_storage::LogReader;
use crate::state_machine::entry::DecodedEntry;
use crate::state_machine::guard::{AnyState, LossRules, StabilityTest, is_accepted};
use crate::state_machine::snapshots::{SnapshotFile, SnapshotStore};
use crate::state_machine::{LoadedMachineProgress, MachineError, StateMachine, StateOwner, load_sessions};

/// Maximum size of the entries that are read at a time.
const BATCH_BYTES_MAX: u64 = 4 << 20;
/// An entry counts as endless if it is still being applied at two looks that are this far apart, and the member has not applied it.
const ENTRY_PATIENCE: Duration = Duration::from_secs(10);

/// A state that was rebuilt by [`HostExtension::salvage`].
#[derive(Debug)]
#[non_exhaustive]
pub struct SalvagedState<S> {
    /// The state machine, after the finishing command.
    pub machine: S,
    /// The last entry of the log that it has applied.
    pub end: LogPosition,
    /// Which further entries it has left out, and why.
    pub left_out: Option<String>,
    /// Whether the state machine has failed at the first of those.
    pub has_failed: bool,
}

impl HostExtension {
    /// Loads the snapshot of this host's member into a `new` state machine, which must keep its state in memory. Applies the member's
    /// log through `last`, **committed or not**, and then the [framed](crate::remote::frame) command `finish`.
    ///
    /// It ends early in front of an entry that is damaged, or at which the state machine panics, halts or does not return.
    ///
    /// # Errors
    /// [`GroupError::Unknown`] if the host has no such member. [`GroupError::Start`] if the snapshot is needed and cannot be loaded, or
    /// if this build gives other results than the one that has applied the log, or if another build is in charge of its commands.
    pub async fn salvage<S: StateMachine>(
        host: &RaftHost,
        group: GroupId,
        new: impl Fn() -> S + Send + Sync + 'static,
        last: LogIndex,
        finish: Bytes,
    ) -> Result<SalvagedState<S>, GroupError> {
        let SalvagedState { machine, end, left_out, has_failed } =
            salvage(host, group, &move || erase(new()), last, finish).await?;
        let machine = *machine.into_any().downcast().expect("`new` returns this type");
        Ok(SalvagedState { machine, end, left_out, has_failed })
    }

    /// Returns whether a [salvage](Self::salvage) has only failed because another build is in charge of the commands.
    pub fn needs_other_build(error: &GroupError) -> bool {
        let GroupError::Start(StartError::Machine(MachineError::Failed { source, .. })) = error else { return false };
        source.get_ref().is_some_and(|cause| cause.is::<OtherBuild>())
    }
}

fn salvage<'a>(
    host: &'a RaftHost,
    group: GroupId,
    new: &'a (dyn Fn() -> AnyMachine + Sync),
    last: LogIndex,
    finish: Bytes,
) -> BoxFuture<'a, Result<SalvagedState<AnyMachine>, GroupError>> {
    Box::pin(async move {
        let mut machine = new();
        let (mut stored, mut recorded) = StoredMember::open(host, group, &mut machine).await?;
        let executable = host.shared.executable.unwrap_or_default();
        let options = &host.shared.defaults.member;
        let searched = stored.clone();
        let accepted = options.accepts_replay_of.clone();
        let charge =
            host.run_blocking(true, move || searched.follow_charge(executable, last, accepted.as_deref())).await??;
        if charge.release.is_some() {
            recorded = None;
        }
        if charge.excludes(executable) {
            let rules = machine.describe().loss_rules(Some(executable), options.accepts_replay_of.clone());
            stored.loss_rules = Some(rules);
        }
        if let Some((snapshot, rules)) = stored.snapshot.clone().zip(stored.loss_rules.take()) {
            let empty = new();
            let checked = host.run_blocking(true, move || rules.check_snapshot(empty.state(), &snapshot)).await?;
            checked.map_err(|source| StartError::from(MachineError::Failed { action: "load its snapshot", source }))?;
        }
        if let Some((position, hash)) = recorded {
            let replayed = Arc::new(stored.clone()).replay_on_thread(host, machine, position.index).await?;
            let differs = move || match replayed {
                Ok((machine, end)) => end == position && differs_from(machine.state(), &hash),
                Err(_) => true,
            };
            if host.run_blocking(true, differs).await? {
                let source = io::Error::other(format!(
                    "this build applies the entries up to {} differently than they were applied before. Start the earlier build, and \
                     salvage with that",
                    position.index
                ));
                return Err(StartError::from(MachineError::Failed { action: "apply its log", source }).into());
            }
        }
        stored.finish = Some(finish);
        let stored = Arc::new(stored);
        let last = last.min(stored.log.last().index);
        let (machine, end, failure) = match stored.replay_on_thread(host, new(), last).await? {
            Ok((machine, end)) => (machine, end, None),
            // A state machine that has failed may have applied half an entry. So a new one stops in front of that entry.
            Err((failed, error)) => {
                let (machine, end) =
                    stored.replay_on_thread(host, new(), failed.prev()).await?.map_err(|(_, error)| error)?;
                (machine, end, Some(format!("cannot be applied: {error}")))
            }
        };
        let reason = failure.as_deref().unwrap_or("cannot be read");
        let left_out = (end.index < last)
            .then(|| format!("the log goes on through entry {last}, but entry {} {reason}", end.index.next()));
        Ok(SalvagedState { machine, end, left_out, has_failed: failure.is_some() })
    })
}

/// The cause of a salvage that fails although the member's data is intact.
#[derive(Debug, thiserror::Error)]
#[error(
    "another build is in charge at entry {index}. Start this host with that build, which raftctl groups names, and salvage again. If both \
     builds refuse, start the later one with the option accept_replay set to {name}, which may change the results of commands"
)]
struct OtherBuild {
    index: LogIndex,
    name: String,
}

/// `charge`: that of the snapshot.
fn refuse_other_build(charge: &Charge, index: LogIndex) -> StartError {
    let source = io::Error::other(OtherBuild { index, name: charge.name() });
    MachineError::Failed { action: "apply its log", source }.into()
}

/// Returns whether a state is proven to differ from the one that another build has recorded.
fn differs_from(state: &dyn AnyState, recorded: &StateHash) -> bool {
    let differs = |own: &StateHash| own.compare(recorded, false) == Comparison::Differs;
    let Some(mut own) = state.compared_digest().compute(&|| true).ok().filter(differs) else { return false };
    let digest = |state: &dyn AnyState| state.compared_digest();
    StabilityTest { digest, is_explained: &|own| !differs(own), is_needed: &|| true }.run(state.copy(), &mut own);
    differs(&own)
}

/// A state machine and its last entry, or the entry that has failed and why.
type Replayed = Result<(AnyMachine, LogPosition), (LogIndex, StartError)>;

#[derive(Clone)]
struct StoredMember {
    owner: StateOwner,
    snapshot: Option<SnapshotFile>,
    log: Log,
    reader: Arc<dyn LogReader>,
    clock: Clock,
    finish: Option<Bytes>,
    /// `None` if this build has run the member.
    loss_rules: Option<LossRules>,
}

impl StoredMember {
    /// Also returns the last recorded state, if another build has recorded it and a replay leads there. `machine` only shows the build.
    async fn open(
        host: &RaftHost,
        group: GroupId,
        machine: &mut AnyMachine,
    ) -> Result<(Self, Option<(LogPosition, StateHash)>), GroupError> {
        if host.shared.groups.lacks(group) {
            return Err(GroupError::Unknown { group });
        }
        let (clock, executable, of_member) = host
            .run_on_host(move |actor, _| {
                (
                    actor.resources.clock.clone(),
                    actor.resources.executable,
                    actor.groups.get(&group).and_then(|member| member.snapshots.newest()),
                )
            })
            .await?;
        let home = host.shared.home.clone();
        let owner = host.shared.home.owner(group);
        let open = move || {
            // A member that starts meanwhile makes the state of its stop a snapshot, and only then forgets it.
            let earlier = home.earlier_states(group);
            match of_member {
                Some(file) => (earlier, file.verify().map(|()| Some(file))),
                None => (earlier, home.newest_snapshot(group)),
            }
        };
        let (earlier, snapshot) = host.run_blocking(true, open).await?;
        let (recovered, reader) = host.run_on_log(move |log| (log.recover(group), log.reader())).await?;
        let mut log = recovered.map_err(StartError::from)?.log;
        // A log that was never compacted needs no snapshot.
        let snapshot = if log.base() == LogPosition::ZERO {
            snapshot.unwrap_or(None)
        } else {
            snapshot.map_err(StartError::from)?
        };
        let covered = snapshot.as_ref().map(SnapshotFile::meta);
        if let LogSnapshotRelation::LacksSnapshot { reset_to } = LogSnapshotRelation::of(&log, covered) {
            log = Log::new(reset_to, Default::default());
        }
        let after = covered.map_or(LogIndex::ZERO, |meta| meta.position.index);
        let traits = machine.describe();
        let is_changed = executable
            .is_some_and(|executable| Build::new(executable, traits.type_name, traits.version) != earlier.build);
        let options = &host.shared.defaults.member;
        let is_accepted = is_accepted(options.accepts_replay_of.as_deref(), &earlier.build.to_string());
        let counts =
            |position: LogPosition| is_changed && !is_accepted && position.index > after && log.contains(position);
        let at_stop = earlier.at_stop.filter(|file| counts(file.meta().position));
        let recorded = earlier.last.filter(|(position, _)| at_stop.is_none() && counts(*position));
        let loss_rules = traits.loss_rules(executable, options.accepts_replay_of.clone());
        let loss_rules = is_changed.then_some(loss_rules);
        Ok((Self { owner, snapshot: at_stop.or(snapshot), log, reader, clock, finish: None, loss_rules }, recorded))
    }

    /// Returns the charge of the snapshot. Fails if this executable may not pass an entry through `last`, unless that replay is `accepted`.
    fn follow_charge(&self, executable: u64, last: LogIndex, accepted: Option<&str>) -> Result<Charge, StartError> {
        let (first, mut next) = match &self.snapshot {
            Some(file) => (load_sessions(&mut file.body())?.charge, file.meta().position.index.next()),
            None => (Charge::default(), LogIndex::ZERO.next()),
        };
        let mut charge = first.clone();
        let last = last.min(self.log.last().index);
        while next <= last {
            // The replay ends at the same damaged entry.
            let entries = self.read(next, last);
            let Some(end) = entries.last_position() else { break };
            next = end.index.next();
            for entry in entries.iter() {
                let Payload::Command(framed) = &entry.payload else { continue };
                let decoded = DecodedEntry::decode(framed);
                let kind = decoded.kind_for_builds();
                let may_pass = charge.may_pass(executable, kind);
                if let EntryKind::Switch(switch) = kind {
                    charge = switch.charge_at(entry.position.index);
                }
                if !may_pass && !is_accepted(accepted, &first.name()) {
                    return Err(refuse_other_build(&first, entry.position.index));
                }
            }
        }
        Ok(first)
    }

    /// Returns the next entries through `last`. There are none if the first one cannot be read.
    fn read(&self, next: LogIndex, last: LogIndex) -> Entries {
        let read = |bytes_max| self.reader.read(self.owner.group, next, last, bytes_max);
        read(BATCH_BYTES_MAX).or_else(|_| read(0)).unwrap_or_default()
    }

    /// A thread whose state machine does not return is left behind, like that of the member itself.
    async fn replay_on_thread(
        self: &Arc<Self>,
        host: &RaftHost,
        machine: AnyMachine,
        last: LogIndex,
    ) -> Result<Replayed, GroupError> {
        let stored = Arc::clone(self);
        let applying = Arc::new(AtomicU64::new(0));
        let watched = Arc::clone(&applying);
        let mut replay = pin!(host.run_blocking(true, move || stored.replay(machine, last, &applying)));
        let present = || LogIndex::new(watched.load(Ordering::Relaxed));
        let member = host.admins().into_iter().find(|member| member.group() == self.owner.group);
        let has_returned = |index| member.as_ref().is_some_and(|member| member.status().last_applied >= index);
        loop {
            let before = present();
            match select(&mut replay, pin!(self.clock.sleep(ENTRY_PATIENCE))).await {
                Either::Left((outcome, _)) => return Ok(outcome?.map_err(|error| (present(), error))),
                Either::Right(_) if before > LogIndex::ZERO && before == present() && !has_returned(before) => {
                    let source = io::Error::other(format!("it has not returned within {ENTRY_PATIENCE:?}"));
                    return Ok(Err((before, MachineError::Failed { action: "apply its log", source }.into())));
                }
                Either::Right(_) => {}
            }
        }
    }

    /// Applies the entries one by one, so that `applying` names the one that fails. It is zero while the disk is read.
    fn replay(
        &self,
        mut machine: AnyMachine,
        last: LogIndex,
        applying: &AtomicU64,
    ) -> Result<(AnyMachine, LogPosition), StartError> {
        let group = self.owner.group;
        let zero = LogPosition::ZERO;
        let nothing = SnapshotMeta { position: zero, configuration: Default::default(), configured_at: zero };
        let covered = self.snapshot.as_ref().map_or(nothing, |file| file.meta().clone());
        let sessions = self.snapshot.as_ref().map(|file| machine.load(&mut file.body())).transpose()?;
        // A log that begins above the snapshot has no entry that follows it.
        let mut reached = covered.position;
        let last = if self.log.contains(covered.position) { last } else { LogIndex::ZERO };
        let loaded = LoadedMachineProgress { covered, sessions: sessions.unwrap_or_default(), stored: None };
        let setup = loaded.into_replay_setup(self.owner.clone(), SnapshotStore::in_memory(group), self.clock.clone());
        let mut batch = Entries::default();
        let mut has_ended = false;
        let (machine, _) = machine.replay(setup, &mut || {
            let next = reached.index.next();
            if has_ended {
                return Ok(None);
            }
            if next <= last && batch.last_position().is_none_or(|end| end.index < next) {
                applying.store(0, Ordering::Relaxed);
                batch = self.read(next, last);
            }
            let entry = batch.range(next, next);
            applying.store(next.get(), Ordering::Relaxed);
            // A member that runs may have replaced its entries meanwhile.
            if let Some(position) = entry.first_position().filter(|position| self.log.contains(*position)) {
                reached = position;
                return Ok(Some(entry));
            }
            has_ended = true;
            Ok(self
                .finish
                .clone()
                .map(|finish| Entries::of_commands(LogPosition::new(reached.term, next), vec![finish].into())))
        })?;
        Ok((machine, reached))
    }
}
