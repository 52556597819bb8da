//! Compares the events of some runs with the hashes in `tests/hashes.txt`.
//!
//! The tests of the page compare the events of `raft-actor/page/lab.wasm` with the same file. So they fail if
//! `lab.wasm` was not built again after a change. If events have changed on purpose, update the hashes and `lab.wasm`:
//!
//! ```sh
//! UPDATE_HASHES=1 cargo test -p raft-lab --test lab hashes && raft-actor/lab/build-wasm
//! ```

use std::path::Path;

use serde_json::{Value, json};

use crate::support::JsonLab;

/// Each line of the file contains a hash, the number of events, the time up to which they happen, and the run.
#[test]
fn event_hashes_of_recorded_runs_are_unchanged() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/hashes.txt");
    let known = std::fs::read_to_string(&path).expect("the file is part of the package");
    let mut now = String::new();
    for line in known.lines() {
        let [_, _, to_us, run] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let parsed: Value = serde_json::from_str(run).expect("a run");
        let to_us: u64 = to_us.parse().expect("a time");
        let answer = JsonLab::of(&parsed).ask(&json!({"do": "hash", "to_us": to_us}));
        now += &format!("{} {} {to_us} {run}\n", answer["hash"].as_str().expect("a hash"), answer["events"]);
    }
    if std::env::var_os("UPDATE_HASHES").is_some() {
        std::fs::write(&path, now).expect("the file can be written");
        return;
    }
    let advice =
        "if that is right: UPDATE_HASHES=1 cargo test -p raft-lab --test lab hashes && raft-actor/lab/build-wasm";
    assert!(now == known, "these runs have other events now; {advice}\n{now}");
}
