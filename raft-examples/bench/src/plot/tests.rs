use super::super::result_row::row_for_tests;
use super::*;

/// Returns a row as `--json` prints it, with some fields changed.
fn json_row(changes: &serde_json::Value) -> String {
    let mut row = serde_json::to_value(row_for_tests(1000.0)).expect("a row is numbers and names");
    for (field, value) in changes.as_object().expect("fields") {
        row[field] = value.clone();
    }
    row.to_string()
}

fn comparison_json_lines() -> String {
    let rows = [
        serde_json::json!({"clients": 64, "threads": "nodes", "ops_per_s": 640.0}),
        serde_json::json!({"clients": 64, "system": "openraft", "threads": "nodes", "workers": 16}),
        serde_json::json!({"clients": 1, "threads": "nodes", "ops_per_s": 10.0}),
        serde_json::json!({"clients": 1, "system": "openraft", "threads": "one", "workers": 1}),
    ];
    let mut text = rows.iter().map(json_row).collect::<Vec<_>>();
    text.insert(2, r#"{"system":"ratio","clients":64,"min":1.0,"median":1.5,"max":2.0}"#.to_owned());
    text.join("\n")
}

#[test]
fn comparison_plots_one_series_per_system() {
    let chart = Chart::from_json_lines(&comparison_json_lines(), PlotAxis::Clients).expect("rows of throughput");
    assert_eq!(chart.series.iter().map(|series| series.label.as_str()).collect::<Vec<_>>(), ["raft-actor", "openraft"]);
    assert_eq!(chart.conditions, "in memory, local, 3 nodes, 16 bytes, threads: nodes");
    let points = chart.series[0].rows.values().map(|row| (row.clients, row.ops_per_s)).collect::<Vec<_>>();
    assert_eq!(points, [(1, 10.0), (64, 640.0)]);
}

#[test]
fn series_are_labelled_by_differing_fields() {
    let rows = [serde_json::json!({"threads": "one"}), serde_json::json!({"threads": "nodes", "batch": 4})];
    let chart = Chart::from_json_lines(&rows.iter().map(json_row).collect::<Vec<_>>().join("\n"), PlotAxis::Clients)
        .expect("rows of throughput");
    let labels = chart.series.iter().map(|series| series.label.as_str()).collect::<Vec<_>>();
    assert_eq!(labels, ["raft-actor, threads: one", "raft-actor, batches of 4, threads: nodes"]);
    assert_eq!(chart.conditions, "in memory, local, 3 nodes, 16 bytes");
}

#[test]
fn axis_field_does_not_split_series() {
    let rows = [(1, 64), (3, 64), (1, 256), (3, 256)];
    let rows = rows.map(|(nodes, clients)| json_row(&serde_json::json!({"nodes": nodes, "clients": clients})));
    let part = json_row(&serde_json::json!({"nodes": 1, "until_s": 1.0}));
    let chart =
        Chart::from_json_lines(&[rows.join("\n"), part].join("\n"), PlotAxis::Nodes).expect("rows of throughput");
    let labels = chart.series.iter().map(|series| series.label.as_str()).collect::<Vec<_>>();
    assert_eq!(labels, ["raft-actor, 64 clients", "raft-actor, 256 clients"]);
    assert_eq!(chart.conditions, "in memory, local, 16 bytes, threads: one");
    assert_eq!(chart.series[0].rows.keys().copied().collect::<Vec<_>>(), [1, 3]);
}

#[test]
fn zero_reads_appear_on_the_reads_axis() {
    let rows = [0, 50, 100].map(|reads| json_row(&serde_json::json!({"reads": reads})));
    let chart = Chart::from_json_lines(&rows.join("\n"), PlotAxis::Reads).expect("rows of throughput");
    assert!(svg::draw_throughput(&chart).expect("it can be drawn").contains("\n50\n"));
}

#[test]
fn invalid_row_is_refused_with_line_number() {
    let refused = Chart::from_json_lines(&format!("{}\nno json", json_row(&serde_json::json!({}))), PlotAxis::Clients)
        .expect_err("the second line");
    assert!(refused.contains("line 2"), "{refused}");
    assert!(Chart::from_json_lines("", PlotAxis::Clients).is_err());
    assert!(Chart::from_json_lines(r#"{"system":"ratio"}"#, PlotAxis::Clients).is_err());
}

#[test]
fn each_file_gives_throughput_and_latency_plots() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("rows.jsonl");
    fs::write(&file, comparison_json_lines()).expect("the directory takes files");
    let pictures = draw(&[file], &directory.path().join("new"), PlotAxis::Clients).expect("it can be drawn");
    let names = pictures.iter().map(|path| path.file_name().expect("it has one").to_string_lossy()).collect::<Vec<_>>();
    assert_eq!(names, ["rows-throughput.svg", "rows-latency.svg"]);
    let pictures = pictures.iter().map(|path| fs::read_to_string(path).expect("it was written")).collect::<Vec<_>>();
    for label in ["raft-actor", "openraft", "operations per second", "64"] {
        assert!(pictures[0].contains(&format!("\n{label}\n")), "{label} in {}", pictures[0]);
    }
    for label in ["raft-actor: p50", "raft-actor: p99", "openraft: p50", "openraft: p99"] {
        assert!(pictures[1].contains(&format!("\n{label}\n")), "{label} in {}", pictures[1]);
    }
}
