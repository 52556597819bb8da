//! Runs more and more seeds until one fails.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::switches;

/// After each of these numbers of seeds, the search checks whether one has failed.
const STEPS: [u64; 7] = [8, 32, 128, 512, 2_000, 10_000, 100_000];

/// The limits of the search for a failure.
#[derive(Debug, Clone)]
pub struct SearchLimits {
    /// A mutation survives if this many seeds find nothing.
    pub seeds_max: u64,
    /// Additional arguments for each `raft-sim`.
    pub flags: Vec<String>,
    /// If `raft-sim` takes longer, it counts as stuck.
    pub patience: Duration,
}

/// Whether the simulation has detected a mutation (a deliberate bug).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// A check has failed.
    Caught {
        /// The name of the invariant.
        by: String,
        /// The description of the violation, with the values.
        what: String,
        /// Number of seeds that were needed until a check failed.
        seeds: u64,
    },
    /// No check has failed.
    Survived {
        /// Number of seeds that were run.
        seeds: u64,
    },
    /// The seeds could not be run, so there is no result.
    Failed {
        /// Why the seeds could not be run.
        reason: String,
    },
}

/// The violation that `raft-sim` found in a range of seeds.
struct FoundViolation {
    seed: u64,
    by: String,
    what: String,
}

impl SearchLimits {
    /// Runs this `raft-sim` with the seeds from 0 on, until one fails or the maximum is reached.
    pub fn run(&self, program: &Path, flags: &[String]) -> Outcome {
        self.run_with_switch(program, flags, "")
    }

    /// Like [`run`](Self::run), for a program that has this mutation behind a switch.
    pub(super) fn run_with_switch(&self, program: &Path, flags: &[String], mutation: &str) -> Outcome {
        let mut from = 0;
        for step in STEPS {
            let to = step.min(self.seeds_max);
            if from >= to {
                break;
            }
            match self.run_seeds(Command::new(program).env(switches::VARIABLE, mutation), flags, from..to) {
                Ok(None) => from = to,
                Ok(Some(FoundViolation { seed, by, what })) => return Outcome::Caught { by, what, seeds: seed + 1 },
                Err(reason) => return Outcome::Failed { reason },
            }
        }
        Outcome::Survived { seeds: from }
    }

    fn run_seeds(
        &self,
        program: &mut Command,
        flags: &[String],
        seeds: std::ops::Range<u64>,
    ) -> Result<Option<FoundViolation>, String> {
        let mut child = program
            .arg("--json")
            .arg("--seeds")
            .arg(format!("{}..{}", seeds.start, seeds.end))
            .args(["--failures-max", "1", "--no-shrink"])
            .args(&self.flags)
            .args(flags)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("cannot run raft-sim: {error}"))?;
        let said = self.read_output(&mut child);
        if said.is_err() {
            // Killing the process fails if it has already ended.
            let _ = child.kill();
        }
        let status = child.wait().map_err(|error| format!("cannot wait for raft-sim: {error}"))?;
        let (out, err) = said?;
        first_failure(&out).map_err(|what| {
            let last: Vec<&str> = err.lines().rev().take(5).collect();
            let last: Vec<&str> = last.into_iter().rev().collect();
            format!("{what}; raft-sim ended with {status}: {}", last.join("\n"))
        })
    }

    /// Returns the complete output of the process.
    fn read_output(&self, child: &mut Child) -> Result<(String, String), String> {
        let (done, ended) = mpsc::channel();
        let mut out = child.stdout.take().expect("it is piped");
        let mut err = child.stderr.take().expect("it is piped");
        let errors = thread::spawn(move || {
            let mut text = Vec::new();
            // Output that cannot be read is ignored.
            let _ = err.read_to_end(&mut text);
            String::from_utf8_lossy(&text).into_owned()
        });
        thread::spawn(move || {
            let mut text = Vec::new();
            let _ = out.read_to_end(&mut text);
            // This fails if `raft-sim` took too long, because the caller has then dropped the receiver.
            let _ = done.send(String::from_utf8_lossy(&text).into_owned());
        });
        let out = ended.recv_timeout(self.patience);
        let out = out.map_err(|_| format!("raft-sim did not end within {} s", self.patience.as_secs()))?;
        Ok((out, errors.join().unwrap_or_default()))
    }
}

/// Runs one scope of a `raft-verify` that has this mutation behind a switch. The scope counts as one seed.
pub(super) fn explore_scope(program: &Path, scope: &str, mutation: &str) -> Outcome {
    let output =
        match Command::new(program).args(["--json", "--scope", scope]).env(switches::VARIABLE, mutation).output() {
            Ok(output) => output,
            Err(error) => return Outcome::Failed { reason: format!("cannot run raft-verify: {error}") },
        };
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let found = &report["violation"];
    match (found["invariant"].as_str(), found["what"].as_str()) {
        (Some(by), Some(what)) if found["replayed"] == true => {
            Outcome::Caught { by: by.to_owned(), what: format!("{scope}, {} steps: {what}", found["steps"]), seeds: 1 }
        }
        _ if report["complete"] == true => Outcome::Survived { seeds: 1 },
        _ => Outcome::Failed { reason: format!("{report} {}", String::from_utf8_lossy(&output.stderr)) },
    }
}

/// Returns the first seed that failed, if there is one.
fn first_failure(out: &str) -> Result<Option<FoundViolation>, String> {
    let last = out.lines().last().ok_or("raft-sim has printed nothing")?;
    let summary: Value = serde_json::from_str(last).map_err(|error| format!("the last line is no summary: {error}"))?;
    let violations = summary["violations"].as_array().ok_or("the summary names no violations")?;
    let mut found = Vec::new();
    for violation in violations {
        let text = |key: &str| violation[key].as_str().map(str::to_owned).ok_or_else(|| format!("no {key} is named"));
        let seed = violation["seed"].as_u64().ok_or("no seed is named")?;
        found.push(FoundViolation { seed, by: text("invariant")?, what: text("what")? });
    }
    Ok(found.into_iter().min_by_key(|found| found.seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_failing_seed_is_reported() {
        let out = r#"{"violation":{"seed":7}}
{"seeds":8,"violations":[{"seed":7,"invariant":"b","what":"."},{"seed":3,"invariant":"a","what":"."}]}"#;
        let found = first_failure(out).expect("a summary").expect("a violation");
        assert_eq!((found.seed, found.by.as_str()), (3, "a"));
        assert!(first_failure(r#"{"seeds":8,"violations":[]}"#).expect("a summary").is_none());
    }

    #[test]
    fn crashed_or_silent_program_catches_no_mutant() {
        for out in ["", "thread panicked", r#"{"seeds":8}"#, r#"{"violations":[{"seed":1}]}"#] {
            assert!(first_failure(out).is_err(), "{out}");
        }
    }
}
