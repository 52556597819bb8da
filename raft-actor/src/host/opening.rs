//! The stages in which a group is read from the disk before it runs. `start_group` gives their order.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::prelude::*;
use raft_actor_core::GroupId;

use super::actor::HostActor;
use super::any_machine::{AnyMachine, MachineTraits, StartedGroup};
use super::date_options::check_dates;
use super::group_lifecycle::{EarlierRuns, GroupToStart};
use super::group_table::GroupClaim;
use super::member_options::MemberConfig;
use super::new_history::clear_discarded_note;
use super::open_storage::{GROUP, StorageLocation};
use super::raft_host::RaftHost;
use super::reconcile_group::{OpenedGroup, recover};
use super::start_group::GroupLifetime;
use super::{GroupError, StartError};
use crate::log_storage::RecoveredGroup;
use crate::state_machine::entry::PREAMBLE_HEAD_BYTES;
use crate::state_machine::guard::{LossRules, LossWatch, RecordFile};
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{LoadedMachineProgress, MachineError};

/// A group whose state is not loaded yet.
pub(super) struct Opening<'a> {
    host: &'a RaftHost,
    group: GroupId,
    config: MemberConfig,
    traits: MachineTraits,
    loss_rules: LossRules,
    /// Whether the log or the state is on a disk, so that work on them may block.
    may_block: bool,
    opened: OpenedGroup,
    /// This is dropped after `opened`, so that no other caller opens the group while its files are still in use.
    claim: GroupClaim,
}

/// A group whose state is loaded, and that does not run yet.
pub(super) struct LoadedGroup<'a> {
    progress: LoadedMachineProgress,
    past: EarlierRuns,
    opening: Opening<'a>,
}

impl<'a> Opening<'a> {
    /// Checks the options against the state machine, and reads the group's log and the list of its snapshots.
    pub(super) async fn begin(
        host: &'a RaftHost,
        group: GroupId,
        mut machine: AnyMachine,
        mut config: MemberConfig,
        claim: GroupClaim,
        lifetime: GroupLifetime,
    ) -> Result<Self, GroupError> {
        let home = &host.shared.home;
        let executable = host.shared.executable;
        let may_block = !home.is_memory() || machine.on_disk().is_some();
        let traits = machine.describe();
        config.adapt_to(&traits)?;
        config.dates.are_written = traits.needs_dates;
        config.dates.are_needed |= traits.needs_dates;
        config.settle_builds(&traits, lifetime, executable)?;
        config.builds.check_schema(machine.state().schema())?;
        machine.loads().executable = Some(executable.unwrap_or_default());
        let snapshots = {
            let home = home.clone();
            host.run_blocking(may_block, move || home.snapshots(group)).await?.map_err(StartError::from)?
        };
        let recovered = read_log(host, group, &snapshots).await?;
        let opened = OpenedGroup { machine, owner: home.owner(group), recovered, snapshots, is_emptied: false };
        let mut loss_rules = traits.loss_rules(executable, config.accepts_replay_of.clone());
        loss_rules.is_for_development = config.accepts_any_replay;
        Ok(Self { host, group, config, traits, loss_rules, may_block, opened, claim })
    }

    /// Returns whether a recovery has just left the group, so that it begins a new history.
    pub(super) fn is_just_recovered(&self) -> bool {
        self.opened.is_just_recovered(self.home())
    }

    /// Loads the state of a group that [is just recovered](Self::is_just_recovered), and saves it as the start of its new history.
    pub(super) async fn begin_new_history(mut self) -> Result<LoadedGroup<'a>, GroupError> {
        if self.config.is_supervised {
            self.opened.machine.supervise_replay();
        }
        let home = self.home().clone();
        let reader = self.host.run_on_log(|log| log.reader()).await?;
        let clock = self.host.run_on_host(|host, _| host.resources.clock.clone()).await?;
        let executable = self.executable();
        let loss_rules = self.loss_rules.clone();
        let accepted = self.config.accepts_replay_of.clone();
        let begin = move |opened: OpenedGroup| {
            if let Some(snapshot) = opened.snapshots.newest() {
                let checked = loss_rules.check_snapshot(opened.machine.state(), &snapshot);
                checked.map_err(|source| MachineError::Failed { action: "load its snapshot", source })?;
            }
            opened.begin_new_history(&home, &*reader, clock, (executable, accepted.as_deref()))
        };
        let (opening, progress) = self.replace_group(begin).await?;
        Ok(opening.read_log_again().await?.loaded(progress))
    }

    /// Takes a snapshot of a state on disk that holds entries which the damaged log has lost.
    pub(super) async fn save_lost_entries(self) -> Result<Self, GroupError> {
        if !self.opened.recovered.is_damaged() || self.opened.has_discarded_entries() {
            return Ok(self);
        }
        let (opening, is_saved) = self.work(OpenedGroup::snapshot_lost_entries).await?;
        if is_saved { opening.read_log_again().await } else { Ok(opening) }
    }

    /// Migrates the snapshot of a restored node to the schema of this build.
    pub(super) async fn migrate_restored_state(self) -> Result<Self, GroupError> {
        if self.opened.machine.state().schema().number == 0 {
            return Ok(self);
        }
        let node = self.home().node;
        let directory = self.home().directory;
        let executable = self.protected_executable();
        let migrate = move |opened: &mut OpenedGroup| {
            opened.migrate_restored_state(node, &|snapshots| {
                refuse_second_executable(&RecordFile::open(snapshots, directory)?, executable)
            })
        };
        let (opening, is_saved) = self.work(migrate).await?;
        if is_saved { opening.read_log_again().await } else { Ok(opening) }
    }

    pub(super) async fn load(self) -> Result<LoadedGroup<'a>, GroupError> {
        let (opening, progress) = self.work(OpenedGroup::load).await?;
        Ok(opening.loaded(progress))
    }

    fn loaded(self, progress: LoadedMachineProgress) -> LoadedGroup<'a> {
        let losses = LossWatch::new(self.loss_rules.clone());
        let past = EarlierRuns { apply_limit: None, notes: None, record: None, losses, foreign: None };
        LoadedGroup { progress, past, opening: self }
    }

    /// Brings the log into agreement with a snapshot that has just been saved.
    async fn read_log_again(mut self) -> Result<Self, GroupError> {
        self.opened.recovered = read_log(self.host, self.group, &self.opened.snapshots).await?;
        Ok(self)
    }

    /// Works on the group's files, on another thread if that may block.
    async fn work<T: Send + 'static>(
        self,
        work: impl FnOnce(&mut OpenedGroup) -> Result<T, StartError> + Send + 'static,
    ) -> Result<(Self, T), GroupError> {
        self.replace_group(move |mut opened| work(&mut opened).map(|result| (opened, result))).await
    }

    /// Like [`work`](Self::work), for work that consumes the group. The claim goes along, because the caller may give up meanwhile.
    async fn replace_group<T: Send + 'static>(
        self,
        work: impl FnOnce(OpenedGroup) -> Result<(OpenedGroup, T), StartError> + Send + 'static,
    ) -> Result<(Self, T), GroupError> {
        let Self { opened, claim, .. } = self;
        let claimed_work = move || work(opened).map(|done| (done, claim));
        let ((opened, result), claim) = self.host.run_blocking(self.may_block, claimed_work).await??;
        Ok((Self { opened, claim, ..self }, result))
    }

    fn home(&self) -> &'a StorageLocation {
        &self.host.shared.home
    }

    /// Returns the executable, unless it may follow another one before the first switch.
    fn protected_executable(&self) -> Option<u64> {
        if self.config.builds.is_wanted() && !self.config.accepts_any_replay { Some(self.executable()) } else { None }
    }

    fn executable(&self) -> u64 {
        self.host.shared.executable.unwrap_or_default()
    }
}

impl LoadedGroup<'_> {
    /// Finds out what this build has made of the state, if another one is in charge.
    pub(super) async fn judge_foreign_load(mut self) -> Result<Self, GroupError> {
        let is_foreign = self.progress.sessions.charge.excludes(self.opening.executable());
        if is_foreign {
            let (opening, outcome) = self.opening.work(|opened| Ok(opened.judge_foreign_state())).await?;
            self.opening = opening;
            self.past.foreign = Some(outcome);
        }
        Ok(self)
    }

    pub(super) async fn clear_discarded_note(mut self) -> Result<Self, GroupError> {
        let Opening { host, group, ref mut opened, .. } = self.opening;
        if opened.has_discarded_entries() {
            let hard_state = opened.recovered.hard_state;
            opened.recovered.hard_state =
                host.run_on_log(move |log| clear_discarded_note(log, group, hard_state)).await??;
        }
        Ok(self)
    }

    /// Checks the options that can be judged only with the log and the state.
    pub(super) fn check_options(&mut self) -> Result<(), GroupError> {
        let Opening { config, traits, opened, .. } = &mut self.opening;
        check_dates(config, traits, opened.recovered.log.last().index)?;
        Ok(check_preamble_fits(&mut opened.machine, config.queue_limits.effective_command_bytes_max())?)
    }

    /// A recovery drops a fatal entry only on a host that has no other group than the first. A hand-over stops before that of any group.
    pub(super) async fn open_apply_limit(mut self) -> Result<Self, GroupError> {
        let home = self.opening.home().clone();
        let group = self.opening.group;
        let may_hand_over = self.opening.config.builds.is_wanted() || self.progress.sessions.charge.release.is_some();
        if (group == GROUP || may_hand_over) && !home.is_memory() {
            let applied = self.progress.covered.position;
            let open = move |opened: &mut OpenedGroup| Ok(home.apply_limit(group, &opened.recovered, applied)?);
            (self.opening, self.past.apply_limit) = self.opening.work(open).await?;
        }
        Ok(self)
    }

    /// Opens the apply notes and the guard's record, and examines which stored values the load has dropped. Refuses a second
    /// executable before the first switch.
    pub(super) async fn open_records(mut self) -> Result<Self, GroupError> {
        let home = self.opening.home().clone();
        if home.is_memory() {
            return Ok(self);
        }
        let group = self.opening.group;
        let actors = self.opening.traits.actors.clone();
        let charge = self.progress.sessions.charge.clone();
        let executable = self.opening.protected_executable();
        let mut past = self.past;
        let open = move |opened: &mut OpenedGroup| {
            let record = past.record.insert(RecordFile::open(&opened.snapshots, home.directory)?);
            if !record.summary().confirms(&charge) {
                refuse_second_executable(record, executable)?;
            }
            past.notes = home.apply_notes(group, opened.recovered.log.last());
            actors.iter().for_each(|actors| record.note_actors(actors));
            if let Some(snapshot) = opened.snapshots.newest()
                && let Some(unread) = opened.machine.unread()
            {
                past.losses.examine_newest(opened.machine.state(), &snapshot, unread, record);
            }
            Ok(past)
        };
        (self.opening, self.past) = self.opening.work(open).await?;
        Ok(self)
    }

    /// Gives the group to its host, which starts its member.
    pub(super) async fn run(self, lifetime: GroupLifetime) -> Result<StartedGroup, GroupError> {
        let Self { progress, past, opening: Opening { host, group, config, traits, opened, claim, .. } } = self;
        // Give every start another seed. An odd factor maps different counts to different numbers.
        let starts = host.shared.starts.fetch_add(1, Ordering::Relaxed);
        let seed = host.shared.defaults.seed.wrapping_add(starts.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let hold = Arc::clone(&host.shared.hold);
        let new = GroupToStart { group, opened, loaded: progress, past, config, traits, seed, lifetime, hold };
        let run = move |host: &mut HostActor, ctx: &mut Context<HostActor>| {
            // A host with only one group connects to others here, when that group is ready to run.
            host.connect()?;
            let handle = host.add_group(&ctx.address(), new);
            // Keep the claim until the group runs, even if the caller has given up. So no other caller can open the
            // group in between.
            drop(claim);
            Ok::<_, StartError>(handle)
        };
        Ok(host.run_on_host(run).await??)
    }
}

/// Fails if another build than this `executable` waits for the first switch in this data directory.
fn refuse_second_executable(record: &RecordFile, executable: Option<u64>) -> Result<(), StartError> {
    match executable.and_then(|own| record.summary().other_build_before_switch(own)) {
        Some(earlier) => Err(StartError::SecondExecutable { earlier: earlier.to_string() }),
        None => Ok(()),
    }
}

async fn read_log(host: &RaftHost, group: GroupId, snapshots: &SnapshotStore) -> Result<RecoveredGroup, GroupError> {
    let home = host.shared.home.clone();
    let snapshots = snapshots.clone();
    Ok(host.run_on_log(move |log| recover(log, group, &home, &snapshots)).await??)
}

/// Refuses a state machine whose preamble is larger than a command may be, because the transport might drop it.
fn check_preamble_fits(machine: &mut AnyMachine, bytes_max: u64) -> Result<(), StartError> {
    let Some(disk) = machine.on_disk() else { return Ok(()) };
    let Some(note) = disk.preamble_note() else { return Ok(()) };
    let bytes = PREAMBLE_HEAD_BYTES + note.len();
    if bytes as u64 <= bytes_max {
        return Ok(());
    }
    let source = std::io::Error::other(format!(
        "they take {bytes} bytes, and an entry at most {bytes_max}; insert large data with commands, or raise command_bytes_max"
    ));
    Err(MachineError::Failed { action: "write its schema and migrations into the log", source }.into())
}
