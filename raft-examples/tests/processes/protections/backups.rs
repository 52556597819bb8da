//! Who can read data and backups, what a backup never replaces, and backups without a leader.

use raft_test_clusters::{Process, eventually};

use super::Site;
use crate::kv;

#[test]
fn only_their_owner_reads_data_and_backups() {
    let site = Site::new();
    let _node = site.start("");
    site.succeed(
        "touch old && $CTL --node $NODE backup new && $CTL --node $NODE backup --force old && \
         $CTL --node $NODE backup - > piped && $CTL restore new --data-dir restored && \
         $CTL token read ada --tokens tokens > token",
    );
    let readable = "find data-1 restored new old piped tokens token '(' -perm -004 -o -perm -040 ')'";
    assert_eq!(site.succeed(readable), "");
    assert_eq!(site.succeed("find data-1 restored -prune -perm 700"), "data-1\nrestored\n");
}

#[test]
fn backup_replaces_no_link_or_pipe() {
    let site = Site::new();
    let _node = site.start("");
    site.succeed("echo kept > target; ln -s target link; ln -s absent dangling; ln -s target new.partial; mkfifo pipe");
    for name in ["link", "dangling", "pipe", "new"] {
        for force in ["", "--force"] {
            site.fail(&format!("$CTL --node $NODE backup {force} {name}"), 1, "stays as it is");
        }
    }
    assert_eq!(site.succeed("test -L link && test -L dangling && test -p pipe && cat target"), "kept\n");
}

#[test]
fn scheduled_backup_keeps_the_newest() {
    let site = Site::new();
    site.succeed("mkdir kept; touch kept/test-20200101T000000Z.backup kept/test-20200102T000000Z.backup");
    site.fail("$CTL --node $NODE backup kept --keep 1", 1, "does not answer");
    let _node = site.start("");
    site.succeed(
        "for _ in 1 2; do $CTL --node $NODE backup new/place --keep 1; done; test $(ls new/place | wc -l) = 1",
    );
    let said = site.succeed("$CTL --node $NODE backup kept --keep 2");
    assert_eq!(said.matches("\nkept kept/test-2020").count(), 2, "these files name no history: {said}");
    assert_eq!(site.succeed("ls kept | wc -l").trim(), "3");
}

#[test]
fn backup_without_a_leader_is_marked_as_possibly_old() {
    let mut cluster = kv::start(3);
    let site = Site::new();
    cluster.write_until_accepted("x", "1");
    let node = cluster.clients[0].clone();
    eventually("it has the write", || (node.get_stale("x").ok()?.text == "1").then_some(()));
    let backup = format!("$CTL --node {} backup", node.base());
    assert!(!site.succeed(&format!("{backup} confirmed && $CTL inspect confirmed")).contains("possibly old"));
    cluster.nodes[1..].iter_mut().for_each(Process::kill);
    site.fail(&format!("{backup} one --timeout 300ms"), 1, "--possibly-old");
    for line in [&format!("{backup} one --possibly-old"), "$CTL inspect one", "$CTL restore one --data-dir new"] {
        assert!(site.succeed(line).contains("is possibly old"), "{line}");
    }
}
