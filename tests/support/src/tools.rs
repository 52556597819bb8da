//! Finds the programs that some tests need, such as a browser or nginx.

use std::io::{self, Write};
use std::path::PathBuf;
use std::{env, thread};

/// If this variable is set, a missing program fails the test. `.ci/run` sets it.
const NEEDS_TOOLS: &str = "RAFT_TEST_NEEDS_TOOLS";

/// Debian installs servers here, and leaves it out of the `PATH` of ordinary users.
const SERVERS: &str = "/usr/sbin";

/// Returns the path of a program on the `PATH` or in `/usr/sbin`. If there is none, says that the current test is skipped.
///
/// # Panics
/// If the program is missing and the environment variable `RAFT_TEST_NEEDS_TOOLS` is set.
pub fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain([PathBuf::from(SERVERS)]);
    let program = directories.map(|directory| directory.join(name)).find(|file| file.is_file());
    if program.is_none() {
        assert!(
            env::var_os(NEEDS_TOOLS).is_none(),
            "there is no {name} on the PATH; install it, or unset {NEEDS_TOOLS}"
        );
        let test = thread::current();
        // Do not use `eprintln!`, because the test runner hides its output when a test passes.
        let _ = writeln!(io::stderr(), "SKIPPED {}: there is no {name} on the PATH", test.name().unwrap_or("a test"));
    }
    program
}
