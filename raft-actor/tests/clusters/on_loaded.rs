//! A state on disk learns whether a restore has begun the cluster with the snapshot that it has loaded.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use raft_actor::backup::{BackupFile, NewCluster, restore};
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, OnDisk, Records, Snapshot, StateMachine};

use crate::support::{LONG_TIMEOUT, host_on_disk};

/// A database that is empty at each start, and has nothing but the records of the library.
#[derive(Default)]
struct Database {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Whether each loaded snapshot was that of a backup.
    loads: Arc<Mutex<Vec<bool>>>,
}

impl StateMachine for Database {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) {}

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl OnDisk for Database {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        for (key, value) in records.iter() {
            match value {
                Some(value) => self.records.insert(key.to_vec(), value.to_vec()),
                None => self.records.remove(key),
            };
        }
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(Vec::from_iter(self.records.clone()))
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn on_loaded(&mut self, is_backup: bool) -> io::Result<()> {
        self.loads.lock().expect("no panic").push(is_backup);
        Ok(())
    }
}

impl Snapshot for Database {
    type Frozen = ();

    fn freeze(&self) {}

    fn save((): (), _: &mut dyn io::Write) -> io::Result<()> {
        Ok(())
    }

    fn load(&mut self, _: &mut dyn io::Read) -> io::Result<()> {
        Ok(())
    }
}

/// SQLite adopts an edited schema from a backup only.
#[actix_rt::test]
async fn first_snapshot_of_a_restore_is_a_backup_and_that_of_a_recovery_is_none() -> Result<(), Box<dyn Error>> {
    let place = tempfile::tempdir()?;
    let host =
        |name: &str| host_on_disk(&LocalNetwork::default(), &place.path().join(name), 1).log_segment_bytes(64 << 10);
    let data = |name: &str| place.path().join(name).join("1");
    let loads_of_start = async |name: &str| {
        let database = Database::default();
        let loads = Arc::clone(&database.loads);
        let raft = host(name).join().start(database).await.expect("starts").with_timeout(LONG_TIMEOUT);
        raft.write(()).await.expect("it leads");
        raft.shutdown().await;
        loads.lock().expect("no panic").clone()
    };
    let old = host("old").found().start(Database::default()).await?.with_timeout(LONG_TIMEOUT);
    old.write(()).await?;
    let file = place.path().join("backup");
    io::copy(&mut old.admin().backup().await?, &mut fs::File::create(&file)?)?;
    old.shutdown().await;

    let cluster = || NewCluster::of(1).address("local:1");
    for (name, cluster) in [("above", cluster()), ("kept", cluster().keep_indexes())] {
        restore(&[BackupFile::open(&file)?], data(name), &cluster)?;
        assert_eq!(loads_of_start(name).await, [true], "{name}");
    }
    raft_actor::recovery::recover(data("old"))?;
    // This start writes the first snapshot of the new history, and the next one loads it.
    loads_of_start("old").await;
    assert_eq!(loads_of_start("old").await, [false]);
    Ok(())
}
