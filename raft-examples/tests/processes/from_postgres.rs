//! The commands on the page for users of Postgres, with the real DuckDB.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::Command;

use raft_actor::Snapshot;
use raft_actor::backup::write_from_state;
use serde::{Deserialize, Serialize};

use crate::backup::run_in_shell;

const PAGE: &str = include_str!("../../../docs/guide/FROM_POSTGRES.md");

#[derive(Clone, Serialize, Deserialize)]
struct Customer {
    email: String,
    plan: String,
    cents: u64,
}

#[test]
fn export_is_summed_with_sql_and_becomes_text_for_copy() {
    if Command::new("duckdb").arg("--version").output().is_err() {
        // Do not use `eprintln!`, because the test runner hides its output when a test passes.
        let _ = writeln!(
            std::io::stderr(),
            "SKIPPED export_is_summed_with_sql_and_becomes_text_for_copy: there is no duckdb on the PATH"
        );
        return;
    }
    let customer = |email: &str, plan: &str, cents| Customer { email: email.into(), plan: plan.into(), cents };
    let customers = BTreeMap::from([
        (7_u64, customer("ada@example.org", "pro", 1 << 53)),
        (8, customer("bob\t\n\\.\n", "pro", 5)),
        (u64::MAX, customer("", "NaN", 0)),
    ]);
    let mut state = Vec::new();
    BTreeMap::save(BTreeMap::from([("customers".to_owned(), customers)]), &mut state).expect("it can be saved");
    let place = tempfile::tempdir().expect("a temporary directory");
    write_from_state(&place.path().join("monday.backup"), "billing", &mut state.as_slice()).expect("a file");

    let blocks = PAGE.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let script = format!("set -e\n{}cat customers.tsv", String::from_iter(blocks).replace("raftctl ", "$0 "));
    let expected = [
        "plan,cents\nNaN,0\npro,9007199254740997\n",
        "7\tada@example.org\tpro\t9007199254740992\n",
        "8\tbob\\t\\n\\\\.\\n\tpro\t5\n",
        "18446744073709551615\t\tNaN\t0\n",
    ];
    let expected = expected.concat();
    assert_eq!(run_in_shell(place.path(), &script), expected);
}
