//! The data that released builds have written keeps opening.
//!
//! For a new format, add its number to [`FORMATS`], and run these tests with `WRITE_FIXTURE=NUMBER`. Never write an old one again.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{BackupCheck, EntityAdmin, EntityHost, MessageFilter, shard_of};

use crate::backups::{back_up, restore};
use crate::office::*;

const FORMATS: [&str; 2] = ["1", "2"];

fn fixture(format: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(format)
}

async fn open(data: &Path) -> Outcome<EntityHost<Office>> {
    let host =
        RaftHost::builder().node(1).data_dir(data).log_segment_bytes(64 << 10).peers([(1, "local:1")]).found_if_empty();
    Ok(EntityHost::start(host.transport(LocalNetwork::default().transport(1)), EntityOptions::new(2)).await?)
}

/// Writes the same calls before and after a snapshot, and stops before their timers fire.
async fn write(to: &Path) -> Outcome {
    fs::create_dir(to)?;
    let host = open(&to.join("data")).await?;
    host.admin().set_aside(MessageFilter::default().kind("paper")).await?;
    for round in 0..2 {
        let others = vec![Step::File("a".into(), round, 3), Step::After(Duration::from_secs(3), add(10 << round).0)];
        host.entities().entity::<Desk>(key_in(0, 2)).call(Steps([pay(&key_in(1, 2)).0, others].concat())).await?;
        host.admin().wait_until_delivered().await?;
        fs::write(to.join("backup"), back_up(host.admin()).await?)?;
        for group in host.admin().host().admins().into_iter().filter(|_| round == 0) {
            group.snapshot().await?;
        }
    }
    host.shutdown().await;
    Ok(())
}

async fn check(office: Entities<Office>, admin: &EntityAdmin) -> Outcome {
    for (shard, expected) in [(0, 28), (1, 2)] {
        assert_eq!(
            in_time(office.entity::<Desk>(key_in(shard, 2)).ask_until(Balance, |now| *now >= expected)).await?,
            expected
        );
    }
    if admin.activity(shard_of("a", 2)).await?.set_aside_messages > 0 {
        admin.deliver_set_aside(MessageFilter::default()).await?;
        admin.wait_until_delivered().await?;
    }
    let papers = office.entity::<Archive>("a").ask(PapersAfter(LogIndex::ZERO)).await?.into_events()?;
    assert_eq!(papers.into_iter().flat_map(|paper| paper.event).collect::<Vec<_>>(), [0, 0, 0, 1, 1, 1]);
    Ok(())
}

#[actix_rt::test]
async fn released_directories_and_backups_open() -> Outcome {
    if let Ok(format) = std::env::var("WRITE_FIXTURE") {
        write(&fixture(&format)).await?;
    }
    for fixture in FORMATS.map(fixture) {
        let copy = tempfile::tempdir()?;
        let restored = Cluster::start(1, EntityOptions::new(2)).await?;
        assert!(
            std::process::Command::new("cp").arg("-R").arg(fixture.join("data")).arg(copy.path()).status()?.success()
        );
        let reopened = open(&copy.path().join("data")).await?;
        restore(&restored, &fs::read(fixture.join("backup"))?).await?;
        tokio::try_join!(
            check(reopened.entities().with_timeout(PATIENCE), reopened.admin()),
            check(office(&restored, 1), restored.admin(1))
        )?;
    }
    Ok(())
}

#[test]
fn released_backups_name_their_history_or_none() -> Outcome {
    for (name, expected) in [("with-history.backup", Some(0xd8ea_fb18_3953_4e15)), ("2/backup", None)] {
        let mut check = BackupCheck::default();
        check.push(&fs::read(fixture(name))?)?;
        assert_eq!(check.hash_of_histories(), expected, "{name}");
        check.finish()?;
    }
    Ok(())
}

/// One of two shards was lost, after it had got a payment.
#[actix_rt::test]
async fn released_salvage_opens_with_its_report() -> Outcome {
    let file = fixture("salvaged.backup");
    if std::env::var_os("WRITE_SALVAGE").is_some() {
        let mut old = Cluster::start(2, EntityOptions::new(2).replicas(1)).await?;
        office(&old, 1).entity::<Desk>(key_in(0, 2)).call(pay(&key_in(1, 2))).await?;
        old.admin(1).wait_until_delivered().await?;
        old.stop(2).await;
        fs::write(&file, crate::incidents::salvage(old.admin(1)).await?)?;
    }
    let restored = Cluster::start(1, EntityOptions::new(2)).await?;
    let report = restore(&restored, &fs::read(file)?).await?.salvage.ok_or("the backup has no report")?;
    assert_eq!((report.shards_lost, report.messages_in_doubt, report.doubts[0].lost), (vec![1], 1, 1));
    assert_eq!(office(&restored, 1).entity::<Desk>(key_in(0, 2)).ask(Balance).await?, -1);
    Ok(())
}

#[test]
fn every_changed_missing_or_added_byte_of_a_backup_is_noticed() -> Outcome {
    let is_valid = |bytes: &[u8]| {
        let mut check = BackupCheck::default();
        check.push(bytes).is_ok() && check.finish().is_ok()
    };
    let backup = fs::read(fixture("1").join("backup"))?;
    assert!(is_valid(&backup) && !is_valid(&[&backup[..], &[0]].concat()));
    for at in 0..backup.len() {
        let mut changed = backup.clone();
        changed[at] ^= 1 << (at % 8);
        assert!(!is_valid(&changed) && !is_valid(&backup[..at]), "byte {at}");
    }
    Ok(())
}

#[test]
fn keys_keep_their_shards() {
    // These are the XXH3 hashes of the reference implementation.
    for (key, hash) in [("", 0x2d06_8005_38d3_94c2_u64), ("abc", 0x78af_5f94_892f_3950)] {
        assert_eq!(u64::from(shard_of(key, 4_093)), hash % 4_093);
    }
}
