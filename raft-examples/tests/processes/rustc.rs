//! Compiles programs against the libraries that Cargo has built for this test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Returns a call of the compiler for a program that uses these crates. The caller adds the source file.
///
/// Cargo keeps a library for each set of features. This takes the newest library of the server, and the libraries against which that one
/// was built. A library names its dependencies by the hashes in their file names.
pub(crate) fn command(crates: &[&str]) -> Command {
    let directory = env::current_exe().expect("a test is a file").with_file_name("");
    let server = newest_library(&directory, "raft_actor_server");
    let metadata = fs::read(server.with_extension("rmeta")).expect("Cargo keeps it beside the library");
    let metadata = String::from_utf8_lossy(&metadata);
    let mut rustc = Command::new(Path::new(env!("CARGO")).with_file_name("rustc"));
    rustc.arg("--edition=2024").arg(format!("-Ldependency={}", directory.display()));
    for &name in crates {
        let library = match name {
            "raft_actor_server" => server.clone(),
            // The allocator shares no type with the server, so any build of it fits.
            "mimalloc" => newest_library(&directory, name),
            _ => {
                let found = libraries_named(&directory, name).find(|(hash, _)| metadata.contains(hash));
                found.unwrap_or_else(|| panic!("the server does not use {name}")).1
            }
        };
        rustc.arg(format!("--extern={name}={}", library.display()));
    }
    rustc
}

fn newest_library(directory: &Path, name: &str) -> PathBuf {
    let modified = |file: &PathBuf| file.metadata().and_then(|metadata| metadata.modified()).ok();
    let files = libraries_named(directory, name).map(|(_, file)| file);
    files.max_by_key(modified).unwrap_or_else(|| panic!("this test does not depend on {name}"))
}

/// Returns the hash and the path of each library of a crate.
fn libraries_named(directory: &Path, name: &str) -> impl Iterator<Item = (String, PathBuf)> {
    let prefix = format!("lib{name}-");
    fs::read_dir(directory).expect("this test is in it").flatten().filter_map(move |file| {
        let hash = file.file_name().to_str()?.strip_prefix(&prefix)?.strip_suffix(".rlib")?.to_owned();
        Some((hash, file.path()))
    })
}
