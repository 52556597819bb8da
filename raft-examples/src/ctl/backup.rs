//! `raftctl backup`: saves the state of a cluster to a file.

use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

use clap::Args;
use raft_actor::backup::BackupWriter;
use serde_json::json;

use super::backup_file::{file_error, is_stdio_name};
use super::node_client::NodeClient;
use super::progress::{ProgressLine, format_size};
use super::unfinished_file::UnfinishedFile;
use super::{Failure, Printer};

const EXAMPLE: &str = "\
Example, from a follower, so that the leader has no work with it:
  raftctl --node http://127.0.0.1:8102 backup shop-monday.backup
  raftctl --node http://127.0.0.1:8102 backup - | gzip > shop-monday.backup.gz
The cluster serves meanwhile. raftctl restore begins a new cluster with the file. --timeout says how long the node may take
to save its state before the first byte arrives.";

/// Options of `raftctl backup`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct BackupOptions {
    /// The new file. It gets this name when it is complete and checked. With -, the backup goes to standard output
    pub file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    pub force: bool,
}

/// Number of bytes that are written at once.
const PIECE_BYTES: usize = 256 << 10;
/// How long to wait for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub(super) fn backup(node: &NodeClient, out: Printer, options: &BackupOptions) -> Result<(), Failure> {
    if is_stdio_name(&options.file) {
        return stream_to_stdout(node);
    }
    let mut partial = options.file.clone().into_os_string();
    partial.push(".partial");
    // Create the file first, so that a wrong name is noticed before the node saves its state.
    let (mut writer, _unfinished) = UnfinishedFile::create(partial.into(), || {
        if options.force { BackupWriter::replace(&options.file) } else { BackupWriter::create(&options.file) }
    })?;
    download_backup(node, !out.json, |piece| Ok(writer.append(piece)?))?;
    let info = writer.finish()?;
    let (file, cluster, index) = (options.file.display(), &info.cluster, info.position.index.get());
    let sentence = || {
        let size = format_size(info.size_bytes);
        format!("{file} has the state of cluster {cluster:?} after entry {index} ({size}, checked)")
    };
    let object = json!({ "file": options.file, "cluster": cluster, "index": index,
        "term": info.position.term.get(), "bytes": info.size_bytes });
    out.print(sentence, [object])
}

/// Writes the backup to a pipe as it arrives, and nothing else. The node has checked it, and its length is checked here.
fn stream_to_stdout(node: &NodeClient) -> Result<(), Failure> {
    // This is not `Failure::Output`, because a reader that has exited early is a failure here.
    let failed = || file_error("write the backup to", Path::new("standard output"));
    let mut stdout = io::stdout().lock();
    if stdout.is_terminal() {
        return Err(failed()(io::Error::other("it is a terminal; name a file, or add a pipe")));
    }
    download_backup(node, true, |piece| stdout.write_all(piece).map_err(failed()))?;
    stdout.flush().map_err(failed())
}

/// Asks a node for a backup, and passes each piece of it to `take`.
fn download_backup(
    node: &NodeClient,
    shows_progress: bool,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let broke = |source| Failure::BackupBroke { url: node.url().to_owned(), source };
    let (size_bytes, body) = node.backup()?;
    let progress = ProgressLine::new("saved", size_bytes, shows_progress);
    let mut saved = 0;
    for piece in read_chunks(body) {
        let piece = piece.map_err(broke)?;
        take(&piece)?;
        saved += piece.len() as u64;
        progress.update(saved);
    }
    if saved == size_bytes { Ok(()) } else { Err(broke(ErrorKind::UnexpectedEof.into())) }
}

/// Reads on a thread of its own, so that a node that falls silent is noticed.
fn read_chunks(mut body: impl Read + Send + 'static) -> impl Iterator<Item = io::Result<Vec<u8>>> {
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
