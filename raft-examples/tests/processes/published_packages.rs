//! Builds programs from the packages in the form in which they would be published, without using this repository.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use raft_test_clusters::spawn;
use raft_tests::length::is_short_run;
use tempfile::TempDir;

use crate::examples::seats_are_reserved_once;

const PACKAGES: [&str; 9] = [
    "raft-actor-core",
    "raft-actor-macros",
    "raft-actor-spec",
    "raft-actor",
    "raft-simulator",
    "raft-transport",
    "raft-actor-entities",
    "raft-actor-server",
    "raft-kv",
];

/// Maximum number of LLVM instructions that a program generates in its own crate, which a user compiles at every edit. Each limit is at
/// most a fifth above the count when it was set. docs/internals/ARCHITECTURE.md says where generic code ends.
const INSTRUCTIONS_MAX: [(&str, usize); 2] = [("bank", 530_000), ("counter", 180_000)];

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
        // The files of a package have a fixed date. Without `-m`, Cargo would keep the libraries of an earlier run.
        run_checked(Command::new("tar").arg("-xmzf").arg(packed).arg("-C").arg(place));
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

/// Writes a package with three programs into `place`: two examples, and the smallest service.
fn write_application(workspace: &Path, place: &Path) {
    let manifest = format!(
        r#"
[package]
name = "application"
edition = "2024"

[dependencies]
actix = {{ version = "0.13", default-features = false, features = ["macros"] }}
actix-web = {{ version = "4", default-features = false, features = ["macros"] }}
clap = {{ version = "4", features = ["derive"] }}
mimalloc = {{ version = "0.1", default-features = false }}
raft-actor = {{ version = "{version}", features = ["actix-web"] }}
raft-actor-entities = "{version}"
raft-actor-server = {{ version = "{version}", default-features = false, features = ["entities"] }}
# No program uses this. No other test builds it without TLS.
raft-kv = {{ version = "{version}", default-features = false }}
raft-transport = "{version}"
serde = {{ version = "1", features = ["derive"] }}
serde_json = "1"
tokio = {{ version = "1", features = ["macros"] }}

{patches}"#,
        version = env!("CARGO_PKG_VERSION"),
        patches = pack_and_unpack_libraries(workspace, place),
    );
    let write = |name: &str, content: &str| fs::write(place.join(name), content).expect("it is ours");
    let read = |name: &str| fs::read_to_string(workspace.join(name)).expect("a file of the workspace");
    fs::create_dir_all(place.join("src/bin")).expect("it is ours");
    write("Cargo.toml", &manifest);
    write("Cargo.lock", &read("Cargo.lock"));
    write("src/bin/seats.rs", &read("raft-examples/examples/web_service.rs"));
    write("src/bin/bank.rs", &read("raft-examples/examples/bank.rs"));
    write("src/bin/counter.rs", include_str!("published_packages_counter.rs"));
}

/// Builds a program of the application with these options for the compiler. The libraries need no optimisation.
fn build(place: &Path, target: &Path, program: &str, options: &[&str]) {
    let mut cargo = cargo_offline(place, &["rustc", "--quiet", "--bin", program]);
    cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
    run_checked(cargo.env_remove("RUSTC_WRAPPER").arg("--target-dir").arg(target).arg("--").args(options));
}

fn count_instructions(place: &Path, target: &Path, program: &str) -> usize {
    // At this level, the program shares no generic code with the libraries, as in a release build.
    let emit = format!("--emit=llvm-ir={program}.ll");
    build(place, target, program, &[&emit, "-Copt-level=2", "-Cno-prepopulate-passes", "-Ccodegen-units=1"]);
    let code = fs::read_to_string(place.join(format!("{program}.ll"))).expect("the compiler has written it");
    code.lines().filter(|line| line.starts_with("  ") && !line.starts_with("   ")).count()
}

/// One test checks both, because the build of the libraries takes minutes.
#[test]
fn programs_built_from_packages_work_and_generate_little_code() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is a folder of the workspace");
    let place = TempDir::new().expect("a temporary directory");
    write_application(workspace, place.path());
    if is_short_run() {
        // A short run only packs, because the application builds all its dependencies again.
        return;
    }
    // Keep this directory, so that only the first run has to build the dependencies.
    let target = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("packages");
    build(place.path(), &target, "seats", &[]);
    seats_are_reserved_once(&target.join("debug/seats"));
    for (program, limit) in INSTRUCTIONS_MAX {
        let count = count_instructions(place.path(), &target, program);
        assert!(count <= limit, "{program} generates {count} instructions, and the limit is {limit}");
        assert!(
            count >= limit / 4,
            "{program} generates only {count} instructions; lower its limit, or mend the count"
        );
    }
}
