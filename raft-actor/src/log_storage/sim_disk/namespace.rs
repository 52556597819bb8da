//! Maps file names to files, as programs see them and as they are on the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Identifies a file, independently of its names.
pub(super) type FileId = u64;

/// The directories of a disk.
///
/// Changes of names reach the disk in order, as with a journalling file system. A new directory is durable at once.
#[derive(Debug, Clone, Default)]
pub(super) struct Namespace {
    directories: BTreeSet<PathBuf>,
    /// File names as programs see them.
    cached: BTreeMap<PathBuf, FileId>,
    /// File names on the disk, without the changes that are not synced yet.
    durable: BTreeMap<PathBuf, FileId>,
    /// Changes that are not on the disk yet, in order.
    changes: Vec<NamespaceChange>,
}

#[derive(Debug, Clone)]
pub(super) enum NamespaceChange {
    Create(PathBuf, FileId),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl NamespaceChange {
    /// Returns the directory that has to be synced to make this change durable.
    fn directory(&self) -> Option<&Path> {
        match self {
            Self::Create(path, _) | Self::Rename(_, path) | Self::Remove(path) => path.parent(),
        }
    }

    fn apply(&self, names: &mut BTreeMap<PathBuf, FileId>) {
        match self {
            Self::Create(path, file) => {
                names.insert(path.clone(), *file);
            }
            Self::Rename(from, to) => {
                let file = names.remove(from).expect("only what exists was renamed");
                names.insert(to.clone(), file);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
        }
    }
}

impl Namespace {
    pub(super) fn create_directory(&mut self, path: &Path) -> io::Result<()> {
        if path.ancestors().any(|path| self.cached.contains_key(path)) {
            return Err(ErrorKind::NotADirectory.into());
        }
        if !self.directories.contains(path) {
            self.directories.extend(path.ancestors().map(Path::to_owned));
        }
        Ok(())
    }

    pub(super) fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.check_directory(directory)?;
        let paths = self.cached.keys().chain(&self.directories).filter(|path| path.parent() == Some(directory));
        Ok(paths.filter_map(|path| path.file_name()?.to_str()).map(str::to_owned).collect())
    }

    pub(super) fn check_directory(&self, path: &Path) -> io::Result<()> {
        if self.directories.contains(path) { Ok(()) } else { Err(ErrorKind::NotFound.into()) }
    }

    /// Fails if `path` cannot be the name of a file.
    pub(super) fn check_creatable(&self, path: &Path) -> io::Result<()> {
        if self.directories.contains(path) {
            return Err(ErrorKind::IsADirectory.into());
        }
        self.check_directory(path.parent().unwrap_or(Path::new("")))
    }

    pub(super) fn find(&self, path: &Path) -> io::Result<FileId> {
        self.cached.get(path).copied().ok_or_else(|| ErrorKind::NotFound.into())
    }

    pub(super) fn find_durable(&self, path: &Path) -> Option<FileId> {
        self.durable.get(path).copied()
    }

    /// Returns the files with their names on the disk.
    pub(super) fn durable(&self) -> &BTreeMap<PathBuf, FileId> {
        &self.durable
    }

    /// Returns the files with the names that programs see.
    pub(super) fn visible_files(&self) -> &BTreeMap<PathBuf, FileId> {
        &self.cached
    }

    pub(super) fn apply_change(&mut self, change: NamespaceChange) {
        change.apply(&mut self.cached);
        self.changes.push(change);
    }

    /// Makes the names of a directory durable. Returns whether any had changed.
    pub(super) fn sync(&mut self, directory: &Path) -> bool {
        let before = self.changes.len();
        let durable = &mut self.durable;
        self.changes.retain(|change| {
            let is_other = change.directory() != Some(directory);
            if !is_other {
                change.apply(durable);
            }
            is_other
        });
        self.changes.len() < before
    }

    /// Returns the number of changes that a crash may lose.
    pub(super) fn unsynced_count(&self) -> usize {
        self.changes.len()
    }

    /// Crashes the machine. Of the unsynced changes, the first `kept` reach the disk.
    pub(super) fn crash(&mut self, kept: usize) {
        std::mem::take(&mut self.changes)[..kept].iter().for_each(|change| change.apply(&mut self.durable));
        self.cached.clone_from(&self.durable);
    }

    /// Returns whether a file has a name, or could get one in a crash.
    pub(super) fn may_refer_to(&self, file: FileId) -> bool {
        let is_created =
            |change: &NamespaceChange| matches!(change, NamespaceChange::Create(_, created) if *created == file);
        self.cached.values().chain(self.durable.values()).any(|named| *named == file)
            || self.changes.iter().any(is_created)
    }
}
