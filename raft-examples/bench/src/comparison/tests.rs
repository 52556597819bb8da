use clap::Parser;

use super::super::result_row::row_for_tests;
use super::*;

fn rows(ops_per_s: &[f64]) -> Vec<Row> {
    ops_per_s.iter().copied().map(row_for_tests).collect()
}

#[test]
fn runs_are_compared_pairwise() {
    let ratio =
        RatioRow::from_run_pairs("raft-actor/openraft", &rows(&[100.0, 400.0, 900.0]), &rows(&[50.0, 400.0, 300.0]));
    assert_eq!((ratio.min, ratio.median, ratio.max), (1.0, 2.0, 3.0));
    assert_eq!(ratio.cpu_median, 1.0);
}

#[test]
fn ratio_row_has_min_median_and_max() {
    let ratio = RatioRow::from_run_pairs("raft-actor/openraft", &rows(&[300.0]), &rows(&[200.0]));
    let json = serde_json::to_value(ratio).expect("a row is numbers and names");
    assert_eq!(json["system"], "ratio");
    for field in ["min", "median", "max"] {
        assert_eq!(json[field], 1.5, "{field}");
    }
}

#[test]
fn best_peer_placement_is_chosen_by_median() {
    let lucky_once = rows(&[10.0, 10.0, 1000.0]);
    let good = rows(&[90.0, 100.0, 110.0]);
    let (chosen, tried) = best_placement(vec![lucky_once, good, rows(&[50.0, 50.0, 50.0])]);
    assert_eq!(chosen.iter().map(|row| row.ops_per_s).collect::<Vec<_>>(), [90.0, 100.0, 110.0]);
    assert_eq!(tried.iter().map(|tried| tried.ops_per_s).collect::<Vec<_>>(), [10.0, 100.0, 50.0]);
}

#[test]
fn both_compared_systems_share_client_thread_or_neither() {
    assert!(Placement::all(ThreadLayout::One).contains(&Placement::WithClients));
    assert!(!Placement::all(ThreadLayout::Nodes).contains(&Placement::WithClients));
    for threads in [ThreadLayout::One, ThreadLayout::Nodes, ThreadLayout::Separate] {
        for workers in [1, 2, 16] {
            assert!(Placement::all(threads).contains(&Placement::Workers(workers)), "{threads:?}, {workers}");
        }
    }
}

fn options(arguments: &[&str]) -> RaftBench {
    RaftBench::try_parse_from([&["raft-bench", "--peer", "openraft"], arguments].concat()).expect("valid")
}

#[cfg(not(feature = "openraft"))]
#[tokio::test]
async fn build_without_peer_support_gives_advice() {
    let compared = compare(&options(&[]), ComparedSystem::Openraft, &mut Report::new(true)).await;
    let refused = compared.expect_err("it is not built in").to_string();
    assert!(refused.contains("cargo build --profile full -p raft-examples --features openraft"), "{refused}");
}

#[cfg(feature = "openraft")]
#[tokio::test]
async fn unsupported_comparisons_are_refused() {
    let compared = compare(&options(&["--transport", "tcp"]), ComparedSystem::Openraft, &mut Report::new(true)).await;
    let refused = compared.expect_err("openraft has no transport");
    assert!(matches!(refused, BenchError::PeerInMemoryOnly), "{refused}");
}
