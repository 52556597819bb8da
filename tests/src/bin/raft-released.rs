//! Writes data directories with this build, for the tests of later builds; see `raft-released --help`.
#![forbid(unsafe_code)]

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use clap::Parser;
use raft_tests::released::{Scenario, frame_digits, greeting, messages, pack};

/// Writes data directories with this build (logs, snapshots, sessions, a state machine on disk, a backup), and the
/// bytes of its messages.
///
/// The tests of every later build read them. So write them with the build that is released, and commit them.
#[derive(Debug, Parser)]
#[command(name = "raft-released", version, after_help = EXAMPLE)]
struct Options {
    /// The directory to create and write to; name it after the commit
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
}

const EXAMPLE: &str = "\
Example, within the repository:
  cargo run -p raft-tests --bin raft-released -- tests/released/$(git rev-parse --short=7 HEAD)";

fn main() -> ExitCode {
    let directory = Options::parse().directory;
    match write_fixtures(&directory) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raft-released: cannot write to {}: {error}", directory.display());
            ExitCode::FAILURE
        }
    }
}

fn write_fixtures(directory: &Path) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    fs::create_dir_all(directory)?;
    for scenario in Scenario::ALL {
        let (disks, expected) = runtime.block_on(scenario.write());
        let packed = pack(&disks);
        println!("{}: {} bytes", scenario.name(), packed.len());
        fs::write(directory.join(scenario.name()).with_extension("pack"), packed)?;
        let expected = serde_json::to_string(&expected).map_err(io::Error::other)?;
        fs::write(directory.join(scenario.name()).with_extension("json"), expected + "\n")?;
    }
    fs::write(directory.join("greeting.bin"), runtime.block_on(greeting()))?;
    let frames =
        messages().iter().map(|(name, message)| format!("{name} {}\n", frame_digits(message))).collect::<String>();
    fs::write(directory.join("frames.txt"), frames)
}
