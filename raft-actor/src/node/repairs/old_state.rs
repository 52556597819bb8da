//! Writes a member's state into a backup file in its data directory, before a repair replaces it.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use actix::Recipient;
use raft_actor_core::LogIndex;
use tokio::sync::oneshot;

use crate::backup::BackupStream;
use crate::envelope::repair::StepOutcome;
use crate::log_storage::directory::BEFORE_REPAIR;
use crate::log_storage::disk::{Disk, GradualSync};
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::replication::run_blocking;
use crate::state_machine::{StreamedSnapshot, TakeSnapshot};

/// Space that the file leaves on the disk, so that the log can go on.
const FREE_BYTES_MIN: u64 = 16 << 20;

/// The file for the request with this id is written, or has failed.
pub(crate) struct OldStateKept {
    id: u64,
    outcome: StepOutcome,
}

pub(super) struct OldState {
    /// The id of the last request, and how far it is.
    request: Option<(u64, StepOutcome)>,
    data_dir: Option<(Arc<dyn Disk>, PathBuf)>,
    cluster: Arc<str>,
    is_inline: bool,
    machine: Recipient<TakeSnapshot>,
}

impl OldState {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        Self {
            request: None,
            data_dir: setup.data_dir.clone(),
            cluster: Arc::clone(&setup.cluster),
            is_inline: setup.links.streams.reader_is_fast,
            machine: setup.machine.actor.clone().recipient(),
        }
    }

    /// Begins to write the file, unless that was done for this request. A member that has stopped applying has no state worth keeping.
    pub(super) fn keep(&mut self, cx: &PartContext<'_>, id: u64) -> StepOutcome {
        match &self.request {
            Some((known, outcome)) if *known == id || *outcome == StepOutcome::Pending => return outcome.clone(),
            Some(_) | None => {}
        }
        let has_state = cx.service().applies_entries() && cx.raft.applied() > LogIndex::ZERO;
        if !has_state {
            return StepOutcome::Done;
        }
        let Some((disk, directory)) = self.data_dir.clone() else { return StepOutcome::Done };
        let (frozen, is_frozen) = oneshot::channel();
        self.machine.do_send(TakeSnapshot::Stream(Box::new(()), frozen));
        let cluster = Arc::clone(&self.cluster);
        let is_inline = self.is_inline;
        let member = cx.address().clone();
        let written = async move {
            let snapshot = is_frozen.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
            let written = run_blocking(is_inline, move || write(disk.as_ref(), &directory, &cluster, snapshot)).await;
            written.unwrap_or_else(|| Err(io::Error::other("the host stops")))
        };
        actix_rt::spawn(async move {
            let outcome = match written.await {
                Ok(path) => StepOutcome::Kept(path),
                Err(error) => StepOutcome::Failed(error.to_string()),
            };
            member.do_send(OldStateKept { id, outcome });
        });
        self.request = Some((id, StepOutcome::Pending));
        StepOutcome::Pending
    }

    pub(super) fn on_kept(&mut self, OldStateKept { id, outcome }: OldStateKept) {
        self.request = Some((id, outcome));
    }
}

/// Returns the path of the file.
fn write(disk: &dyn Disk, directory: &Path, cluster: &str, snapshot: StreamedSnapshot) -> io::Result<String> {
    let path = directory.join(format!("{BEFORE_REPAIR}{}-{}.backup", snapshot.group, snapshot.meta.position.index));
    let unfinished = path.with_extension("tmp");
    let mut backup = BackupStream::new(cluster, None, snapshot, true);
    let mut fill = || {
        let file = disk.create(&unfinished)?;
        let mut sync = GradualSync::default();
        let mut buffer = vec![0; 64 << 10];
        let mut offset = 0;
        while let count @ 1.. = backup.read(&mut buffer)? {
            if let Some(free) = disk.free_bytes(directory)?
                && free < FREE_BYTES_MIN
            {
                return Err(io::ErrorKind::StorageFull.into());
            }
            file.write_at(&buffer[..count], offset)?;
            sync.record_write(file.as_ref(), count)?;
            offset += count as u64;
        }
        sync.end(file.as_ref())?;
        disk.rename(&unfinished, &path)?;
        disk.sync_directory(directory)
    };
    if let Err(error) = fill() {
        drop(disk.remove(&unfinished));
        return Err(io::Error::new(error.kind(), format!("cannot write {}: {error}", path.display())));
    }
    Ok(path.display().to_string())
}
