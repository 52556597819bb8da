//! `raftctl export`, from running nodes and from the backups of earlier releases.

use std::fs;
use std::path::Path;

use raft_actor::Snapshot;
use raft_actor::backup::write_from_state;
use raft_actor::collections::StateMap;
use raft_test_support::tools;
use serde::{Deserialize, Serialize};

use crate::backup::run_in_shell;
use crate::kv;
use crate::raftctl::{run, run_expecting_failure, run_expecting_success};

#[derive(Clone, Serialize, Deserialize)]
struct Grant {
    cents: u64,
    total: u128,
    limits: StateMap<u32, f64>,
}

/// Writes a backup whose state is a map with this many grants. Its keys are pairs.
fn write_grants(file: &Path, count: u64) {
    let grant = |cents| Grant { cents, total: 7, limits: StateMap::new() };
    let mut grants = StateMap::from_iter((1..count).map(|number| (("acme".to_owned(), number), grant(number))));
    grants.insert(("big".to_owned(), 0), Grant { limits: StateMap::from([(1, f64::NAN)]), ..grant(u64::MAX) });
    let mut state = Vec::new();
    StateMap::save(grants, &mut state).expect("it can be saved");
    write_from_state(file, "test", &mut state.as_slice()).expect("a file");
}

#[test]
fn jq_reads_an_export_without_changing_a_value() {
    if tools::find("jq").is_none() {
        return;
    }
    let place = tempfile::tempdir().expect("a temporary directory");
    write_grants(&place.path().join("grants"), 4);
    let shell = |line| run_in_shell(place.path(), line);
    assert_eq!(shell("$0 export grants | jq -c ."), shell("$0 export grants"));
    let lines = shell("$0 export grants --lines | tee lines");
    assert_eq!(shell("jq -c . lines"), lines);
    assert_eq!(shell(r#"jq -s 'map(select(.key[0] == "acme").value.cents) | add' lines"#), "6\n");
    assert_eq!(shell(r#"jq -s 'map(.value.total."$i128") | add' lines"#), "28\n");
    assert_eq!(shell(r#"jq -r 'select(.key == ["big", 0]).value.cents' lines"#), format!("{}\n", u64::MAX));
}

#[test]
fn sizes_count_the_entries_of_each_collection() {
    use raft_actor::prelude::{ApplyContext, DateTimers, Feed, Outbox};

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Post {
        mail: Outbox<u8>,
        news: Feed<u8>,
        dates: DateTimers<u8>,
        users: StateMap<u8, u8>,
        count: u8,
    }

    let mut post = Post::default();
    let ctx = ApplyContext::for_test(1, std::time::Duration::ZERO);
    for item in 0..40 {
        post.mail.push(item, &ctx).expect("there is room");
        post.news.push(item, &ctx);
        post.dates.set(item, std::time::UNIX_EPOCH + std::time::Duration::from_secs(item.into()));
        post.users.insert(item, item);
    }
    let mut state = Vec::new();
    Post::save(post, &mut state).expect("it can be saved");
    let place = tempfile::tempdir().expect("a temporary directory");
    write_from_state(&place.path().join("post"), "test", &mut state.as_slice()).expect("a file");
    let printed = run_in_shell(place.path(), "$0 export post --sizes --json");
    let rows =
        Vec::from_iter(printed.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON")));
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| row["entries"].as_u64())),
        [Some(40), Some(40), Some(40), Some(40), None]
    );
    // The rest is the head of the struct.
    assert_eq!(rows.iter().filter_map(|row| row["bytes"].as_u64()).sum::<u64>(), state.len() as u64 - 1, "{printed}");
}

#[test]
fn running_node_is_exported_like_its_backup() {
    let cluster = kv::start(1);
    cluster.write_until_accepted("a.b", "1");
    let shell = |line: &str| {
        run_in_shell(
            &cluster.dir,
            &format!("umask 022; export TMPDIR=scratch; node={}; {line}", cluster.clients[0].base()),
        )
    };
    assert_eq!(shell(r#"mkdir scratch; $0 --node $node export --path 'values["a.b"]'"#), "\"1\"\n");
    let line = "{\"key\":\"a.b\",\"value\":\"1\"}\n";
    assert_eq!(shell("$0 --node $node export --path values --lines > lines; cat lines"), line);
    assert_eq!(shell("$0 --node $node backup - | $0 export - --path values --lines"), line);
    assert_eq!(shell("find scratch -type f; find lines -perm -004"), "", "no copy is left, and the output is private");
    assert!(shell("$0 --node $node export --possibly-old 2>&1").contains("is possibly old"));
    assert!(shell("! $0 --node $node export --path value 2>&1").contains("It has: values, ends"));
    assert!(shell("! $0 --node $node export --type cart 2>&1").contains("choose a part of it with --path"));
    for source in ["", "-"] {
        let refusal = shell(&format!("! TMPDIR=missing $0 --node $node export {source} 2>&1 < lines"));
        assert!(refusal.contains("Set $TMPDIR to a writable directory"), "{refusal}");
    }
}

#[test]
fn damaged_backup_prints_nothing_and_closed_pipe_is_no_failure() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let grants = place.path().join("grants");
    write_grants(&grants, 5_000);
    let first = run_in_shell(
        place.path(),
        "($0 export grants --lines 2>&1; echo $? > code) | head -n 1 | cut -c -18; cat code",
    );
    assert_eq!(first, "{\"key\":[\"acme\",1],\n0\n");

    let damaged = place.path().join("damaged");
    for intact in [grants, released("raft-actor/entities/tests/released/1/backup").into()] {
        let intact = fs::read(intact).expect("a file");
        let mut flipped = intact.clone();
        flipped[intact.len() - 30] ^= 1;
        for bytes in [&flipped, &intact[..intact.len() - 1], &intact[..intact.len() / 2], &[&intact[..], b"x"].concat()]
        {
            fs::write(&damaged, bytes).expect("a file");
            assert!(run_expecting_failure(&["export", &damaged.to_string_lossy(), "--lines"]).contains("at byte"));
        }
    }
}

fn released(path: &str) -> String {
    format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn released_backups_of_groups_are_exported() {
    for name in ["1", "2"] {
        let file = released(&format!("raft-examples/tests/released/{name}.backup"));
        assert_eq!(
            run_expecting_success(&["export", &file, "--path", "values"]),
            "{\"colour\":\"red\",\"shape\":\"round\"}\n"
        );
        let file = released(&format!("raft-actor/sqlite/tests/released/{name}/backup"));
        assert!(run_expecting_failure(&["export", &file]).contains("raft-sqlite export"));
    }
}

#[test]
fn released_backups_of_entities_are_exported_by_type_key_and_path() {
    let file = |name| released(&format!("raft-actor/entities/tests/released/{name}"));
    for (name, entities) in [("1/backup", 3), ("2/backup", 2), ("3/backup", 2), ("jobs/backup", 2)] {
        assert_eq!(run_expecting_success(&["export", &file(name)]).lines().count(), entities, "{name}");
    }
    let salvaged = run(&["export", &file("salvaged.backup")]);
    assert!(
        salvaged.status.success() && String::from_utf8_lossy(&salvaged.stderr).contains("salvaged"),
        "{salvaged:?}"
    );

    let file = file("1/backup");
    for (options, expected) in [
        (&["--entity", "key 0"][..], r#"{"type":"desk","key":"key 0","value":{"balance":2,"later":[]}}"#),
        (&["--path", "papers.bytes"], r#"{"type":"archive","key":"a","value":10}"#),
        (
            &["--type", "desk", "--path", "later.0.0", "--lines"],
            r#"{"type":"desk","entity":"key 1","key":0,"value":{"Add":10}}"#,
        ),
    ] {
        assert_eq!(run_expecting_success(&[&["export", &file], options].concat()).trim_end(), expected);
    }
    for (options, expected) in [
        (&["--type", "dask"][..], "The types with entities are: archive, desk"),
        (&["--type", "desk", "--entity", "a"], r#"no such entity with the key "a""#),
        (&["--path", "papers.event"], r#"no event in papers in the entity archive "a". It has: events_max, "#),
    ] {
        let message = run_expecting_failure(&[&["export", &file], options].concat());
        assert!(message.contains(expected), "{message}");
    }
}
