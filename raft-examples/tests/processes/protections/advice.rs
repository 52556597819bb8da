//! What people are told about their mistakes.

use raft_test_clusters::eventually;

use super::{Site, TLS};
use crate::kv;

#[test]
fn refused_request_names_its_parameter_or_the_encoding_of_a_slash() {
    let cluster = kv::start(1);
    let node = &cluster.clients[0];
    for (path, status, says) in [
        ("/kv?prefix=a&limit=-1", 400, "limit=-1 is not valid: invalid digit"),
        ("/kv?limit=1&limit=2", 400, "duplicate field `limit`"),
        ("/watch?after=x", 400, "after=x is not valid"),
        ("/raft/status?consistency=stale&timeout_ms=1s", 400, "timeout_ms=1s is not valid"),
        ("/raft/can-stop?timeout_ms=5&id=x", 400, "id=x is not valid"),
        ("/kv?prefix=%ff", 400, "prefix=%ff is not percent-encoded UTF-8"),
        ("/kv?after=%C3", 400, "after=%C3 is not percent-encoded UTF-8"),
        ("/watch?prefix=%ff", 400, "prefix=%ff is not percent-encoded UTF-8"),
        ("/kv/app/config", 404, "%2F: /kv/app%2Fconfig"),
        ("/kv/app/lock/cas", 404, "%2F: /kv/app%2Flock/cas"),
    ] {
        let answer = node.send("GET", path, b"").expect("an answer");
        assert!(answer.status == status && answer.text.contains(says), "{path}: {}", answer.text);
    }
    for (key, prefix) in [("+49", "%2B4"), ("a%20b", "a+b"), ("100%25", "100%"), ("%C3%A4", "%c3%a4")] {
        cluster.write_until_accepted(key, key);
        let listing = node.send("GET", &format!("/kv?prefix={prefix}"), b"").expect("an answer").json();
        assert_eq!(listing["items"][0]["value"], key, "{prefix}");
    }
}

#[test]
fn mistakes_with_backups_are_named() {
    let site = Site::new();
    let _node = site.start("");
    site.fail("$CTL --node $NODE backup - --keep 2", 2, "--keep needs a directory");
    site.succeed("test ! -e ./- && $CTL --node $NODE backup whole && touch nothing");
    for (line, says) in [
        ("true | $CTL restore - --data-dir new", "standard input is empty"),
        ("true | $CTL inspect -", "standard input is empty"),
        ("$CTL restore nothing --data-dir new", "nothing is empty"),
        ("echo some other text | $CTL restore - --data-dir new", "standard input is no backup"),
        ("head -c 60 whole | $CTL restore - --data-dir new", "standard input is damaged"),
        ("$CTL restore whole --data-dir new --id 4", "its members are 1. Restore one of them with --id"),
    ] {
        site.fail(line, 1, says);
    }
}

#[test]
fn raft_port_is_told_from_the_http_port() {
    let site = Site::with_certificates();
    let _node = site.start(TLS);
    let line = format!("$CTL --node {} --ca certs/ca.pem status", site.cluster.ports.raft(0));
    // The node closes the connection after its alert, so a request may also find it closed.
    eventually("raftctl explains the alert", || {
        let (_, said) = site.run(&line);
        (said.contains("requires a certificate") && said.contains("Is this the HTTP port")).then_some(())
    });
}

#[test]
fn removed_node_says_so_and_names_no_leader() {
    let mut cluster = kv::start(3);
    let site = Site::new();
    let leader = cluster.await_leader();
    let removed = (leader + 1) % 3;
    site.succeed(&format!("$CTL --node {} remove {} --force", cluster.clients[leader].base(), removed + 1));
    let node = &cluster.clients[removed];
    eventually("the node knows it", || (node.status().ok()?["was_removed"] == true).then_some(()));
    let said = site.succeed(&format!("$CTL --node {} members", node.base()));
    assert!(said.contains("was removed from the cluster") && !said.contains("lead"), "{said}");
}
