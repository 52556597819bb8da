//! When a batch fails, the responses and the apply record follow the last real commit.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};

use raft_actor::internal::recovery::recover_past_fatal_entry;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, OnDisk, RaftHandle, RaftHost, Records, Snapshot, StateMachine};

#[derive(Clone, Default)]
struct Content {
    letters: String,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// Appends letters. `F` fails, `P` panics, and `X` cannot be committed. `C` first commits the deferred letters.
struct Letters {
    stored: Arc<Mutex<Content>>,
    open: Content,
    defers: bool,
    deferred: Option<Records>,
}

impl StateMachine for Letters {
    type Command = char;
    type Response = ();
    type Query = ();
    type Answer = String;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, letter: char) {
        assert_ne!(letter, 'P');
        if letter == 'F' {
            ctx.fail(io::Error::other("F fails"));
        }
        if let Some(records) = self.deferred.take_if(|_| letter == 'C') {
            match self.commit(&records) {
                Ok(()) => records.report_committed(),
                Err(error) => ctx.fail(error),
            }
        }
        self.open.letters.push(letter);
    }

    fn query(&self, (): ()) -> String {
        self.open.letters.clone()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl OnDisk for Letters {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        if self.open.letters.contains('X') {
            return Err(io::Error::other("X cannot be committed"));
        }
        self.commit_or_defer(records)?;
        *self.stored.lock().expect("not poisoned") = self.open.clone();
        self.deferred = None;
        Ok(())
    }

    fn commit_or_defer(&mut self, records: &Records) -> io::Result<bool> {
        for (key, value) in records.iter() {
            match value {
                Some(value) => self.open.records.insert(key.to_vec(), value.to_vec()),
                None => self.open.records.remove(key),
            };
        }
        self.deferred = Some(records.clone());
        Ok(true)
    }

    fn commits_each_command(&self) -> bool {
        self.defers
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(self.open.records.clone().into_iter().collect())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Snapshot for Letters {
    type Frozen = String;

    fn freeze(&self) -> String {
        self.open.letters.clone()
    }

    fn save(frozen: String, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(frozen.as_bytes())
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.open.letters = io::read_to_string(input)?;
        Ok(())
    }
}

async fn start(data: &Path, stored: &Arc<Mutex<Content>>, defers: bool) -> RaftHandle<Letters> {
    let open = stored.lock().expect("not poisoned").clone();
    let host =
        RaftHost::builder().node(1).data_dir(data).log_segment_bytes(64 << 10).peers([(1, "local:1")]).found_if_empty();
    let machine = Letters { stored: Arc::clone(stored), open, defers, deferred: None };
    host.transport(LocalNetwork::default().transport(1)).start(machine).await.expect("it starts")
}

/// Writes a batch that fails, and drops its fatal entry. Returns the letters that were acknowledged, and those that remain.
async fn fail_and_recover(batch: &str, defers: bool, restarts: bool) -> (String, String) {
    let data = tempfile::tempdir().expect("a directory");
    let stored = Arc::default();
    let raft = start(data.path(), &stored, defers).await;
    raft.read(()).await.expect("it leads");
    let outcomes = raft.write_many(batch.chars()).await;
    let acknowledged =
        String::from_iter(batch.chars().zip(outcomes).filter_map(|(letter, outcome)| outcome.ok().map(|()| letter)));
    raft.shutdown().await;
    assert_eq!(acknowledged, stored.lock().expect("not poisoned").letters, "{batch}");
    if restarts {
        let raft = start(data.path(), &stored, defers).await;
        raft.stopped().await;
        raft.shutdown().await;
    }
    let fatal = recover_past_fatal_entry(data.path(), &[], &[]).expect("it is proven").fatal_entry.expect("an entry");
    assert!(!restarts || fatal.dropped.is_some_and(|(first, _)| first == fatal.index), "{batch}: {fatal:?}");
    let raft = start(data.path(), &stored, defers).await;
    let remaining = raft.read(()).await.expect("it runs again");
    raft.shutdown().await;
    (acknowledged, remaining)
}

#[actix_rt::test]
async fn exactly_the_committed_commands_are_acknowledged_and_kept() {
    for batch in ["aCbFz", "aCbPz", "aCbXz", "aCbXCz"] {
        for defers in [false, true] {
            let (acknowledged, remaining) = fail_and_recover(batch, defers, false).await;
            assert_eq!(acknowledged, remaining, "{batch}");
            assert!(!defers || acknowledged.starts_with('a'), "{batch}");
        }
    }
}

#[actix_rt::test]
async fn restart_finds_the_command_that_fails_a_shared_commit() {
    for defers in [false, true] {
        assert_eq!(fail_and_recover("abXz", defers, true).await.1, "ab");
    }
}
