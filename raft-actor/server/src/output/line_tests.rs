//! Tests the lines of the log.

use log::Log;
use raft_actor::internal::ApplySpan;
use tracing::subscriber::with_default;

use super::*;
use crate::commands::default_filter;

/// Returns the lines that `work` logs, without their times.
fn logged(level: &str, work: impl FnOnce(LogFilter)) -> Vec<String> {
    let lines = LineSender { shared: Arc::default() };
    let (filter, subscriber) = subscriber(level, level.parse().expect("a filter"), lines.clone(), false);
    with_default(subscriber, || work(filter));
    let without_time =
        |line: &Vec<u8>| String::from_utf8_lossy(line).split_once(' ').expect("a time").1.trim().to_owned();
    lines.shared.lock_queue().waiting.iter().map(without_time).collect()
}

#[test]
fn line_begins_with_its_spans() {
    for level in [default_filter(true, "shop"), default_filter(false, "shop"), "shop=info".to_owned()] {
        let lines = logged(&level, |_| {
            tracing::info!(target: "shop", cents = 5, "paid");
            tracing::info_span!(target: "shop", "order", id = 7).in_scope(|| tracing::warn!(target: "shop", "late"));
            tracing::debug!(target: "shop", "hidden");
        });
        assert_eq!(lines, ["INFO shop: paid cents=5", "WARN order{id=7}: shop: late"], "{level}");
    }
}

/// The registry would lock, allocate and format for each command.
#[test]
fn apply_span_never_reaches_the_registry() {
    logged("trace", |_| assert!(tracing::error_span!(target: ApplySpan::TARGET, "apply").is_disabled()));
}

#[test]
fn record_of_log_keeps_its_level_and_target() {
    let lines = logged("shop=info", |filter| {
        let bridge = filter.bridge();
        for (target, level) in
            [("shop::mail", log::Level::Info), ("shop", log::Level::Debug), ("other", log::Level::Error)]
        {
            bridge.log(&log::Record::builder().target(target).level(level).args(format_args!("sent\x1b")).build());
        }
    });
    assert_eq!(lines, ["INFO shop::mail: sent\\x1b"]);
}

#[test]
fn options_follow_from_the_remedy_and_not_from_the_words() {
    let lines = logged("info", |_| {
        tracing::warn!(target: "raft_actor::host", remedy = Some(raft_actor::internal::Remedy::Join.logged()), "wiped");
        tracing::warn!(target: "raft_actor::host", "with an empty directory");
    });
    assert!(lines[0].ends_with("--join") && lines[1].ends_with("directory"), "{lines:?}");
}

#[test]
fn text_of_the_application_stays_on_its_line() {
    let key = "a\r\nERROR b\u{9b}2J";
    let lines = logged("info", |_| {
        tracing::info_span!(target: "shop", "order", %key).in_scope(|| tracing::info!(target: "shop", %key, "{key}"));
    });
    let shown = r"a\r\nERROR b\u{9b}2J";
    assert_eq!(lines, [format!("INFO order{{key={shown}}}: shop: {shown} key={shown}")]);
}

#[test]
fn backtrace_keeps_its_lines() {
    let lines = logged("info", |_| tracing::error!(target: raft_actor::internal::log::BACKTRACE_TARGET, "0: a\n1: b"));
    assert_eq!(lines, ["ERROR raft_actor::backtrace: 0: a\n1: b"]);
}
