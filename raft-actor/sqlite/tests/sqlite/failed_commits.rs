//! A limit for the size of files keeps SQLite from committing one command of a batch.
#![cfg(unix)]

use std::process::Command;

use raft_actor::internal::recovery::recover_past_fatal_entry;

use crate::cluster::{Cluster, command, with_schema};

const TEST: &str = "failed_commits::database_has_exactly_the_acknowledged_rows_after_a_recovery";
/// Set in the process that has the limit.
const LIMITED: &str = "RAFT_TEST_HAS_FILE_LIMIT";

#[actix_rt::test]
async fn database_has_exactly_the_acknowledged_rows_after_a_recovery() {
    if std::env::var_os(LIMITED).is_none() {
        // The limit is 8 MiB, in blocks of 512 bytes.
        let script = format!("trap '' XFSZ; ulimit -f 16384; {LIMITED}=1 exec \"$0\" --exact {TEST}");
        let program = std::env::current_exe().expect("a path");
        let output = Command::new("sh").args(["-c", &script]).arg(program).output().expect("it starts");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("1 passed"), "{printed}");
        return;
    }
    let build = with_schema("CREATE TABLE files (id INTEGER PRIMARY KEY, body)");
    // A refused command makes SQLite commit the earlier ones inside `apply`. Otherwise their shared commit fails.
    for last in ["1, 'refused'", "4, ''"] {
        let mut cluster = Cluster::new(1);
        cluster.restart(1, build).await;
        cluster.must("INSERT INTO files VALUES (1, zeroblob(7500000))").await;
        let batch =
            ["2, ''", "3, zeroblob(1200000)", last].map(|row| command(&format!("INSERT INTO files VALUES ({row})")));
        let outcomes = cluster.node(1).write_many(batch).await;
        assert!(outcomes[1..].iter().all(Result::is_err), "{outcomes:?}");
        assert!(outcomes[0].is_ok() || !last.contains("refused"), "{outcomes:?}");
        cluster.hosts.stop(1).await;

        recover_past_fatal_entry(cluster.hosts.data_dir(1), &[], &[]).expect("the entry was never applied");
        cluster.restart(1, build).await;
        assert_eq!(cluster.select("SELECT id FROM files").await, if outcomes[0].is_ok() { "1, 2" } else { "1" });
        cluster.hosts.shut_down().await;
    }
}
