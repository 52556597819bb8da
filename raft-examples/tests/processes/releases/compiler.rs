//! Compiles each release of the till to an executable of its own, against the libraries that Cargo has built for this test.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::{env, fs};

use raft_test_clusters::{Program, spawn};

use super::edits::Release;

/// The crates that the till uses besides the server.
const CRATES: [&str; 5] = ["raft_actor", "actix_web", "futures_util", "serde", "serde_json"];

/// The releases that this process has compiled. The lock also gives the compiler's cache to one test at a time.
static COMPILED: Mutex<BTreeSet<Release>> = Mutex::new(BTreeSet::new());

/// Returns the executable of a release. The first call compiles it, after the releases before it. In that order each compilation sees only
/// a small edit, and reuses most of the previous one.
pub(super) fn executable(release: Release) -> Program {
    let place = Path::new(env!("CARGO_TARGET_TMPDIR")).join("releases");
    let path = |release: Release| place.join(format!("{release:?}"));
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    for next in Release::ALL.into_iter().filter(|next| *next <= release) {
        if !compiled.contains(&next) {
            compile(&next.source(), &place);
            fs::rename(place.join("till"), path(next)).expect("the compiler has written it");
            compiled.insert(next);
        }
    }
    Program::plain(path(release))
}

fn compile(source: &str, place: &Path) {
    assert!(!source.to_lowercase().contains("version") && !source.contains("since"), "{source}");
    fs::create_dir_all(place).expect("the directory is ours");
    fs::write(place.join("till.rs"), source).expect("there is space");
    let directory = env::current_exe().expect("a test is a file").with_file_name("");
    let mut rustc = Command::new(Path::new(env!("CARGO")).with_file_name("rustc"));
    rustc.current_dir(place).args(["till.rs", "--edition=2024", "-Cincremental=cache", "-Cstrip=symbols"]);
    rustc.arg(format!("-Ldependency={}", directory.display()));
    rustc.args(libraries(&directory).iter().map(|(name, file)| format!("--extern={name}={}", file.display())));
    let output = spawn(rustc.stderr(Stdio::piped())).wait_with_output().expect("a child of ours");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the newest library of the server, and the libraries against which that one was built. Cargo keeps a library for each set of
/// features, and a library names its dependencies by the hashes in their file names.
fn libraries(directory: &Path) -> Vec<(&'static str, PathBuf)> {
    let modified = |file: &PathBuf| file.metadata().and_then(|metadata| metadata.modified()).ok();
    let servers = libraries_named(directory, "raft_actor_server").map(|(_, file)| file);
    let server = servers.max_by_key(modified).expect("this test depends on the server");
    let metadata = fs::read(server.with_extension("rmeta")).expect("Cargo keeps it beside the library");
    let metadata = String::from_utf8_lossy(&metadata);
    let used_by_server = |name| {
        let found = libraries_named(directory, name).find(|(hash, _)| metadata.contains(hash));
        (name, found.unwrap_or_else(|| panic!("the server does not use {name}")).1)
    };
    CRATES.into_iter().map(used_by_server).chain([("raft_actor_server", server)]).collect()
}

/// Returns the hash and the path of each library of a crate.
fn libraries_named(directory: &Path, name: &str) -> impl Iterator<Item = (String, PathBuf)> {
    let prefix = format!("lib{name}-");
    fs::read_dir(directory).expect("this test is in it").flatten().filter_map(move |file| {
        let hash = file.file_name().to_str()?.strip_prefix(&prefix)?.strip_suffix(".rlib")?.to_owned();
        Some((hash, file.path()))
    })
}
