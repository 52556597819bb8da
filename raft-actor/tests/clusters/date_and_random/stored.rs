//! The date and the seed in data directories, backups, and the records of a state on disk.
//!
//! `WRITE_DATES=1` has written `released/dates`: a ticket in a snapshot, one after it that needs the snapshot's seed, and one after a
//! further entry of a date. Never write it again.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::{fs, io};

use raft_actor::backup::{BackupFile, NewCluster, restore};
use raft_actor::{OnDisk, Records, Snapshot};

use super::*;
use crate::support::single_host;

type Outcome = Result<(), Box<dyn Error>>;

fn alone(data: &Path) -> HostBuilder {
    single_host(&LocalNetwork::default()).data_dir(data).log_segment_bytes(64 << 10).log_tail(0)
}

async fn write_fixture(to: &Path) -> Outcome {
    fs::create_dir(to)?;
    let lottery = start::<Lottery>(alone(&to.join("data"))).await;
    lottery.sell(1).await?;
    lottery.snapshot().await?;
    lottery.sell(1).await?;
    lottery.shutdown().await;
    let lottery = start::<Lottery>(alone(&to.join("data"))).await;
    lottery.sell(1).await?;
    fs::write(to.join("tickets.json"), serde_json::to_vec(&lottery.tickets().await?)?)?;
    lottery.shutdown().await;
    // Without the guard's files, only the replay can bring the tickets back.
    for file in fs::read_dir(to.join("data/snapshots/1"))?.flatten() {
        if file.file_name().to_string_lossy().starts_with("written-") {
            fs::remove_file(file.path())?;
        }
    }
    Ok(())
}

#[actix_rt::test]
async fn stored_log_replays_to_the_same_tickets() -> Outcome {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/dates");
    if std::env::var_os("WRITE_DATES").is_some() {
        write_fixture(&fixture).await?;
    }
    let copy = tempfile::tempdir()?;
    assert!(Command::new("cp").arg("-R").arg(fixture.join("data")).arg(copy.path()).status()?.success());
    let expected: [Ticket; 3] = serde_json::from_slice(&fs::read(fixture.join("tickets.json"))?)?;
    let lottery = start::<Lottery>(alone(&copy.path().join("data"))).await;
    assert_eq!(lottery.tickets().await?, expected);
    lottery.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn restores_of_one_backup_draw_other_numbers_at_the_same_index() -> Outcome {
    let place = tempfile::tempdir()?;
    let file = place.path().join("backup");
    let old = start::<Lottery>(alone(&place.path().join("old"))).await;
    let before = SystemTime::now();
    let first = old.sell(1).await?;
    assert!((before - DAY..before + DAY).contains(&first.date), "the machine's clock gives the date");
    io::copy(&mut old.admin().backup().await?, &mut fs::File::create(&file)?)?;
    let mut later = vec![old.sell(1).await?];
    for name in ["a", "b"] {
        let data = place.path().join(name);
        restore(&[BackupFile::open(&file)?], &data, &NewCluster::of(1).address("local:1").name(name).keep_indexes())?;
        // Equal seeds of the builders must not give equal numbers.
        let restored = start::<Lottery>(alone(&data).cluster(name).seed(1)).await;
        assert_eq!(restored.tickets().await?, [first]);
        later.push(restored.sell(1).await?);
        restored.shutdown().await;
    }
    assert_eq!(later[1].index, later[2].index);
    assert_eq!(BTreeSet::from_iter(later.iter().map(|ticket| ticket.number)).len(), 3);
    Ok(())
}

/// A state on disk that has nothing but the records of the library.
#[derive(Clone, Default)]
struct OnlyRecords(Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>);

impl StateMachine for OnlyRecords {
    type Command = ();
    type Response = Ticket;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> Ticket {
        Ticket::draw(ctx)
    }

    fn query(&self, (): ()) {}

    fn needs_date_and_random() -> bool {
        true
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl OnDisk for OnlyRecords {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        let mut stored = self.0.lock().expect("no panic");
        for (key, value) in records.iter() {
            match value {
                Some(value) => stored.insert(key.to_vec(), value.to_vec()),
                None => stored.remove(key),
            };
        }
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(Vec::from_iter(self.0.lock().expect("no panic").clone()))
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Snapshot for OnlyRecords {
    type Frozen = ();

    fn freeze(&self) {}

    fn save((): (), _: &mut dyn io::Write) -> io::Result<()> {
        Ok(())
    }

    fn load(&mut self, _: &mut dyn io::Read) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn state_on_disk_keeps_its_date_across_a_restart() {
    in_virtual_time(async {
        let site = Site::new();
        let database = OnlyRecords::default();
        let mut dates = Vec::new();
        for ahead in [Duration::ZERO, YEAR, Duration::ZERO] {
            site.calendars[0].set_ahead(ahead);
            let member = site.host(1).peers(local_peers([1])).found_if_empty().start(database.clone()).await.unwrap();
            dates.push(member.with_timeout(LONG_TIMEOUT).write(()).await.unwrap().date);
            member.shutdown().await;
        }
        assert!(dates[0] + YEAR <= dates[1] + DAY && dates[1] <= dates[2], "{dates:?}");
    });
}
