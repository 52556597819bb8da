//! The data directory of a real `raft-kv` with times to live and a history, in a snapshot and in the log after it.

use std::path::Path;
use std::{fs, io};

use raft_test_clusters::{ProcessCluster, Program, eventually};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::disk_archive::pack_directory;
use super::is_within;
use crate::kv::event_source::EventSource;

/// The keys whose short time to live has not ended when the node stops, in the order of their deadlines. The first is in
/// the snapshot.
const EXPIRING: [&str; 2] = ["lock-1", "lock-2"];

/// The keys and the history of a `raft-kv`, as its clients saw them before it stopped.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KvView {
    listing: Json,
    changes: Vec<Json>,
}

struct RunningKv(ProcessCluster);

impl RunningKv {
    /// Starts a single node whose data directory is `place/data`.
    fn start(program: Program, place: &Path) -> Self {
        let mut cluster = ProcessCluster::new(program, 300).with_founders(1, "");
        cluster.nodes[0].set("--data-dir", place.join("data").display());
        Self(cluster.elected())
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Json {
        let path = format!("{path}{}timeout_ms=25000", if path.contains('?') { '&' } else { '?' });
        let response = self.0.clients[0].send(method, &path, body.as_bytes()).expect("the node answers");
        assert_eq!(response.status, 200, "{method} {path}: {}", response.text);
        response.json()
    }

    fn await_expiry(&self, key: &str) {
        eventually("the key expires", || (self.0.clients[0].get(key, 5_000).ok()?.status == 404).then_some(()));
    }

    /// Resumes a watch at a position, and returns the changes up to the one at the index `last`.
    fn changes(&self, position: &Json, last: &Json) -> Vec<Json> {
        let mut watch = EventSource::new("timeout_ms=25000");
        watch.last_event_id = Some(position.to_string());
        assert_eq!(watch.connect(&self.0.clients[0]), Some(200), "the watch after {position}");
        let mut changes: Vec<Json> = Vec::new();
        while changes.last().is_none_or(|change| change["index"] != *last) {
            changes.push(watch.next().unwrap_or_else(|| panic!("the watch after {position} ended: {changes:?}")));
        }
        changes
    }
}

impl KvView {
    /// Writes new data with this `raft-kv`. Returns the packed directory, and what the clients know of it.
    ///
    /// # Errors
    /// If the directory cannot be created or read, or the machine is so slow that keys expire before the node stops.
    ///
    /// # Panics
    /// If a request fails.
    pub fn write(program: &Path) -> io::Result<(Vec<u8>, Self)> {
        let place = tempfile::tempdir()?;
        let unusable = |error| io::Error::other(format!("{}: {error}; build raft-kv first", program.display()));
        let mut kv = RunningKv::start(Program::plain(fs::canonicalize(program).map_err(unusable)?), place.path());
        let mut last = Json::Null;
        for (round, expiring) in (1..).zip(EXPIRING) {
            kv.send("PUT", &format!("/kv/plain-{round}"), "a\nb");
            kv.send("PUT", &format!("/kv/deleted-{round}?ttl=1h"), "secret");
            kv.send("DELETE", &format!("/kv/deleted-{round}"), "");
            kv.send("PUT", &format!("/kv/kept-{round}?ttl=2s"), "for a moment");
            kv.send("PUT", &format!("/kv/kept-{round}"), "for ever");
            kv.send("POST", &format!("/kv/lease-{round}/cas?ttl=24h"), r#"{"expect":null,"value":"mine"}"#);
            kv.send("PUT", &format!("/kv/expired-{round}?ttl=50ms"), "gone");
            kv.await_expiry(&format!("expired-{round}"));
            last = kv.send("PUT", &format!("/kv/{expiring}?ttl=4s"), "held")["index"].clone();
            if round == 1 {
                kv.send("POST", "/raft/snapshot", "");
            }
        }
        let view = Self { changes: kv.changes(&json!(0), &last), listing: kv.send("GET", "/kv", "") };
        kv.0.nodes[0].terminate();
        if view.listing["items"].as_array().map(Vec::len) != Some(8) {
            return Err(io::Error::other("keys have expired too early; try again when the machine is less busy"));
        }
        Ok((pack_directory(&place.path().join("data"))?, view))
    }

    /// Starts `program` on the directory `place/data`, and checks that it has these keys and this history. The pending
    /// times to live must end, and a watch must resume at every position that the clients know.
    ///
    /// # Panics
    /// If the keys or the changes differ, or a request fails.
    pub fn check_and_continue(&self, program: &Path, place: &Path) {
        let mut kv = RunningKv::start(Program::server(program), place);
        EXPIRING.iter().for_each(|key| kv.await_expiry(key));
        let mut items = self.listing["items"].as_array().expect("a list").clone();
        items.retain(|item| !EXPIRING.iter().any(|key| item["key"] == *key));
        let found = kv.send("GET", "/kv", "");
        assert!(is_within(&json!(items), &found["items"]), "expected {items:?}\nfound {found}");

        let last = kv.send("PUT", "/kv/new?ttl=1h", "later")["index"].clone();
        let mut later = EXPIRING.map(|key| json!({ "key": key, "value": null, "expired": true })).to_vec();
        later.push(json!({ "index": last, "key": "new", "value": "later", "expired": false }));
        let (first, end) = (json!(0), &self.listing["index"]);
        // After the restart, the history comes from a snapshot of this build.
        for is_restarted in [false, true] {
            if is_restarted {
                kv.send("POST", "/raft/snapshot", "");
                kv.0.nodes[0].terminate();
                kv = RunningKv::start(Program::server(program), place);
            }
            for position in self.changes.iter().map(|change| &change["index"]).chain([&first, end]) {
                let lacking = self.changes.iter().filter(|change| change["index"].as_u64() > position.as_u64());
                let expected: Json = lacking.chain(&later).cloned().collect();
                let found = json!(kv.changes(position, &last));
                assert!(is_within(&expected, &found), "after {position}\nexpected {expected}\nfound {found}");
            }
        }
    }
}
