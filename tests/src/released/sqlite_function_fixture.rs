//! Two clusters of SQLite with a Rust function, of which one was killed with SIGKILL and one was stopped cleanly.
//!
//! The program `raft-examples/tests/programs/stock.rs` runs them, so that this library does not have to compile SQLite.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use raft_test_clusters::spawn;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::disk_archive::{pack_directory, unpack_directory};
use super::three_hosts::Ending;

/// The steps of the program. Released builds have written data with them, so they must never change. The function refuses
/// the order of 90 items.
const STEPS: [&str; 5] = ["1", "2", "snapshot", "90", "3"];
const ANSWERS_FILE: &str = "answers.json";

/// What the program prints.
#[derive(Debug, PartialEq, Deserialize)]
struct Answers {
    /// The response to each order.
    responses: Vec<Json>,
    /// The orders in the database of each node.
    rows: Vec<Vec<Json>>,
}

/// Runs the steps, and ends the program. Returns the line that it has printed.
fn run(program: &Path, directory: &Path, steps: &[&str], ending: Ending) -> io::Result<String> {
    let mut child =
        spawn(Command::new(program).arg(directory).args(steps).stdin(Stdio::piped()).stdout(Stdio::piped()));
    let mut line = String::new();
    let read = BufReader::new(child.stdout.take().expect("it is a pipe")).read_line(&mut line);
    let killed = if ending == Ending::Killed { child.kill() } else { Ok(()) };
    // This closes the program's input, which stops its nodes.
    let status = child.wait()?;
    read.and(killed)?;
    assert!(!line.is_empty() && status.success() == (ending == Ending::Stopped), "{}: {status}", program.display());
    Ok(line)
}

/// Writes new data with this program, and returns it packed.
///
/// # Errors
/// If a file cannot be used.
///
/// # Panics
/// If the program fails.
pub fn write_sqlite_function(program: &Path) -> io::Result<Vec<u8>> {
    let place = tempfile::tempdir()?;
    for ending in Ending::BOTH {
        let directory = place.path().join(format!("{ending:?}"));
        let answers = run(program, &directory, &STEPS, ending)?;
        fs::write(directory.join(ANSWERS_FILE), answers)?;
    }
    pack_directory(place.path())
}

/// Checks that this program finds the packed rows, repeats the responses, and takes another order.
///
/// # Errors
/// If a file cannot be used.
///
/// # Panics
/// If a row or a response has changed, or the program fails.
pub fn continue_sqlite_function(program: &Path, packed: &[u8]) -> io::Result<()> {
    let place = tempfile::tempdir()?;
    unpack_directory(packed, place.path())?;
    for ending in Ending::BOTH {
        let directory = place.path().join(format!("{ending:?}"));
        let answers_to = |steps: &[&str]| -> io::Result<Answers> {
            Ok(serde_json::from_str(&run(program, &directory, steps, Ending::Stopped)?)?)
        };
        let recorded: Answers = serde_json::from_slice(&fs::read(directory.join(ANSWERS_FILE))?)?;
        assert_eq!(answers_to(&[])?.rows, recorded.rows, "{ending:?}");

        let later = answers_to(&Vec::from_iter(STEPS.into_iter().chain(["4"])))?;
        let responses = recorded.responses.into_iter().chain([json!({ "Ok": 90 })]);
        assert_eq!(later.responses, Vec::from_iter(responses), "{ending:?}");
        for (rows, earlier) in later.rows.iter().zip(&recorded.rows) {
            assert_eq!(rows.split_last().map(|(_, before)| before), Some(&earlier[..]), "{ending:?}");
        }
    }
    Ok(())
}
