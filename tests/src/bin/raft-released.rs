//! Writes data directories with this build, for the tests of later builds; see `raft-released --help`.
#![forbid(unsafe_code)]

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use clap::Parser;
use raft_actor::envelope::Envelope;
use raft_tests::released::{
    ActorScenario, KvView, NotesService, Rollout, Scenario, frame_digits, greeting, messages, pack, write_examples,
    write_sqlite_function,
};
use serde::Serialize;

/// Writes data directories with this build (logs, snapshots, sessions, a state machine on disk, a backup, timers, an
/// outbox, a feed, idempotency keys, apply records, nested actors, migrations, entities and SQLite), and the bytes of
/// its messages.
///
/// The tests of every later build read them. So write them with the build that is released, and commit them.
#[derive(Debug, Parser)]
#[command(name = "raft-released", version, after_help = EXAMPLE)]
struct Options {
    /// The directory to create and write to; name it after the commit
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
    /// The `raft-kv` of the same commit, with `raftctl` and `examples/` beside it. They write some of the data
    #[arg(long, value_name = "FILE", default_value = "target/debug/raft-kv")]
    raft_kv: PathBuf,
}

const EXAMPLE: &str = "\
Example, within the repository:
  cargo build -p raft-examples --bins --examples
  cargo run -p raft-tests --bin raft-released -- tests/released/$(git rev-parse --short=8 HEAD)";

fn main() -> ExitCode {
    let options = Options::parse();
    match write_fixtures(&options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raft-released: cannot write to {}: {error}", options.directory.display());
            ExitCode::FAILURE
        }
    }
}

fn write_fixtures(Options { directory, raft_kv }: &Options) -> io::Result<()> {
    let system = actix::System::new();
    fs::create_dir_all(directory)?;
    let (packed, view) = KvView::write(raft_kv)?;
    save(&directory.join("kv"), &packed, &view)?;
    let notes = NotesService {
        program: raft_kv.with_file_name("examples/sqlite_service"),
        raftctl: raft_kv.with_file_name("raftctl"),
    };
    fs::write(directory.join("sqlite.pack"), notes.write()?)?;
    let stock = raft_kv.with_file_name("examples/released_stock");
    fs::write(directory.join("sqlite_function.pack"), write_sqlite_function(&stock)?)?;
    fs::write(directory.join("examples.pack"), write_examples(&raft_kv.with_file_name("examples"))?)?;
    for scenario in Scenario::ALL {
        let (disks, expected) = system.block_on(scenario.write());
        save(&directory.join(scenario.name()), &pack(&disks), &expected)?;
    }
    for scenario in ActorScenario::ALL {
        let (disks, view) = system.block_on(scenario.write());
        save(&directory.join(scenario.name()), &pack(&disks), &view)?;
    }
    fs::write(directory.join("greeting.bin"), system.block_on(greeting()))?;
    let rollout = system.block_on(Rollout::start_held());
    save_frames(&directory.join("rollout_frames.txt"), system.block_on(rollout.messages()))?;
    system.block_on(rollout.stop());
    save_frames(&directory.join("frames.txt"), messages())
}

fn save_frames(path: &Path, messages: impl IntoIterator<Item = (impl Display, Envelope)>) -> io::Result<()> {
    let lines = messages.into_iter().map(|(name, message)| format!("{name} {}\n", frame_digits(&message)));
    fs::write(path, lines.collect::<String>())
}

fn save(path: &Path, packed: &[u8], expected: &impl Serialize) -> io::Result<()> {
    println!("{}: {} bytes", path.display(), packed.len());
    fs::write(path.with_extension("pack"), packed)?;
    fs::write(path.with_extension("json"), serde_json::to_string(expected).map_err(io::Error::other)? + "\n")
}
