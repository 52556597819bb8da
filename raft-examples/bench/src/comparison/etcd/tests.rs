use clap::Parser;

use super::*;

async fn error_message(arguments: &[&str]) -> String {
    let options = [&["raft-bench", "--peer", "etcd"], arguments].concat();
    let options = RaftBench::try_parse_from(options).expect("valid");
    compare(&options, &mut Report::new(true)).await.expect_err("it does not run").to_string()
}

#[cfg(not(feature = "etcd"))]
#[tokio::test]
async fn build_without_etcd_support_gives_advice() {
    let refused = error_message(&[]).await;
    assert!(refused.contains("cargo build --profile full -p raft-examples --features etcd"), "{refused}");
}

#[cfg(feature = "etcd")]
#[tokio::test]
async fn missing_etcd_gives_advice() {
    let refused = error_message(&["--etcd", "/nowhere/etcd"]).await;
    for part in ["/nowhere/etcd", "etcd-server", "--etcd PROGRAM"] {
        assert!(refused.contains(part), "{part} in {refused}");
    }
}
