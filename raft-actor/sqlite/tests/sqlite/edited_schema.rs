//! A build with an edited schema is refused, because the edit would change no table.

use std::path::Path;

use raft_actor::{DesiredMembership, StateMachine};
use raft_actor_sqlite::{Sqlite, import_migrated};
use raft_test_support::wait::wait_until;
use rusqlite::Connection;

use crate::cluster::{Cluster, assert_refused, with_schema};
use crate::exchange::{back_up, begin_with};
use crate::released::{SCHEMA as RELEASED, copy_directory};

const SEATS: &str = "CREATE TABLE seats (seat, guest DEFAULT 'no one')";
const EDITED: &str = "CREATE TABLE seats (seat UNIQUE, guest DEFAULT 'no one')";

async fn with_a_booking() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.restart(1, with_schema(SEATS)).await;
    cluster.must("INSERT INTO seats VALUES (7, 'ada')").await;
    cluster
}

/// Stops a node, and requires that its database refuses another schema with the recorded text.
async fn assert_recorded(cluster: &mut Cluster, id: u64, recorded: &str, other: &str) {
    cluster.hosts.stop(id).await;
    assert_refused(Sqlite::open(cluster.state_dir(id), other).map(drop), recorded);
}

#[actix_rt::test]
async fn edit_is_refused_with_the_recorded_text_unless_it_changes_only_the_layout() {
    let mut cluster = with_a_booking().await;
    for edited in [EDITED, &SEATS.replace("no one", "no  one"), ""] {
        assert_recorded(&mut cluster, 1, SEATS, edited).await;
    }
    cluster.restart(1, with_schema("-- The hall\nCREATE TABLE seats(\n  seat,\n  guest DEFAULT 'no one'\n);\n")).await;
    assert_eq!(cluster.select("SELECT * FROM seats").await, "7|ada");
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn new_member_with_an_edit_serves_only_after_its_correction() {
    for has_snapshot in [false, true] {
        let mut cluster = with_a_booking().await;
        if has_snapshot {
            // A restored cluster has no log from before its snapshot.
            let backup = cluster.hosts.dir.path().join("backup");
            back_up(&cluster, &backup).await;
            let restored = begin_with(&backup, with_schema(SEATS)).await;
            std::mem::replace(&mut cluster, restored).hosts.shut_down().await;
            cluster.must("INSERT INTO seats VALUES (8, 'grace')").await;
            cluster.node(1).admin().snapshot().await.expect("served");
        }
        cluster.restart(2, with_schema(EDITED)).await;
        let members = DesiredMembership::of_voters([1]).learners([2]).address(2, "local:2");
        cluster.node(1).change_membership(members).await.expect("served");
        let refusal = if has_snapshot {
            cluster.node(2).stopped().await.to_string()
        } else {
            wait_until(|| cluster.node(2).status().cannot_apply.is_some()).await;
            cluster.node(2).status().cannot_apply.as_ref().expect("it has halted").reason.to_string()
        };
        assert!(refusal.contains(SEATS), "{refusal}");
        cluster.restart(2, with_schema(SEATS)).await;
        wait_until(|| !cluster.node(2).status().learners.is_empty()).await;
        assert_eq!(cluster.select("SELECT guest FROM seats WHERE seat = 7").await, "ada");
        assert_recorded(&mut cluster, 2, SEATS, EDITED).await;
        cluster.hosts.shut_down().await;
    }
}

#[actix_rt::test]
async fn restored_and_imported_databases_adopt_the_present_text() {
    let place = tempfile::tempdir().expect("a directory");
    let [backup, plain, imported] = ["backup", "plain", "imported"].map(|name| place.path().join(name));
    let old = with_a_booking().await;
    back_up(&old, &backup).await;
    old.hosts.shut_down().await;
    Connection::open(&plain).and_then(|db| db.execute_batch(SEATS)).expect("valid");
    import_migrated(&plain, &imported, "test", 0).expect("imported");
    for file in [backup, imported] {
        let mut cluster = begin_with(&file, with_schema(EDITED)).await;
        assert_recorded(&mut cluster, 1, EDITED, SEATS).await;
        cluster.restart(1, with_schema(EDITED)).await;
        let joined = cluster.join(with_schema(EDITED)).await;
        cluster.assert_agreement().await;
        assert_recorded(&mut cluster, joined, EDITED, SEATS).await;
        cluster.hosts.shut_down().await;
    }
}

/// Its program may have edited the text since the founding, which its log still has.
#[actix_rt::test]
async fn released_data_adopts_the_present_text() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/2");
    let build = |state: &Path| Sqlite::open(state, EDITED)?.with_migrations(["ALTER TABLE log ADD COLUMN c"]);
    for has_database in [true, false] {
        let mut cluster = Cluster::new(1);
        copy_directory(&released.join("data"), &cluster.hosts.data_dir(1));
        if has_database {
            copy_directory(&released.join("state"), &cluster.state_dir(1));
        }
        cluster.restart(1, build).await;
        let joined = cluster.join(build).await;
        cluster.assert_agreement().await;
        assert_recorded(&mut cluster, joined, EDITED, RELEASED).await;
        assert_recorded(&mut cluster, 1, EDITED, RELEASED).await;
    }
}

#[test]
fn adopted_text_is_no_part_of_the_digest() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/2/state");
    let place = tempfile::tempdir().expect("a directory");
    let [one, other] = [("one", RELEASED), ("other", EDITED)].map(|(name, schema)| {
        let directory = place.path().join(name);
        copy_directory(&released, &directory);
        drop(Sqlite::open(&directory, schema).expect("it adopts the text"));
        assert_refused(Sqlite::open(&directory, SEATS).map(drop), schema);
        Sqlite::open(&directory, schema).expect("it has that text")
    });
    assert!(one.digest().zip(other.digest()).is_some_and(|(one, other)| one.equals(other)));
}
