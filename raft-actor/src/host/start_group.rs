//! Starts a group on its host. Every group starts this way, also a host's only one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::prelude::*;
use raft_actor_core::GroupId;

use super::actor::HostActor;
use super::any_machine::{AnyMachine, StartedGroup};
use super::date_options::check_dates;
use super::group_lifecycle::{EarlierRuns, GroupToStart};
use super::group_table::GroupClaim;
use super::member_options::MemberConfig;
use super::new_history::clear_discarded_note;
use super::open_storage::GROUP;
use super::raft_host::RaftHost;
use super::reconcile_group::{OpenedGroup, recover};
use super::threads::run_on_new_thread;
use super::{GroupError, StartError};
use crate::log_storage::RecoveredGroup;
use crate::state_machine::entry::PREAMBLE_HEAD_BYTES;
use crate::state_machine::guard::{LossWatch, RecordFile, judge_foreign_load};
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{ForeignLoad, MachineError};

/// Whether a group stops together with its host, or on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupLifetime {
    /// The group is the host's only one, and both stop together.
    WithHost,
    /// The group is one of several. It stops when its last handle is dropped, and leaves the host running.
    OfItsOwn,
}

impl RaftHost {
    /// Starts a group that exists in the log. The group stays claimed until it runs or until all work on it has ended,
    /// even if the caller gives up.
    pub(super) async fn start_group(
        &self,
        group: GroupId,
        mut machine: AnyMachine,
        mut config: MemberConfig,
        mut claim: GroupClaim,
        lifetime: GroupLifetime,
    ) -> Result<StartedGroup, GroupError> {
        let home = &self.shared.home;
        let may_block = !home.is_memory() || machine.on_disk().is_some();
        let traits = machine.describe();
        config.adapt_to(&traits.declaration)?;
        config.dates.are_written = traits.needs_dates;
        config.dates.are_needed |= traits.needs_dates;
        config.builds.check(traits.is_in_memory, "this state is on disk")?;
        config.builds.check_executable(self.shared.executable)?;
        let schema = machine.state().schema();
        config.builds.check_schema(schema)?;
        let executable = self.shared.executable.unwrap_or_default();
        machine.set_executable(executable);
        let snapshots = {
            let home = home.clone();
            self.run_blocking(may_block, move || home.snapshots(group)).await?.map_err(StartError::from)?
        };
        let recovered = self.recover(group, &snapshots).await?;
        let mut opened = OpenedGroup { machine, owner: home.owner(group), recovered, snapshots, is_emptied: false };
        let mut loss_rules =
            traits.loss_rules(self.shared.executable, config.is_strict, config.accepts_replay_of.clone());
        loss_rules.is_for_development = config.accepts_any_replay;
        let (mut opened, mut claim, loaded) = if opened.is_just_recovered(home) {
            if config.is_supervised {
                opened.machine.supervise_replay();
            }
            let home = home.clone();
            let reader = self.run_on_log(|log| log.reader()).await?;
            let clock = self.run_on_host(|host, _| host.resources.clock.clone()).await?;
            let loss_rules = loss_rules.clone();
            let accepted = config.accepts_replay_of.clone();
            let begin = move || {
                if let Some(snapshot) = opened.snapshots.newest() {
                    let checked = loss_rules.check_snapshot(opened.machine.state(), &snapshot);
                    checked.map_err(|source| MachineError::Failed { action: "load its snapshot", source })?;
                }
                opened
                    .begin_new_history(&home, &*reader, clock, (executable, accepted.as_deref()))
                    .map(|begun| (begun, claim))
            };
            let ((mut opened, loaded), claim) = self.run_blocking(may_block, begin).await??;
            opened.recovered = self.recover(group, &opened.snapshots).await?;
            (opened, claim, loaded)
        } else {
            if opened.recovered.is_damaged() && !opened.has_discarded_entries() {
                let is_saved;
                let save = move || opened.snapshot_lost_entries().map(|is_saved| (opened, claim, is_saved));
                (opened, claim, is_saved) = self.run_blocking(may_block, save).await??;
                if is_saved {
                    opened.recovered = self.recover(group, &opened.snapshots).await?;
                }
            }
            if schema.number > 0 {
                let node = home.node;
                let is_saved;
                let migrate = move || opened.migrate_restored_state(node).map(|is_saved| (opened, claim, is_saved));
                (opened, claim, is_saved) = self.run_blocking(may_block, migrate).await??;
                if is_saved {
                    opened.recovered = self.recover(group, &opened.snapshots).await?;
                }
            }
            let load = move || opened.load().map(|loaded| (opened, claim, loaded));
            self.run_blocking(may_block, load).await??
        };
        let mut foreign = None;
        if loaded.sessions.charge.excludes(executable)
            && let Some(snapshot) = opened.snapshots.newest()
        {
            // A recovery has saved the state with this build, so it has left nothing unread.
            let outcome = opened.machine.take_foreign_load().unwrap_or(ForeignLoad::Plain(Ok(Default::default())));
            let judge = move || (judge_foreign_load(opened.machine.state(), &snapshot, outcome), opened, claim);
            let outcome;
            (outcome, opened, claim) = self.run_blocking(may_block, judge).await?;
            foreign = Some(outcome);
        }
        if opened.has_discarded_entries() {
            let hard_state = opened.recovered.hard_state;
            opened.recovered.hard_state =
                self.run_on_log(move |log| clear_discarded_note(log, group, hard_state)).await??;
        }
        check_dates(&config, &traits, opened.recovered.log.last().index)?;
        check_preamble_fits(&mut opened.machine, config.queue_limits.effective_command_bytes_max())?;
        // A recovery drops a fatal entry only on a host that has no other group than this one.
        let (opened, claim, apply_limit) = if group == GROUP && !home.is_memory() {
            let home = home.clone();
            let applied = loaded.covered.position;
            let open = move || home.apply_limit(&opened.recovered, applied).map(|limit| (opened, claim, limit));
            self.run_blocking(true, open).await?.map_err(StartError::from)?
        } else {
            (opened, claim, None)
        };
        let mut past =
            EarlierRuns { apply_limit, notes: None, record: None, losses: LossWatch::new(loss_rules), foreign };
        let (opened, claim, past) = if home.is_memory() {
            (opened, claim, past)
        } else {
            let home = home.clone();
            let actors = traits.actors.clone();
            let open = move || {
                past.notes = home.apply_notes(group, opened.recovered.log.last());
                let record = past.record.insert(RecordFile::open(&opened.snapshots, home.directory)?);
                actors.iter().for_each(|actors| record.note_actors(actors));
                if let Some(snapshot) = opened.snapshots.newest()
                    && let Some(unread) = opened.machine.unread()
                {
                    past.losses.examine_newest(opened.machine.state(), &snapshot, unread, record);
                }
                Ok::<_, StartError>((opened, claim, past))
            };
            self.run_blocking(true, open).await??
        };
        // Give every start another seed. An odd factor maps different counts to different numbers.
        let starts = self.shared.starts.fetch_add(1, Ordering::Relaxed);
        let seed = self.shared.defaults.seed.wrapping_add(starts.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let hold = Arc::clone(&self.shared.hold);
        let new = GroupToStart { group, opened, loaded, past, config, traits, seed, lifetime, hold };
        let run = move |host: &mut HostActor, ctx: &mut Context<HostActor>| {
            // A host with only one group connects to others here, when that group is ready to run.
            host.connect()?;
            let handle = host.add_group(&ctx.address(), new);
            // Keep the claim until the group runs, even if the caller has given up. So no other caller can open the
            // group in between.
            drop(claim);
            Ok::<_, StartError>(handle)
        };
        Ok(self.run_on_host(run).await??)
    }

    async fn recover(&self, group: GroupId, snapshots: &SnapshotStore) -> Result<RecoveredGroup, GroupError> {
        let home = self.shared.home.clone();
        let snapshots = snapshots.clone();
        Ok(self.run_on_log(move |log| recover(log, group, &home, &snapshots)).await??)
    }

    /// Runs work. If the work may block, and the host may start threads, runs it on a new thread.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        may_block: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, GroupError> {
        if !may_block || self.shared.is_on_one_thread {
            return Ok(work());
        }
        // The work may use the host's data directory. So `preparing` makes a shutdown of the host wait until the work
        // has ended. If the caller gives up, `hold` keeps the host running until the result is dropped as well.
        let preparing = self.shared.groups.preparation_guard();
        let hold = Arc::clone(&self.shared.hold);
        let work = move || {
            let result = work();
            drop(preparing);
            (result, hold)
        };
        let (result, _) = run_on_new_thread("raft-open", work).await?;
        Ok(result)
    }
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
