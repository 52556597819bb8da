//! `raft-kv` and the examples continue the data directories that their released builds wrote.

use std::fs;
use std::path::{Path, PathBuf};

use raft_tests::released::{KvView, NotesService, continue_examples, continue_sqlite_function, unpack_directory};
use tempfile::TempDir;

use crate::examples::example_path;

/// Returns the files of this name, of all builds that have written one.
fn packs(name: &str) -> Vec<PathBuf> {
    let builds = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released")).expect("it is there");
    let packs = builds.map(|build| build.expect("it can be read").path().join(name));
    let packs: Vec<_> = packs.filter(|pack| pack.exists()).collect();
    assert!(!packs.is_empty(), "no build has written {name}");
    packs
}

#[test]
fn released_sqlite_and_its_backup_keep_their_rows() {
    let notes = NotesService { program: example_path("sqlite_service"), raftctl: env!("CARGO_BIN_EXE_raftctl").into() };
    for pack in packs("sqlite.pack") {
        notes.check_and_continue(&fs::read(pack).expect("it is there")).expect("there is space");
    }
}

#[test]
fn released_sqlite_function_keeps_its_rows_and_responses_after_a_kill_and_a_stop() {
    let stock = example_path("released_stock");
    for pack in packs("sqlite_function.pack") {
        continue_sqlite_function(&stock, &fs::read(pack).expect("it is there")).expect("there is space");
    }
}

#[test]
fn released_kv_keeps_times_to_live_and_watch_positions() {
    for pack in packs("kv.pack") {
        let view = fs::read(pack.with_extension("json")).expect("each pack has one");
        let view: KvView = serde_json::from_slice(&view).expect("it is as raft-released writes it");
        let place = TempDir::new().expect("a temporary directory");
        unpack_directory(&fs::read(pack).expect("it is there"), &place.path().join("data")).expect("there is space");
        view.check_and_continue(Path::new(env!("CARGO_BIN_EXE_raft-kv")), place.path());
    }
}

#[test]
fn released_bank_and_orders_keep_their_entities_keys_and_jobs() {
    let [examples, _] = ["bank", "orders"].map(|name| example_path(name).with_file_name(""));
    for pack in packs("examples.pack") {
        continue_examples(&examples, &fs::read(pack).expect("it is there")).expect("there is space");
    }
}
