//! Opens and checks a backup, which may also come from a pipe.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use raft_actor::backup::{BackupError, BackupFile};

use super::entity_backup::EntityBackup;
use super::errors::{Failure, file_error};
use super::printer::{Printer, is_stdio_name};
use super::progress::ProgressLine;
use super::unfinished_file::UnfinishedFile;

/// A backup that was checked.
pub(super) enum CheckedBackup {
    Group(Box<BackupFile>),
    Entities(EntityBackup),
}

/// Opens a backup, and checks all of it. A pipe can be read only once, so its content is first copied to the directory
/// `scratch`. The copy has no name any more when this returns.
pub(super) fn open(path: &Path, scratch: &Path, out: Printer) -> Result<CheckedBackup, Failure> {
    let mut pipe: Box<dyn Read> = if is_stdio_name(path) {
        Box::new(io::stdin())
    } else if path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        Box::new(File::open(path).map_err(file_error("open", path))?)
    } else {
        return open_file(path, out);
    };
    raft_actor_server::data_dir::create_directory(scratch).map_err(file_error("create the directory", scratch))?;
    let copy = scratch.join(format!("backup-from-pipe-{}", std::process::id()));
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let create = || options.write(true).create_new(true).open(&copy).map_err(file_error("create", &copy));
    let (mut file, _unfinished) = UnfinishedFile::create(copy.clone(), create)?;
    let copied = io::copy(&mut pipe, &mut file).map_err(file_error("copy the backup to", &copy));
    let opened = copied.and_then(|_| open_file(&copy, out));
    fs::remove_file(&copy).map_err(file_error("remove", &copy))?;
    let name = if is_stdio_name(path) { Path::new("standard input") } else { path };
    opened.map_err(|failure| name_source(failure, name))
}

/// Lets an error about the content of a copy name the pipe that it came from. People have never seen the copy.
fn name_source(mut failure: Failure, source: &Path) -> Failure {
    if let Failure::EmptyBackup { path }
    | Failure::Backup(
        BackupError::NoBackup { path } | BackupError::Damaged { path, .. } | BackupError::Version { path, .. },
    ) = &mut failure
    {
        source.clone_into(path);
    }
    failure
}

fn open_file(path: &Path, out: Printer) -> Result<CheckedBackup, Failure> {
    if path.metadata().is_ok_and(|found| found.is_file() && found.len() == 0) {
        return Err(Failure::EmptyBackup { path: path.to_owned() });
    }
    let progress = ProgressLine::new("read", path.metadata().map_or(0, |found| found.len()), !out.json);
    if let Some(backup) = EntityBackup::open(path, &progress)? {
        return Ok(CheckedBackup::Entities(backup));
    }
    Ok(CheckedBackup::Group(Box::new(BackupFile::open_with(path, move |position| progress.update(position))?)))
}
