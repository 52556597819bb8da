//! Opens and checks a backup, which may also come from a pipe or from a node.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use raft_actor::backup::BackupFile;

use super::backup::download_backup;
use super::entity_backup::{EntityBackup, for_each_piece};
use super::errors::{Failure, file_error};
use super::node_client::{BackupKind, NodeClient};
use super::printer::{Printer, is_stdio_name};
use super::progress::ProgressLine;

/// A backup that was checked.
pub(super) enum CheckedBackup {
    Group(Box<BackupFile>),
    Entities(EntityBackup),
}

/// Opens a backup, and checks all of it. A pipe can be read only once, so its content is first copied to the directory
/// `scratch`, by default to `$TMPDIR`. The copy has no name, so it is gone when the process ends, even after a kill.
pub(super) fn open(path: &Path, scratch: Option<&Path>, out: Printer) -> Result<CheckedBackup, Failure> {
    let open_path = || File::open(path).map_err(file_error("open", path));
    let (mut pipe, name): (Box<dyn Read>, _) = if is_stdio_name(path) {
        (Box::new(io::stdin()), Path::new("standard input"))
    } else if path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        (Box::new(open_path()?), path)
    } else {
        return check(open_path()?, path, out);
    };
    let Some(scratch) = scratch else {
        let mut copy = tempfile::tempfile().map_err(temporary_copy_error)?;
        for_each_piece(pipe, name, |piece| copy.write_all(piece).map_err(temporary_copy_error))?;
        return check(copy, name, out);
    };
    raft_actor_server::internal::create_directory(scratch).map_err(file_error("create the directory", scratch))?;
    let mut copy = tempfile::tempfile_in(scratch).map_err(file_error("create a file in", scratch))?;
    io::copy(&mut pipe, &mut copy).map_err(file_error("copy the backup to", scratch))?;
    check(copy, name, out)
}

/// Asks a node for a backup, and checks all of it. It goes to a temporary file without a name.
pub(super) fn download(node: &NodeClient, kind: BackupKind, out: Printer) -> Result<CheckedBackup, Failure> {
    let mut copy = tempfile::tempfile().map_err(temporary_copy_error)?;
    download_backup(node, !out.json, kind, |piece| copy.write_all(piece).map_err(temporary_copy_error))?;
    check(copy, Path::new(node.url()), out)
}

fn temporary_copy_error(source: io::Error) -> Failure {
    Failure::TemporaryCopy { path: std::env::temp_dir(), source }
}

/// Checks all of a backup. Errors call it `name`.
fn check(file: File, name: &Path, out: Printer) -> Result<CheckedBackup, Failure> {
    let found = file.metadata().map_err(file_error("read", name))?;
    if found.is_file() && found.len() == 0 {
        return Err(Failure::EmptyBackup { path: name.to_owned() });
    }
    let progress = ProgressLine::new("read", found.len(), !out.json);
    if EntityBackup::is_in(&file) {
        return EntityBackup::check(file, name, &progress).map(CheckedBackup::Entities);
    }
    let backup = BackupFile::from_file(file, name, move |position| progress.update(position))?;
    Ok(CheckedBackup::Group(Box::new(backup)))
}
