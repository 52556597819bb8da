//! Tests the lines of the log.

use log::Log;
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

fn apply(index: u64, replay: bool) -> tracing::Span {
    let node = 2_u64;
    let group = 1_u64;
    tracing::error_span!(target: "raft_actor::apply", "apply", node, group, index, replay)
}

#[test]
fn line_begins_with_its_spans() {
    for level in [default_filter(true, "shop"), default_filter(false, "shop"), "shop=info".to_owned()] {
        let lines = logged(&level, |_| {
            (0..100).for_each(|index| apply(index, true).in_scope(|| ()));
            apply(100, true).in_scope(|| tracing::info!(target: "shop", cents = 5, "paid"));
            let waiting = apply(101, false);
            tracing::info!(target: "shop", "between");
            let _inside = waiting.enter();
            tracing::info_span!(target: "shop", "order", id = 7).in_scope(|| tracing::warn!(target: "shop", "late"));
            tracing::debug!(target: "shop", "hidden");
        });
        let expected = [
            "INFO apply{node=2 group=1 index=100 replay=true}: shop: paid cents=5",
            "INFO shop: between",
            "WARN apply{node=2 group=1 index=101 replay=false}:order{id=7}: shop: late",
        ];
        assert_eq!(lines, expected, "{level}");
    }
}

/// The registry is the part that locks, allocates and formats.
#[test]
fn apply_span_never_reaches_the_registry() {
    logged("trace", |_| {
        for index in 0..100 {
            assert!(apply(index, false).in_scope(|| tracing::Span::current().is_none()), "{index}");
        }
    });
}

#[test]
fn apply_span_ends_with_a_panic_and_takes_later_values() {
    let lines = logged("info", |_| {
        let panics = || apply(1, false).in_scope(|| std::panic::resume_unwind(Box::new(())));
        std::panic::catch_unwind(panics).expect_err("it panics");
        let many: Vec<_> = (2..9).map(|index| apply(index, false)).collect();
        many[0].clone().record("replay", true);
        for span in [&many[0], &many[6]] {
            span.in_scope(|| tracing::info!(target: "shop", "paid"));
        }
    });
    let expected = ["index=2 replay=true", "index=8 replay=false"];
    assert_eq!(lines, expected.map(|fields| format!("INFO apply{{node=2 group=1 {fields}}}: shop: paid")));
}

#[test]
fn record_of_log_keeps_its_level_and_target() {
    let lines = logged("shop=info", |filter| {
        let bridge = filter.bridge();
        let _inside = apply(7, false).entered();
        for (target, level) in
            [("shop::mail", log::Level::Info), ("shop", log::Level::Debug), ("other", log::Level::Error)]
        {
            bridge.log(&log::Record::builder().target(target).level(level).args(format_args!("sent\x1b")).build());
        }
    });
    assert_eq!(lines, ["INFO apply{node=2 group=1 index=7 replay=false}: shop::mail: sent\\x1b"]);
}

#[test]
fn options_follow_from_the_remedy_and_not_from_the_words() {
    let lines = logged("info", |_| {
        tracing::warn!(target: "raft_actor::host", remedy = Some(raft_actor::extension::Remedy::Join.logged()), "wiped");
        tracing::warn!(target: "raft_actor::host", "with an empty directory");
    });
    assert!(lines[0].ends_with("--join") && lines[1].ends_with("directory"), "{lines:?}");
}
