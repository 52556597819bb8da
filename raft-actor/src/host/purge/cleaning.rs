//! Cleans the files of one host: first those of each member, and then the log that they share.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use raft_actor_core::{GroupId, LogIndex, Time};
use tokio::sync::oneshot;

use super::{POLL_INTERVAL, PurgingHost};
use crate::envelope::purge::GroupIndexes;
use crate::envelope::purge::PurgeProgress::{self, Done, Failed, Waiting};
use crate::handle::{MemberForPurge, MemberPurgeRequest};
use crate::host::open_storage::StorageLocation;
use crate::log_storage::directory::BEFORE_REPAIR;
use crate::log_storage::{DataDirectory, Erasure, LogError, LogStorage, RunOnLog};
use crate::replication::run_blocking;

/// How the names of the copies and the evidence of a recovery or a repair begin. A copy may be the only place that has the writes which the
/// recovery gave up, so only the operator removes it.
const LEFT_BY_RECOVERY: [&str; 3] = ["before-recovery-", "evidence-", BEFORE_REPAIR];
/// Maximum number of purges that a host remembers. One that it forgets begins again.
const CLEANINGS_MAX: usize = 16;

/// The error says why the host is not done.
type Step<T = ()> = Result<T, PurgeProgress>;

/// The work of a host for one purge.
pub(super) struct Cleaning {
    through: GroupIndexes,
    /// The host's count of starts when the work began.
    starts: u64,
    deadline: Time,
    progress: RefCell<PurgeProgress>,
}

/// What a cleaning need not do again.
#[derive(Default)]
struct Finished {
    members: BTreeMap<GroupId, MemberFiles>,
    has_begun_log: bool,
}

#[derive(Default)]
struct MemberFiles {
    /// The unfinished snapshots that may be older than the purge. `None` before the first look.
    unfinished: Option<Vec<String>>,
    is_clean: bool,
}

fn failed(error: impl Display) -> PurgeProgress {
    Failed(error.to_string())
}

fn not_running(group: GroupId) -> PurgeProgress {
    Waiting(format!("its member of group {group} does not run; start or destroy it"))
}

pub(super) fn has_not_applied(group: GroupId) -> String {
    format!("its member of group {group} has not applied the purge; if it was removed, destroy it")
}

fn stopping() -> PurgeProgress {
    Waiting("it is stopping".to_owned())
}

impl PurgingHost {
    pub(super) async fn check_can_purge(&self, members: &[(GroupId, Option<MemberForPurge>)]) -> Step {
        for (group, member) in members {
            if member.as_ref().ok_or_else(|| not_running(*group))?.is_held_back {
                return Err(failed(
                    "it limits the version of commands, so that older builds can read its log; remove that limit",
                ));
            }
            // No member can skip the entry of a purge, which may rebuild a database's indexes.
            if let Some(free) = member.as_ref().and_then(|member| member.snapshots.scarce_bytes(2)) {
                return Err(Waiting(format!(
                    "group {group} needs free space of twice its state, and the disk has {} MiB",
                    free >> 20
                )));
            }
        }
        self.check_no_recovery_files().await
    }

    async fn check_no_recovery_files(&self) -> Step {
        let home = self.state.home.clone();
        let Some(path) = home.path.clone() else { return Ok(()) };
        self.on_disk(move || {
            let names =
                home.disk.list(&path).map_err(|error| Failed(format!("cannot list {}: {error}", path.display())))?;
            let left = names.iter().filter(|name| LEFT_BY_RECOVERY.iter().any(|prefix| name.starts_with(prefix)));
            let left = Vec::from_iter(left.map(|name| path.join(name).display().to_string())).join(" and ");
            if left.is_empty() {
                // `rm` does not sync, so a power failure could bring back a file that the operator has just removed.
                home.disk
                    .sync_directory(&path)
                    .map_err(|error| Failed(format!("cannot sync {}: {error}", path.display())))
            } else {
                Err(Failed(format!("a recovery or a repair has left old data; remove {left}")))
            }
        })
        .await?
    }

    /// Returns how far this host is with a purge, and a new cleaning if the caller has to run one.
    pub(super) fn find_cleaning(
        &self,
        purge: u64,
        through: GroupIndexes,
        timeout: Duration,
    ) -> (PurgeProgress, Option<Rc<Cleaning>>) {
        let mut cleanings = self.state.cleanings.borrow_mut();
        let starts = self.state.starts.get();
        if let Some(known) = cleanings.get(&purge).filter(|known| known.starts == starts && known.through == through) {
            return (known.progress.borrow().clone(), None);
        }
        if cleanings.len() >= CLEANINGS_MAX {
            let earliest = cleanings.iter().min_by_key(|(_, known)| known.deadline).map(|(id, _)| *id);
            cleanings.retain(|id, _| Some(*id) != earliest);
        }
        let progress = Waiting("it is cleaning its files".to_owned());
        let deadline = self.resources.clock.now().after(timeout);
        let cleaning = Rc::new(Cleaning { through, starts, deadline, progress: progress.clone().into() });
        cleanings.insert(purge, Rc::clone(&cleaning));
        (progress, Some(cleaning))
    }

    /// Works until the cleaning is done, has failed, is out of time, or was replaced.
    pub(super) async fn clean(&self, cleaning: &Rc<Cleaning>) {
        let clock = &self.resources.clock;
        let mut finished = Finished::default();
        while Rc::strong_count(cleaning) > 1 && clock.now() < cleaning.deadline {
            let attempt = self.try_to_clean(cleaning, &mut finished);
            let Some(outcome) = self.within(cleaning.deadline.since(clock.now()), attempt).await else { return };
            let is_waiting = matches!(outcome, Err(Waiting(_)));
            cleaning.progress.replace(outcome.err().unwrap_or(Done(cleaning.starts)));
            if !is_waiting {
                return;
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn try_to_clean(&self, cleaning: &Cleaning, finished: &mut Finished) -> Step {
        // Ask all members before waiting for one, so that they work together.
        let members = self.members().await.into_iter();
        let members = Vec::from_iter(members.map(|(group, member)| self.compact(group, member, &cleaning.through)));
        for compacted in members {
            let (group, through, member) = compacted?;
            let files = finished.members.entry(group).or_default();
            if !files.is_clean {
                cleaning.progress.replace(Waiting(format!("it is cleaning the files of group {group}")));
                self.clean_member(group, through, member, files).await?;
            }
        }
        let home = self.state.home.clone();
        let (destroyed, _) = self.resources.groups.destroyed_and_kept();
        let left = self.on_disk(move || find_snapshot_of(&home, &destroyed)).await?;
        if let Some(file) =
            left.map_err(|error| Failed(format!("cannot check the snapshots of destroyed groups: {error}")))?
        {
            return Err(Waiting(format!("a destroyed group has left {}; remove it", file.display())));
        }
        self.check_no_recovery_files().await?;
        cleaning.progress.replace(Waiting("it is rewriting its log".to_owned()));
        loop {
            let begins = !std::mem::replace(&mut finished.has_begun_log, true);
            return match self.on_log(move |log| log.erase_removed(begins)).await? {
                Erasure::Continues => continue,
                Erasure::Done => Ok(()),
                Erasure::InUse => Err(Waiting("an old file of its log is still being read".to_owned())),
                Erasure::NoSpace => Err(failed("its disk is too full to rewrite its log; free some space")),
                Erasure::Unsupported => Err(failed("its log does not implement LogStorage::erase_removed")),
            };
        }
    }

    /// Succeeds once a snapshot has replaced the member's log through the purge entry.
    fn compact(
        &self,
        group: GroupId,
        member: Option<MemberForPurge>,
        entries: &GroupIndexes,
    ) -> Step<(GroupId, LogIndex, MemberForPurge)> {
        let member = member.ok_or_else(|| not_running(group))?;
        let Some(&through) = entries.get(&group).filter(|entry| **entry <= member.applied) else {
            return Err(Waiting(has_not_applied(group)));
        };
        if member.base < through {
            self.tell_member(group, MemberPurgeRequest::Compact(through));
            return Err(Waiting(format!(
                "it has not finished a snapshot of group {group}; see its output, or use a longer timeout"
            )));
        }
        Ok((group, through, member))
    }

    async fn clean_member(
        &self,
        group: GroupId,
        through: LogIndex,
        member: MemberForPurge,
        files: &mut MemberFiles,
    ) -> Step {
        // The member's write may still be on its way, and the log would then copy the old entries into its new file.
        if self.on_log(move |log| Ok(log.recover(group)?.log.base().index)).await? < through {
            return Err(Waiting(format!("its log still has old entries of group {group}")));
        }
        let present = self.on_disk(move || member.snapshots.remove_before(through)).await?.map_err(failed)?;
        let present = present.ok_or_else(|| not_running(group))?;
        let unfinished = files.unfinished.get_or_insert_with(|| present.clone());
        unfinished.retain(|name| present.contains(name));
        if let Some(name) = unfinished.first() {
            return Err(Waiting(format!("its snapshot {name} of group {group} is unfinished")));
        }
        let erased =
            self.ask_member(group, MemberPurgeRequest::EraseMachine).await.ok_or_else(|| not_running(group))?;
        erased.map_err(|error| {
            let reason = format!("the state machine of group {group} has not cleaned its files: {error}");
            if error.kind() == ErrorKind::WouldBlock { Waiting(reason) } else { Failed(reason) }
        })?;
        files.is_clean = true;
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Step<T> {
        run_blocking(self.resources.log.is_inline, work).await.ok_or_else(stopping)
    }

    async fn on_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut dyn LogStorage) -> Result<T, LogError> + Send + 'static,
    ) -> Step<T> {
        let (done, outcome) = oneshot::channel();
        self.log.do_send(RunOnLog(Box::new(move |log| drop(done.send(work(log))))));
        outcome.await.map_err(|_| stopping())?.map_err(failed)
    }
}

/// Returns any file that is left of these groups. If there is none, no crash brings one back.
fn find_snapshot_of(home: &StorageLocation, groups: &[GroupId]) -> io::Result<Option<PathBuf>> {
    let Some(path) = &home.path else { return Ok(None) };
    for directory in groups.iter().map(|group| DataDirectory::snapshot_directory(path, *group)) {
        match home.disk.list(&directory).map(|mut names| names.pop()) {
            Ok(Some(name)) => return Ok(Some(directory.join(name))),
            Ok(None) => home.disk.sync_directory(&directory)?,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}
