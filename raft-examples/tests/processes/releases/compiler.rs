//! Compiles each release of the till to an executable of its own, against the libraries that Cargo has built for this test.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};

use raft_test_clusters::{Program, spawn};

use super::edits::Release;
use crate::rustc;

/// The crates that the till uses.
const CRATES: [&str; 6] = ["raft_actor", "raft_actor_server", "actix_web", "futures_util", "serde", "serde_json"];

/// The releases that this process has compiled. The lock also gives the compiler's cache to one test at a time.
static COMPILED: Mutex<BTreeSet<Release>> = Mutex::new(BTreeSet::new());

/// Returns the executable of a release. The first call compiles it, after the releases before it. In that order each compilation sees only
/// a small edit, and reuses most of the previous one.
pub(super) fn executable(release: Release) -> Program {
    let place = place();
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    for next in release.history() {
        if !compiled.contains(&next) {
            compile(&next.source(), &place);
            fs::rename(place.join("till"), path_of(next)).expect("the compiler has written it");
            compiled.insert(next);
        }
    }
    Program::plain(path_of(release))
}

fn place() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("releases")
}

/// Returns where the [executable] of a release is, once it has been compiled.
pub(super) fn path_of(release: Release) -> PathBuf {
    place().join(format!("{release:?}"))
}

fn compile(source: &str, place: &Path) {
    assert!(!source.to_lowercase().contains("version") && !source.contains("since"), "{source}");
    fs::create_dir_all(place).expect("the directory is ours");
    fs::write(place.join("till.rs"), source).expect("there is space");
    let mut rustc = rustc::command(&CRATES);
    rustc.current_dir(place).args(["till.rs", "-Cincremental=cache", "-Cstrip=symbols"]);
    let output = spawn(rustc.stderr(Stdio::piped())).wait_with_output().expect("a child of ours");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
