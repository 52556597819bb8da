//! `raft-kv` continues the data directories that its released builds wrote.

use std::fs;
use std::path::Path;

use raft_tests::released::{KvView, unpack_directory};
use tempfile::TempDir;

#[test]
fn released_kv_keeps_times_to_live_and_watch_positions() {
    let builds = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released")).expect("it is there");
    let packs = builds.map(|build| build.expect("it can be read").path().join("kv.pack"));
    let packs: Vec<_> = packs.filter(|pack| pack.exists()).collect();
    assert!(!packs.is_empty(), "no build has written kv.pack");
    for pack in packs {
        let view = fs::read(pack.with_extension("json")).expect("each pack has one");
        let view: KvView = serde_json::from_slice(&view).expect("it is as raft-released writes it");
        let place = TempDir::new().expect("a temporary directory");
        unpack_directory(&fs::read(pack).expect("it is there"), &place.path().join("data")).expect("there is space");
        view.check_and_continue(Path::new(env!("CARGO_BIN_EXE_raft-kv")), place.path());
    }
}
