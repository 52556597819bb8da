//! The manual's recipes for an export, with the real jq and DuckDB, and with the texts and keys that users have.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft_actor::Snapshot;
use raft_actor::backup::write_from_state;
use raft_test_support::tools;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backup::run_in_shell;
use crate::deployment_files::parts;

const GUIDE: &str = include_str!("../../../docs/guide/FROM_POSTGRES.md");
const REFERENCE: &str = include_str!("../../../docs/reference/RAFTCTL.md");

#[derive(Clone, Serialize, Deserialize)]
struct Customer {
    email: Option<String>,
    plan: String,
    cents: u64,
    items: BTreeMap<String, u32>,
}

fn customer(email: Option<&str>, plan: &str, cents: u64, item: &str) -> Customer {
    Customer { email: email.map(Into::into), plan: plan.into(), cents, items: [(item.into(), 1)].into() }
}

/// Returns the one block of shell commands on a page that has this word.
fn recipe(page: &str, word: &str) -> String {
    let blocks = Vec::from_iter(parts(page, "```sh\n", "```").into_iter().filter(|block| block.contains(word)));
    assert_eq!(blocks.len(), 1, "{word}");
    blocks[0].replace("raftctl ", "$0 ")
}

/// Runs a script beside a backup with these customers, and returns its output.
fn run<Key>(script: &str, customers: impl IntoIterator<Item = (Key, Customer)>) -> String
where
    Key: Clone + Ord + Serialize + DeserializeOwned + Send + 'static,
{
    let mut state = Vec::new();
    let billing = BTreeMap::from([("customers".to_owned(), BTreeMap::from_iter(customers))]);
    BTreeMap::save(billing, &mut state).expect("it can be saved");
    let place = tempfile::tempdir().expect("a temporary directory");
    write_from_state(&place.path().join("monday.backup"), "billing", &mut state.as_slice()).expect("a file");
    run_in_shell(place.path(), &format!("set -e\n{script}"))
}

fn has_tools() -> bool {
    tools::find("jq").is_some() && tools::find("duckdb").is_some()
}

#[test]
fn texts_of_users_change_no_sum() {
    if !has_tools() {
        return;
    }
    let sums = recipe(GUIDE, "duckdb");
    let dates = [(1, customer(None, "20-01-12", 1, "tea")), (2, customer(None, "20-01-12", 2, "Tea"))];
    assert_eq!(run(&sums, dates), "plan,cents\n20-01-12,3\n");

    let customers = [
        ("a\nb".to_owned(), customer(Some("\0\u{9b}"), "pro", u64::MAX, "tea")),
        ("$hex".to_owned(), customer(Some(""), "pro", 5, "Tea")),
        (String::new(), customer(None, "NaN", 0, "")),
    ];
    assert_eq!(run(&sums, customers.clone()), "plan,cents\nNaN,0\npro,18446744073709551620\n");
    let printed = run(&recipe(REFERENCE, "duckdb"), customers);
    assert!(printed.starts_with("\"$hex\"\n\"a\\nb\"\n") && printed.contains("18446744073709551620"), "{printed}");
}

/// Exports the customers as the guide says, and prints the text for `COPY`.
fn leaving() -> String {
    format!("({}) > sums\n{}cat customers.tsv", recipe(GUIDE, "duckdb"), recipe(GUIDE, "customers.tsv"))
}

#[test]
fn any_text_becomes_one_column_for_copy() {
    if !has_tools() {
        return;
    }
    let customers = [
        (7, customer(Some("ada@example.org"), "pro", 1 << 53, "")),
        (8, customer(Some("bob\t\r\n\\.\n"), "\\N", 9_000_000_000_000_000, "")),
        (u64::MAX, customer(None, "", 0, "")),
    ];
    let expected = [
        "7\tada@example.org\tpro\t9007199254740992\n",
        "8\tbob\\t\\r\\n\\\\.\\n\t\\\\N\t9000000000000000\n",
        "18446744073709551615\t\\N\t\t0\n",
    ];
    assert_eq!(run(&leaving(), customers), expected.concat());

    // `COPY` would take the escape of a NUL and these digits for a line break.
    let with_nul = [(1, customer(Some("\u{0}12"), "pro", 1, "")), (2, customer(None, "pro", 1, ""))];
    let refusal = run(&format!("exec 2>&1; trap 'echo code $?; exit 0' EXIT\n{}", leaving()), with_nul);
    assert_eq!(refusal, "Postgres cannot store the NUL in \"\\u000012\"\ncode 5\n");
}

#[test]
fn any_key_becomes_one_column_for_copy() {
    if !has_tools() {
        return;
    }
    let ada = || customer(Some("a"), "b", 1, "");
    let row = |key: &str| format!("{key}\ta\tb\t1\n");
    // A UUID is stored as its 16 bytes.
    let bytes = [Bytes::from_static(b"\x00\xff"), Bytes::from_static(&[0xab; 16])];
    assert_eq!(run(&leaving(), bytes.map(|key| (key, ada()))), row(r"\\x00ff") + &row(&"ab".repeat(16)));
    assert_eq!(run(&leaving(), [(("a\"\t".to_owned(), -7), ada())]), row(r#"["a\\"\\t",-7]"#));
    let map = BTreeMap::from([("$hex".to_owned(), true)]);
    assert_eq!(run(&leaving(), [(map, ada())]), row(r#"{"$$hex":true}"#));
}
