//! Finds the commit that is built, for `--version`.

use std::path::Path;
use std::process::Command;

/// `git archive` replaces this by the commit; see `.gitattributes`.
const ARCHIVED_COMMIT: &str = "$Format:%h$";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = if ARCHIVED_COMMIT.starts_with('$') {
        published_commit().or_else(checked_out_commit)
    } else {
        Some(ARCHIVED_COMMIT.to_owned())
    };
    let commit = commit.map(|commit| format!(" ({commit})")).unwrap_or_default();
    println!("cargo::rustc-env=VERSION_AND_COMMIT={}{commit}", env!("CARGO_PKG_VERSION"));
}

/// Returns the commit that `cargo package` has recorded.
fn published_commit() -> Option<String> {
    let recorded = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(recorded.split_once("\"sha1\": \"")?.1.get(..8)?.to_owned())
}

fn checked_out_commit() -> Option<String> {
    let git = |args: &str| {
        let output =
            Command::new("git").args(args.split(' ')).output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
    };
    // A copy of the sources may lie in the repository of another project.
    git("ls-files --error-unmatch build.rs")?;
    if let Some(moves) = git("rev-parse --git-path logs/HEAD").filter(|path| Path::new(path).exists()) {
        println!("cargo::rerun-if-changed={moves}");
    }
    git("rev-parse --short=8 HEAD")
}
