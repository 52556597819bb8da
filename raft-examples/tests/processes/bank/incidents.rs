//! The incidents of `docs/operate/SHARDS.md`: the cluster names them, and the operator ends them.

use std::fs;

use raft_test_clusters::eventually;
use raft_tests::length::is_short_run;
use serde_json::{Value, json};

use super::bank_of;
use super::site::{ACCOUNTS, Site};

fn await_health(site: &Site, through: usize) -> Value {
    eventually("nothing is wrong", || {
        let view = site.http.get(through, "/raft/cluster").json();
        let is_sound =
            |list: &str| view[list].as_array().is_some_and(|rows| rows.iter().all(|row| row["problem"].is_null()));
        (is_sound("shards") && is_sound("hosts")).then_some(view)
    })
}

#[test]
fn two_lost_disks_are_named_and_salvaged() {
    let mut site = bank_of(5, &[]);
    assert_eq!(site.shares(2), [8, 8, 16, 8, 8]);
    let log = site.host(1).printed();
    assert!(!log.contains("a shard moves"), "the shards were founded on all hosts: {log}");
    let before = site.audit(2);
    eventually("all hosts vote", || (site.json(2, "status")[0]["voters"] == json!([1, 2, 3, 4, 5])).then_some(()));
    // A salvage may lose what the survivor lacks, so let all members catch up.
    site.succeed(2, "check");
    (3..=4).for_each(|id| site.destroy(id));

    eventually("the shards on both hosts are unavailable", || {
        (site.http.get(1, "/raft/metrics").metric("raft_shards_unavailable")? == 8).then_some(())
    });
    assert_eq!(site.http.get(5, "/raft/metrics").metric("raft_hosts_silent"), Some(2));
    assert!(site.succeed(1, "groups").contains("--salvage"));
    [1, 2, 5].into_iter().for_each(|id| drop(site.http.get(id, "/health/ready?timeout_ms=25000")));
    site.fail(1, "can-stop 2", "do not stop node 2");
    site.fail(1, "remove 3 --force", "no leader answers for shards");
    if !is_short_run() {
        site.start(4);
        site.await_joining(2, 4);
        site.fail(2, &format!("add 4={}", site.address(4)), "no leader answers for shards");
        site.destroy(4);
    }
    let report = site.json(5, "backup --salvage left").remove(0);
    let old = report["shards_possibly_old"].as_array().map(Vec::len);
    assert_eq!(
        (old, json!([report["shards_lost"], report["messages_in_doubt"], report["entities"]])),
        (Some(8), json!([[], 0, ACCOUNTS]))
    );
    assert!(site.succeed(1, "inspect left").contains("may lack their last acknowledged calls"));
    [1, 2, 5].into_iter().for_each(|id| site.destroy(id));

    site.start(1);
    site.init(1, "--for-restore");
    site.succeed(1, "restore left");
    assert_eq!(site.audit(1), before);
}

#[test]
fn host_with_a_damaged_shard_starts_and_is_ready_when_it_is_rebuilt() {
    let mut site = bank_of(3, &[]);
    let before = site.audit(1);
    site.fail(1, "remove 3", "--force");
    site.succeed(3, "snapshot");
    site.host(3).kill();
    // Group 2 has lost the end of its snapshot, and group 3 has a flipped bit.
    for group in [2, 3] {
        for file in
            fs::read_dir(site.cluster.path(format!("data-3/snapshots/{group}"))).expect("its snapshots").flatten()
        {
            let mut bytes = fs::read(file.path()).expect("a file");
            let middle = bytes.len() / 2;
            if group == 2 || bytes.is_empty() {
                bytes.truncate(middle)
            } else {
                bytes[middle] ^= 1
            }
            fs::write(file.path(), bytes).expect("a file");
        }
    }
    site.start(3);
    site.http.get(3, "/health/ready?timeout_ms=25000");
    let shards = site.json(3, "groups");
    assert!(
        shards[..2].iter().all(|shard| shard["voters"] == json!([1, 2, 3]) && shard["last_applied"].as_u64() > Some(0)),
        "{shards:?}"
    );
    let log = site.host(3).printed();
    assert!(log.contains("copy of a shard is damaged") && !log.contains("runs on this host already"), "{log}");
    await_health(&site, 1);
    site.host(1).kill();
    assert_eq!(site.audit(3), before);
}

#[test]
fn spare_replaces_a_dead_host_that_does_not_vote_in_the_directory() {
    let mut site = bank_of(4, &["--replace-after=10s"]);
    let learner =
        eventually("one host of the first zone is a learner", || site.json(2, "status")[0]["learners"][0].as_u64());
    site.start(5);
    site.destroy(learner as usize);
    eventually("the spare has taken its place", || {
        let hosts = site.http.get(2, "/raft/cluster").json()["hosts"].take();
        let ids: Vec<_> = hosts.as_array()?.iter().filter_map(|host| host["id"].as_u64()).collect();
        (!ids.contains(&learner) && site.shares(2)[4] == 8).then_some(())
    });
    await_health(&site, 5);
    site.audit(5);
}
