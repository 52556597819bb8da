//! The program `raft-sqlite`.

use std::io::{Write, stderr, stdout};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raft_actor::internal::log::OneLine;

const EXAMPLES: &str = "\
Examples:
  raft-sqlite import notes.db notes.backup --cluster notes --migrations 0
  raftctl restore notes.backup --data-dir data-1 --address 127.0.0.1:7101

  raftctl --node http://127.0.0.1:8101 backup monday.backup
  raft-sqlite export monday.backup monday.db";

/// Converts between SQLite files and the backups of a cluster
#[derive(Parser)]
#[command(name = "raft-sqlite", version, after_help = EXAMPLES)]
struct Options {
    #[command(subcommand)]
    command: Command,
    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Turns a SQLite file into a backup, with which raftctl restore begins a cluster
    Import {
        /// The SQLite file. It is only read
        database: PathBuf,
        /// The backup to write
        backup: PathBuf,
        /// Name of the new cluster
        #[arg(long, value_name = "NAME")]
        cluster: String,
        /// How many of the program's migrations the file has had. The cluster runs only the later ones. It is required,
        /// unless the file is an export that lists its migrations
        #[arg(long, value_name = "COUNT")]
        migrations: Option<u32>,
    },
    /// Writes the database of a backup as a file that sqlite3 opens
    Export {
        /// The file that raftctl backup has made
        backup: PathBuf,
        /// The SQLite file to write
        database: PathBuf,
    },
}

fn main() -> ExitCode {
    let Options { command, json } = Options::parse();
    let (written, file, next) = match &command {
        Command::Import { database, backup, cluster, migrations } => (
            match migrations {
                Some(count) => raft_actor_sqlite::import_migrated(database, backup, cluster, *count),
                None => raft_actor_sqlite::import(database, backup, cluster),
            },
            backup,
            "Begin the cluster with: raftctl restore FILE --data-dir DIR --address HOST:PORT",
        ),
        Command::Export { backup, database } => {
            (raft_actor_sqlite::export(backup, database), database, "Open it with sqlite3.")
        }
    };
    // Ignore a failure to print, because the exit code says whether the file was written.
    let (_, code) = match written.and_then(|()| file.metadata()).map(|written| written.len()) {
        Ok(bytes) if json => (
            writeln!(stdout(), "{}", serde_json::json!({ "file": file.to_string_lossy(), "bytes": bytes })),
            ExitCode::SUCCESS,
        ),
        Ok(bytes) => {
            (writeln!(stdout(), "wrote {} ({bytes} bytes). {next}", OneLine(file.display())), ExitCode::SUCCESS)
        }
        Err(error) => (writeln!(stderr(), "raft-sqlite: {}", OneLine(error)), ExitCode::FAILURE),
    };
    code
}
