//! A copy of the workspace in which code is changed and built.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use tempfile::TempDir;

/// Maximum number of lines to keep of the compiler's output.
const ERROR_LINES_MAX: usize = 30;

/// A copy of the workspace with its own target directory. From one mutation to the next, only the changed files are
/// compiled again.
#[derive(Debug)]
pub struct WorkspaceCopy {
    source: PathBuf,
    target: PathBuf,
    /// The original texts of the files that are changed at the moment.
    originals: BTreeMap<String, String>,
    /// Deletes the directory at the end, unless it is to be kept.
    _temporary: Option<TempDir>,
}

/// Why a copy of the workspace cannot be created or built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WorkspaceCopyError {
    /// A file cannot be copied or written.
    #[error("cannot {action} {path}: {source}")]
    File {
        /// The operation that failed.
        action: &'static str,
        /// Path on which the file operation failed.
        path: PathBuf,
        /// The error that the operating system reported.
        source: io::Error,
    },
    /// Git cannot list the files of the workspace.
    #[error("cannot list the files of {workspace} with `git ls-files`: {reason}")]
    Git {
        /// The directory of the workspace in which Git ran.
        workspace: PathBuf,
        /// Why `git ls-files` failed.
        reason: String,
    },
    /// Cargo cannot be run.
    #[error("cannot run cargo: {0}")]
    Cargo(io::Error),
    /// The changed code does not compile.
    #[error("it does not compile:\n{0}")]
    DoesNotCompile(String),
}

fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WorkspaceCopyError {
    let path = path.to_owned();
    move |source| WorkspaceCopyError::File { action, path, source }
}

impl WorkspaceCopy {
    /// Copies the tracked files of `workspace` to `place`, or to a temporary directory if there is no `place`.
    ///
    /// # Errors
    /// If Git cannot list the files, or one cannot be copied.
    pub fn open(workspace: &Path, place: Option<PathBuf>) -> Result<Self, WorkspaceCopyError> {
        let (place, temporary) = match place {
            Some(place) => (place, None),
            None => {
                let temporary = tempfile::Builder::new().prefix("raft-mutants-").tempdir();
                let temporary = temporary.map_err(file_error("create a directory in", &std::env::temp_dir()))?;
                (temporary.path().to_owned(), Some(temporary))
            }
        };
        fs::create_dir_all(&place).map_err(file_error("create", &place))?;
        // Cargo runs in another directory, in which a relative path would be wrong.
        let place = place.canonicalize().map_err(file_error("find", &place))?;
        let source = place.join("source");
        let target = place.join("target");
        let tracked = tracked_files(workspace)?;
        for name in &tracked {
            let from = workspace.join(name);
            let to = source.join(name);
            let content = fs::read(&from).map_err(file_error("read", &from))?;
            write_if_changed(&to, &content)?;
        }
        remove_stale_files(&source, &source, &tracked)?;
        Ok(Self { source, target, originals: BTreeMap::new(), _temporary: temporary })
    }

    /// Returns the original text of a file, without any changes since the copy.
    ///
    /// # Errors
    /// If the file does not exist.
    pub fn original(&self, name: &str) -> io::Result<String> {
        self.originals.get(name).map_or_else(|| fs::read_to_string(self.source.join(name)), |text| Ok(text.clone()))
    }

    /// Changes these files to these texts, and restores all others.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn change(&mut self, texts: &BTreeMap<String, String>) -> Result<(), WorkspaceCopyError> {
        let mut originals = BTreeMap::new();
        for name in texts.keys() {
            let original = self.original(name).map_err(file_error("read", &self.source.join(name)))?;
            originals.insert(name.clone(), original);
        }
        for (name, original) in std::mem::replace(&mut self.originals, originals) {
            if !texts.contains_key(&name) {
                write_if_changed(&self.source.join(&name), original.as_bytes())?;
            }
        }
        for (name, text) in texts {
            write_if_changed(&self.source.join(name), text.as_bytes())?;
        }
        Ok(())
    }

    /// Builds `raft-sim` in the current state. Returns its path.
    ///
    /// # Errors
    /// If the copy of the workspace does not compile.
    pub fn build(&self) -> Result<PathBuf, WorkspaceCopyError> {
        self.build_program("raft-sim")
    }

    /// Builds a program of this package in the current state. Returns its path.
    pub(super) fn build_program(&self, name: &str) -> Result<PathBuf, WorkspaceCopyError> {
        self.run_cargo(&["build", "--release", "-p", "raft-tests", "--bin", name])?;
        Ok(self.target.join("release").join(format!("{name}{}", std::env::consts::EXE_SUFFIX)))
    }

    /// Checks that the libraries compile in the current state.
    ///
    /// # Errors
    /// If they do not.
    pub fn check(&self) -> Result<(), WorkspaceCopyError> {
        self.run_cargo(&["check", "-p", "raft-actor", "-p", "raft-actor-entities"])
    }

    fn run_cargo(&self, arguments: &[&str]) -> Result<(), WorkspaceCopyError> {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let output = Command::new(cargo)
            .args(arguments)
            .args(["--locked", "--quiet"])
            .current_dir(&self.source)
            .env("CARGO_TARGET_DIR", &self.target)
            // Prefer a fast build to a fast program, because the program is built often and runs only briefly.
            .env("CARGO_PROFILE_RELEASE_LTO", "off")
            .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "s")
            .env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256")
            // The workspace's setting for this package would take precedence over that variable.
            .args(["--config", "profile.release.package.raft-tests.codegen-units=256"])
            .env("CARGO_INCREMENTAL", "1")
            .output()
            .map_err(WorkspaceCopyError::Cargo)?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let errors = said.lines().skip_while(|line| !line.starts_with("error")).take(ERROR_LINES_MAX);
        Err(WorkspaceCopyError::DoesNotCompile(errors.collect::<Vec<_>>().join("\n")))
    }
}

/// Returns the files that Git tracks and that exist.
fn tracked_files(workspace: &Path) -> Result<BTreeSet<String>, WorkspaceCopyError> {
    let git = |reason: String| WorkspaceCopyError::Git { workspace: workspace.to_owned(), reason };
    let output = Command::new("git").args(["ls-files", "-z"]).current_dir(workspace).output();
    let output = output.map_err(|error| git(error.to_string()))?;
    if !output.status.success() {
        return Err(git(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    let names = String::from_utf8_lossy(&output.stdout).into_owned();
    let names = names.split('\0').filter(|name| !name.is_empty() && workspace.join(name).is_file());
    Ok(names.map(str::to_owned).collect())
}

/// Writes a file only if its content differs. Unchanged files keep their modification time, so they are not compiled
/// again.
fn write_if_changed(path: &Path, content: &[u8]) -> Result<(), WorkspaceCopyError> {
    if fs::read(path).is_ok_and(|there| there == content) {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(file_error("create", parent))?;
    }
    fs::write(path, content).map_err(file_error("write", path))
}

/// Deletes the files that belong to an earlier copy and not to this one.
fn remove_stale_files(source: &Path, directory: &Path, tracked: &BTreeSet<String>) -> Result<(), WorkspaceCopyError> {
    for entry in fs::read_dir(directory).map_err(file_error("list", directory))? {
        let path = entry.map_err(file_error("list", directory))?.path();
        let name = path.strip_prefix(source).expect("it was found in there").to_string_lossy().replace('\\', "/");
        if path.is_dir() {
            remove_stale_files(source, &path, tracked)?;
        } else if !tracked.contains(&name) {
            fs::remove_file(&path).map_err(file_error("remove", &path))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_mutation_reverts_the_previous_one() {
        let place = tempfile::tempdir().expect("a directory");
        let workspace = super::super::workspace();
        let mut workshop = WorkspaceCopy::open(&workspace, Some(place.path().to_owned())).expect("a copy");
        let text = |name: &str| fs::read_to_string(place.path().join("source").join(name)).expect("it was copied");
        let change = |name: &str| BTreeMap::from([(name.to_owned(), "changed".to_owned())]);
        workshop.change(&change("Cargo.toml")).expect("written");
        assert_eq!(text("Cargo.toml"), "changed");
        assert_ne!(workshop.original("Cargo.toml").expect("it was kept"), "changed");
        workshop.change(&change("README.md")).expect("written");
        assert_eq!(text("Cargo.toml"), fs::read_to_string(workspace.join("Cargo.toml")).expect("it is there"));
        assert_eq!(text("README.md"), "changed");
        // Create the copy again in the same directory, which now contains a file that does not belong to the workspace.
        fs::write(place.path().join("source/left.rs"), "").expect("written");
        WorkspaceCopy::open(&workspace, Some(place.path().to_owned())).expect("a copy");
        assert_ne!(text("README.md"), "changed");
        assert!(!place.path().join("source/left.rs").exists());
    }
}
