//! Builds an application from the packages in the form in which they would be published, without using this repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use raft_test_clusters::spawn;
use raft_tests::length::is_short_run;
use tempfile::TempDir;

use crate::examples::seats_are_reserved_once;

const PACKAGES: [&str; 6] =
    ["raft-actor-core", "raft-actor-macros", "raft-actor-spec", "raft-actor", "raft-simulator", "raft-transport"];

/// Runs `command`, and checks that it succeeds.
fn run_checked(command: &mut Command) {
    let status = spawn(command).wait().expect("a child of ours");
    assert!(status.success(), "{command:?}: {status}");
}

/// Packs the libraries and unpacks them below `place`. Returns the part of a manifest that contains their paths.
fn pack_and_unpack_libraries(workspace: &Path, place: &Path) -> String {
    let mut pack = cargo_offline(workspace, &["package", "--no-verify", "--allow-dirty", "--quiet"]);
    run_checked(pack.args(PACKAGES.iter().flat_map(|name| ["-p", name])).arg("--target-dir").arg(place.join("packed")));
    let version = env!("CARGO_PKG_VERSION");
    let mut patches = "[patch.crates-io]\n".to_owned();
    for name in PACKAGES {
        let packed = place.join(format!("packed/package/{name}-{version}.crate"));
        run_checked(Command::new("tar").arg("-xzf").arg(packed).arg("-C").arg(place));
        patches.push_str(&format!("{name} = {{ path = \"{name}-{version}\" }}\n"));
    }
    patches
}

/// Runs cargo offline. Everything that it needs was downloaded to build this test.
fn cargo_offline(directory: &Path, args: &[&str]) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(directory).args(args).arg("--offline");
    cargo
}

#[test]
fn application_built_from_packages_works() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is a folder of the workspace");
    let place = TempDir::new().expect("a temporary directory");
    let manifest = format!(
        r#"
[package]
name = "seats"
edition = "2024"

[dependencies]
actix-web = {{ version = "4", default-features = false, features = ["macros"] }}
raft-actor = {{ version = "{version}", features = ["actix-web"] }}
raft-transport = "{version}"
serde = {{ version = "1", features = ["derive"] }}
tokio = {{ version = "1", features = ["macros"] }}

{patches}"#,
        version = env!("CARGO_PKG_VERSION"),
        patches = pack_and_unpack_libraries(workspace, place.path()),
    );
    let write = |name: &str, content: &[u8]| std::fs::write(place.path().join(name), content).expect("it is ours");
    let read = |name: &str| std::fs::read(workspace.join(name)).expect("a file of the workspace");
    std::fs::create_dir(place.path().join("src")).expect("it is ours");
    write("Cargo.toml", manifest.as_bytes());
    write("Cargo.lock", &read("Cargo.lock"));
    write("src/main.rs", &read("raft-examples/examples/web_service.rs"));
    if is_short_run() {
        // A short run only packs, because the application builds all its dependencies again.
        return;
    }
    // Keep this directory, so that only the first run has to build the dependencies.
    let target = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("packages");
    run_checked(
        cargo_offline(place.path(), &["build", "--quiet"])
            .env("CARGO_PROFILE_DEV_DEBUG", "false")
            .env_remove("CARGO_PROFILE_DEV_OPT_LEVEL")
            .arg("--target-dir")
            .arg(&target),
    );
    seats_are_reserved_once(&target.join("debug/seats"));
}
