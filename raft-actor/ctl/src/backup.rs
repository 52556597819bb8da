//! `raftctl backup`: saves the state of a cluster to a file.

use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime};

use clap::Args;
use raft_actor::backup::{BackupInfo, BackupWriter};
use raft_actor::internal::backup::BackupEndCheck;
use raft_actor_server::internal::{create_directory, restrict_stdout};
use serde_json::{Value, json};

use super::backup_series::{BackupSeries, Pruned};
use super::entity_backup::{self, DownloadCheck};
use super::errors::{Failure, file_error};
use super::node_client::{BackupKind, NodeClient};
use super::printer::{Printer, is_stdio_name, warn, warn_in_lines};
use super::progress::{ProgressLine, format_size};
use super::unfinished_file::UnfinishedFile;
use super::user_text::printable;

const EXAMPLE: &str = "\
Example, from a follower, so that the leader has no work with it:
  raftctl --node http://127.0.0.1:8102 backup shop-monday.backup
  (umask 077; raftctl --node http://127.0.0.1:8102 backup - | gzip > shop-monday.backup.gz)
  raftctl --node http://127.0.0.1:8102 backup /var/backups/shop --keep 14
The cluster serves meanwhile. raftctl restore begins a new cluster with the file. --timeout says how long the node may take
before the first byte arrives.";

/// Options of `raftctl backup`.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLE)]
pub(crate) struct BackupOptions {
    /// The new file. It gets this name when it is complete and checked. With -, the backup goes to standard output
    pub(crate) file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    pub(crate) force: bool,
    /// Take FILE as a directory, and name the backup by cluster and time. When it is complete, remove the oldest, so that
    /// this many remain. Backups from before a new founding, a restore or a recovery are kept, and do not count
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
    /// Need no leader: save what this node has applied, and mark the backup as possibly old. Not with --keep, because
    /// such backups must not push out good ones
    #[arg(long, conflicts_with = "keep")]
    possibly_old: bool,
    /// For entities, after shards have lost their majorities: take the best replica that is left of each shard, and report what may
    /// be lost. It needs no directory and no leaders. Start all hosts that still have their disks first
    #[arg(long, conflicts_with_all = ["keep", "possibly_old"])]
    salvage: bool,
}

/// What people are told about a backup that no leader has confirmed.
pub(super) const MAY_BE_OLD: &str =
    "The backup is possibly old: no leader has confirmed that it has all acknowledged writes.";

const NEXT_STEPS: &str = "\nCalls that the cluster takes from now on are not in the file. To go on with it, stop all hosts, move their \
    directories away, and start them empty. Then run raftctl init --for-restore, and raftctl restore FILE with this file.";

const FOREIGN_BACKUPS: &str = "\nThe kept backups come from another founding, restore or recovery, or do not say where they come from. They may \
    have data that this cluster lacks, so --keep never removes them. Remove them yourself when you no longer need them.";

/// Number of bytes that are written at once.
const PIECE_BYTES: usize = 256 << 10;
/// How long to wait for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long to wait for the status of a node whose backup has broken off.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn backup(node: &NodeClient, out: Printer, options: &BackupOptions) -> Result<(), Failure> {
    let kind = match options {
        BackupOptions { salvage: true, .. } if !super::shards::exist(node)? => {
            return Err(Failure::WrongOptions(
                "--salvage is for entities. For one group, use --possibly-old or raftctl recover",
            ));
        }
        BackupOptions { salvage: true, .. } => BackupKind::Salvaged,
        BackupOptions { possibly_old: true, .. } => BackupKind::PossiblyOld,
        BackupOptions { .. } => BackupKind::Complete,
    };
    let Some(keep) = options.keep else {
        if is_stdio_name(&options.file) {
            return stream_to_stdout(node, kind);
        }
        return report(out, save(node, out, &options.file, options.force, kind)?, &Pruned::default());
    };
    if is_stdio_name(&options.file) {
        return Err(Failure::KeepWithoutDirectory);
    }
    create_directory(&options.file).map_err(file_error("keep backups in the directory", &options.file))?;
    let series = BackupSeries::new(&options.file, &node.status()?.cluster, node.group());
    let mut file = series.path_at(SystemTime::now());
    if file.exists() {
        thread::sleep(Duration::from_secs(1));
        file = series.path_at(SystemTime::now());
    }
    let saved = save(node, out, &file, options.force, kind)?;
    report(out, saved, &series.prune(&file, keep.into())?)
}

/// Returns the description of the saved backup, as text and as JSON.
fn save(
    node: &NodeClient,
    out: Printer,
    file: &Path,
    replaces: bool,
    kind: BackupKind,
) -> Result<(String, Value), Failure> {
    let mut partial = file.as_os_str().to_owned();
    partial.push(".partial");
    // Create the file first, so that a wrong name is noticed before the node saves its state.
    let (mut writer, _unfinished) = UnfinishedFile::create(partial.into(), || {
        if replaces { BackupWriter::replace(file) } else { BackupWriter::create(file) }
    })?;
    let mut entities = DownloadCheck::default();
    download_backup(node, !out.json, kind, |piece| {
        Ok(if entities.takes(piece)? { writer.append_unchecked(piece) } else { writer.append(piece) }?)
    })?;
    let Some(summary) = entities.finish()? else { return Ok(describe(node, file, &writer.finish()?)) };
    writer.finish_unchecked()?;
    let (text, object) = entity_backup::describe(file, &summary);
    let next = if kind == BackupKind::Salvaged { NEXT_STEPS } else { "" };
    Ok((format!("{text}{}{next}", entity_backup::describe_salvage(&summary)), object))
}

fn describe(node: &NodeClient, file: &Path, info: &BackupInfo) -> (String, Value) {
    let cluster = &info.cluster;
    let index = info.position.index.get();
    let size = format_size(info.size_bytes);
    let name = printable(file.display());
    let text = format!("{name} has the state of cluster {cluster:?} after entry {index} ({size}, checked)");
    let object = json!({ "file": file, "cluster": cluster, "index": index, "term": info.position.term.get(),
        "bytes": info.size_bytes, "may_be_old": info.may_be_old });
    (if info.may_be_old { format!("{text}\n{}", describe_age(node)) } else { text }, object)
}

fn report(out: Printer, (mut text, mut object): (String, Value), pruned: &Pruned) -> Result<(), Failure> {
    let Pruned { removed, foreign } = pruned;
    text.extend(removed.iter().map(|path| format!("\nremoved {}", printable(path.display()))));
    object["removed"] = json!(removed);
    if !foreign.is_empty() {
        text.extend(foreign.iter().map(|path| format!("\nkept {}", printable(path.display()))));
        text.push_str(FOREIGN_BACKUPS);
        object["kept"] = json!(foreign);
    }
    out.print(|| text, [object])
}

/// Says what a backup without a leader may lack.
fn describe_age(node: &NodeClient) -> String {
    match node.status().ok().and_then(|status| status.last_log_index.checked_sub(status.last_applied)) {
        None | Some(0) => MAY_BE_OLD.to_owned(),
        Some(entries) => format!(
            "{MAY_BE_OLD} The node's log has {entries} later entries, which only its data directory keeps (raftctl recover)."
        ),
    }
}

/// Writes the backup to a pipe as it arrives, and nothing else. The node has checked it, and its length is checked here.
fn stream_to_stdout(node: &NodeClient, kind: BackupKind) -> Result<(), Failure> {
    // This is not `Failure::Output`, because a reader that has exited early is a failure here.
    let failed = || file_error("write the backup to", Path::new("standard output"));
    let mut stdout = io::stdout().lock();
    if stdout.is_terminal() {
        return Err(failed()(io::Error::other("it is a terminal; name a file, or add a pipe")));
    }
    let file = restrict_stdout();
    let mut end = BackupEndCheck::default();
    let mut entities = DownloadCheck::default();
    download_backup(node, true, kind, |piece| {
        if !entities.takes(piece)? {
            end.append(piece);
        }
        stdout.write_all(piece).map_err(failed())
    })?;
    let summary = entities.finish()?;
    if summary.is_none() && !end.is_complete() {
        return Err(explain_break(node, ErrorKind::UnexpectedEof.into()));
    }
    if kind == BackupKind::Salvaged
        && let Some(summary) = summary
    {
        warn_in_lines(entity_backup::describe_salvage(&summary).trim_start());
    }
    if kind == BackupKind::PossiblyOld {
        warn(describe_age(node));
    }
    stdout.flush().and_then(|()| file.map_or(Ok(()), |file| file.sync_all())).map_err(failed())
}

/// Asks a node for a backup, and passes each piece of it to `take`.
pub(super) fn download_backup(
    node: &NodeClient,
    shows_progress: bool,
    kind: BackupKind,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let broke = |source| explain_break(node, source);
    let (size_bytes, body) = node.backup(kind)?;
    let progress = ProgressLine::new("saved", size_bytes.unwrap_or(0), shows_progress);
    let mut saved = 0;
    for piece in read_chunks(body) {
        let piece = piece.map_err(broke)?;
        take(&piece)?;
        saved += piece.len() as u64;
        progress.update(saved);
    }
    if size_bytes.is_none_or(|size_bytes| saved == size_bytes) {
        Ok(())
    } else {
        Err(broke(ErrorKind::UnexpectedEof.into()))
    }
}

/// A stream cannot carry an error, so a node that cannot save its state names the cause in its status.
fn explain_break(node: &NodeClient, source: io::Error) -> Failure {
    let url = node.url().to_owned();
    let status = node.with_time_left(STATUS_TIMEOUT).status().ok();
    let source = match status.and_then(|status| status.snapshot_failure.clone()) {
        Some(error) => io::Error::new(source.kind(), format!("{source}. The node's last snapshot has failed: {error}")),
        None => source,
    };
    Failure::BackupBroke { url, source }
}

/// Reads on a thread of its own, so that a node that falls silent is noticed.
pub(super) fn read_chunks(mut body: impl Read + Send + 'static) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    let (sender, receiver) = sync_channel(2);
    thread::spawn(move || {
        loop {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            let read = body.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece);
            let is_last = piece.is_empty() || read.is_err();
            if sender.send(read.map(|_| piece)).is_err() || is_last {
                return;
            }
        }
    });
    std::iter::from_fn(move || match receiver.recv_timeout(SILENCE_MAX) {
        Ok(Ok(piece)) if piece.is_empty() => None,
        Ok(piece) => Some(piece),
        Err(RecvTimeoutError::Disconnected) => None,
        Err(RecvTimeoutError::Timeout) => Some(Err(ErrorKind::TimedOut.into())),
    })
}
