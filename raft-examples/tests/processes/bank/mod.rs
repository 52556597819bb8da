//! The example `bank`: a cluster of entities, operated as `docs/operate/SHARDS.md` describes. No money appears or disappears.

mod incidents;
mod outside;
mod site;

use std::fs;

use raft_test_clusters::{ProcessCluster, Program, eventually};
use raft_tests::length::is_short_run;
use serde_json::json;

use crate::examples::example_path;
use crate::kv;
use crate::raftctl::json_output;
use crate::tab::Tab;
pub(crate) use outside::read_payment;
use site::ACCOUNTS;
pub(crate) use site::{Http, Site, wait_for_turn};

fn bank_of(hosts: usize, options: &[&str]) -> Site {
    let mut site = Site::new(options);
    site.found(hosts);
    site.open_accounts();
    site
}

#[test]
fn sum_survives_kills_restarts_and_a_lost_disk() {
    let mut site = bank_of(3, &[]);
    assert_eq!(site.shares(1), [16, 16, 16, 0, 0]);
    site.under_load(&[2, 1, 3], |site| site.host(1).kill());
    site.fail(2, "can-stop 3", "do not stop node 3");
    if is_short_run() {
        return;
    }
    site.under_load(&[2, 1, 3], |site| {
        (2..=3).for_each(|id| site.host(id).kill());
        (1..=3).for_each(|id| site.start(id));
    });
    site.under_load(&[1, 2, 3], |site| {
        site.destroy(2);
        site.start_and_add(3, 2);
        // The shards keep their majorities only if the command has waited until the new disk holds them.
        assert!(site.host(3).terminate().success());
    });
}

#[test]
fn sum_survives_hosts_that_come_go_and_die() {
    let mut site = bank_of(3, &["--replace-after=10s"]);
    site.under_load(&[1, 2, 3], |site| site.start_and_add(2, 4));
    assert_eq!(site.shares(2), [8, 16, 16, 8, 0], "hosts 1 and 4 share a zone");
    let place = site.json(4, "locate ada").remove(0);
    let shard = raft_actor_entities::shard_of("ada", 16);
    let listed = site.json(4, "groups").remove(shard as usize);
    assert!(["shard", "group", "voters"].iter().all(|field| place[field] == listed[field]), "{place}");
    let accounts = site.json(4, "entities account");
    let of_all_types = site.json(1, "entities");
    assert!(accounts.len() as u64 == ACCOUNTS as u64 && accounts == of_all_types, "{accounts:?}");
    assert!(accounts.contains(&json!({ "type": "account", "key": "0" })));
    assert_eq!(site.json(4, "entities --type account --prefix 0"), [json!({ "type": "account", "key": "0" })]);
    let exported = site.json(4, "export --type account --path balance");
    let mut balances =
        site.audit(4).into_iter().enumerate().map(|(key, balance)| (json!(key.to_string()), json!(balance)));
    let found = Vec::from_iter(exported.iter().map(|line| (line["key"].clone(), line["value"]["$i128"].clone())));
    assert!(found.len() == ACCOUNTS && balances.all(|pair| found.contains(&pair)), "{found:?}");
    site.fail(4, "entities acount", "the types are account");
    for parameters in
        ["type=acount", "type=account&cursor=x", "type=account&cursor=99999999999", "type=account&group=2"]
    {
        assert_eq!(site.http.get(4, &format!("/raft/entities?{parameters}")).json()["error"], "bad_parameter");
    }
    let checks = site.json(4, "check");
    assert_eq!(checks.iter().filter(|check| check["agree"] == true).count(), 17, "all shards, and the directory");
    if is_short_run() {
        return;
    }

    site.under_load(&[2, 3, 4], |site| {
        site.succeed(1, "remove 1");
        site.destroy(1);
    });
    assert_eq!(site.shares(2), [0, 16, 16, 16, 0]);

    site.start(5);
    let hosts = json!({ "voters": [2, 3, 4, 5], "peers": { "5": site.address(5) } }).to_string();
    eventually("host 5 is added", || {
        (site.http.post(3, "/raft/membership?timeout_ms=20000", &hosts).status == 200).then_some(())
    });
    assert_eq!(site.shares(3), [0, 8, 16, 16, 8]);
    site.under_load(&[3, 4, 5], |site| {
        site.destroy(2);
        eventually("its shards are rebuilt", || (site.shares(3) == [0, 0, 16, 16, 16]).then_some(()));
        assert_eq!(site.json(3, "remove 2")[0]["voters"], json!([3, 4, 5]));
    });
}

#[test]
fn backup_under_load_is_restored_onto_other_numbers_of_hosts() {
    let mut site = bank_of(3, &[]);
    site.under_load(&[1, 2, 3], |site| assert_eq!(site.json(2, "backup monday")[0]["entities"], ACCOUNTS));
    site.fail(1, "restore monday", "has data already");
    site.fail(1, "restore monday --data-dir data-1", "not empty");
    (1..=3).for_each(|id| site.destroy(id));

    site.found(4);
    let backup = fs::read(site.cluster.path("monday")).expect("a file");
    let half = &backup[..backup.len() / 2];
    fs::write(site.cluster.path("half"), half).expect("a file");
    site.fail(1, "restore half", "cut short");
    assert_eq!(site.http.post(1, "/raft/restore", half).json()["error"], "bad_backup");
    assert_eq!(site.http.post(2, "/accounts/0/deposit", r#"{"amount":1}"#).json()["error"], "restoring");
    let output = site.raftctl(4, "restore monday --json");
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains("has a mirror"), "{output:?}");
    let restored = site.audit(3);
    if is_short_run() {
        return;
    }
    site.under_load(&[1, 2, 3, 4], |_| ());
    (1..=4).for_each(|id| site.destroy(id));

    site.succeed(1, "restore monday --data-dir data-1");
    site.start(1);
    assert_eq!(site.audit(1), restored);
    // The host dies after the restore, before it has deleted the backup.
    site.host(1).kill();
    fs::write(site.cluster.path("data-1/restore.backup"), &backup).expect("a file");
    site.start(1);
    assert_eq!(site.audit(1), restored);
    assert!(!site.cluster.path("data-1/restore.backup").exists());
    site.under_load(&[1], |site| {
        site.host(1).kill();
        site.start(1);
        site.start_and_add(1, 2);
    });
    assert_eq!(site.shares(1), [16, 16, 0, 0, 0]);
}

#[test]
fn messages_that_are_set_aside_survive_a_restore_into_a_closed_cluster() {
    let mut site = bank_of(1, &[]);
    site.succeed(1, "messages set-aside --to 1 --kind deposit");
    assert_eq!(site.http.post(1, "/accounts/0/transfer", r#"{"to":"1","amount":7}"#).status, 200);
    let held = eventually("the message is set aside", || {
        site.json(1, "messages")
            .iter()
            .map(|shard| shard["groups"][0].clone())
            .find(|group| group["state"] == "set_aside")
    });
    assert_eq!(json!([held["type"], held["kind"], held["keys"]]), json!(["account", "deposit", [["1", 1]]]));
    site.succeed(1, "backup monday");
    site.destroy(1);

    site.start(1);
    site.init(1, "--for-restore");
    assert_eq!(site.http.post(1, "/accounts/0/deposit", r#"{"amount":1}"#).json()["error"], "restoring");
    assert_eq!(site.json(1, "groups")[0]["problem"], "restoring");
    site.fail(1, "messages", "are not listed");
    site.succeed(1, "restore monday");
    assert_eq!(site.json(1, "messages deliver --all")[0]["messages"], 1);
    eventually("it has arrived", || {
        site.json(1, "messages").iter().all(|shard| shard["groups"] == json!([])).then_some(())
    });
    site.audit(1);
}

#[test]
fn requests_that_do_not_fit_get_advice() {
    let site = bank_of(1, &[]);
    let new = format!("add 2={}", site.address(2));
    for (line, advice) in [
        ("recover --data-dir data-1 --yes", "--salvage"),
        (&format!("{new} --group 3"), "whole host"),
        (&format!("{new} --learner"), "as a voter"),
        (&format!("{new} --force"), "by force"),
        (&format!("{new} --timeout 3s"), "host 2 holds no shard"),
        ("transfer 2 --group 3", "does not hold shard 1"),
        ("move 1 --from 1 --to 2", "has not joined yet"),
        ("move 1 --from 1 --to 7", "no member"),
        ("move 99 --from 1 --to 2", "no shard 99"),
        ("can-stop 1", "do not stop node 1"),
        ("backup one --group 3", "all shards"),
        ("backup one --possibly-old", "leaders of all shards"),
        ("groups --group 99", "no such group"),
        ("remove 1", "last"),
        ("messages set-aside --type acount", "the types are account"),
        ("messages set-aside --kind Deposit", "no such entity has the command"),
        ("messages drop --all --group 3", "choose no group"),
    ] {
        site.fail(1, line, advice);
    }
    // The advice of a host that waits names the group of the directory.
    site.succeed(1, "remove 2 --group 1");
    for (path, body, status, error) in [
        ("/raft/membership?group=3", r#"{"voters":[1]}"#, 400, "not_for_shards"),
        ("/raft/membership", r#"{"voters":[3]}"#, 400, "bad_membership"),
        ("/raft/membership", r#"{"voters":[1],"instead_of":{"voters":[3]}}"#, 409, "outdated"),
        ("/raft/messages", r#"{"drop":{"kee":"0"}}"#, 400, "bad_parameter"),
        ("/accounts/0/deposit", r#"{"amount":-1}"#, 400, "bad_json"),
        ("/accounts/0/transfer", r#"{"to":"","amount":1}"#, 400, "bad_name"),
        ("/accounts/0/transfer", r#"{"to":"1","amount":1000001}"#, 409, "balance_too_low"),
    ] {
        let answer = site.http.post(1, path, body);
        assert_eq!((answer.status, &answer.json()["error"]), (status, &json!(error)), "{body}");
    }
    assert_eq!(site.http.clients[0].send("POST", "/raft/restore", b"").expect("an answer").status, 401);
    site.audit(1);
}

#[test]
fn dev_holds_large_balances_and_shows_its_shards() {
    let mut dev = ProcessCluster::new(Program::server(example_path("bank")), kv::STEADY_TIMEOUT_MS).with_dev(3);
    let process = &mut dev.nodes[0];
    let ports = &dev.ports;
    process.restart();
    let get = |at, path: &str| ports.client(at).send("GET", path, b"").ok().filter(|answer| answer.status == 200);
    let metric = |at, name: &str| get(at, "/raft/metrics")?.metric(name);
    eventually("the shards are founded", || {
        (metric(0, "raft_shards")? == 16 && metric(0, "raft_shards_moving")? == 0).then_some(())
    });
    let host = ports.client(0);
    let body = json!({ "to": "b", "amount": u64::MAX }).to_string();
    for path in ["/accounts/a/deposit", "/accounts/b/deposit", "/accounts/a/transfer"] {
        assert_eq!(host.send("POST", path, body.as_bytes()).expect("an answer").status, 200);
    }
    let both = format!(r#"{{"balance":{}}}"#, 2 * u128::from(u64::MAX));
    eventually("nothing is lost", || get(1, "/accounts/b").filter(|answer| answer.text == both));
    assert_eq!(json_output(&host, &["snapshot"])[0]["groups"], 17);
    assert!(process.terminate().success());
    process.restart();
    assert_eq!(eventually("it serves again", || get(0, "/accounts/b")).text, both);
    eventually("each entity is counted once", || {
        (0..3).map(|at| metric(at, "raft_entities")).sum::<Option<u64>>().filter(|sum| *sum == 2)
    });
    // By default, the probe gives the disk less than a second.
    eventually("it is ready", || get(2, "/health/ready?timeout_ms=25000"));

    let Some(mut tab) = Tab::navigate(host.base(), 1280, 800) else { return };
    let led = "#shard-grid [data-shard][data-available=true] [data-replica=leader]";
    tab.wait_for(&format!("raft.show(), document.querySelectorAll('{led}').length === 16"));
    tab.run("document.querySelector('[data-shard=\"3\"]').click()");
    let followers = "document.querySelectorAll('[data-node][data-role=follower]').length";
    tab.wait_for(&format!("window.raft && location.search === '?group=5' && (raft.show(), {followers} >= 2)"));
}
