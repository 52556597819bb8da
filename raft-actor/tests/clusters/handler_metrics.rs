//! The metrics of handlers, and the debug events of calls. The tests run in virtual time.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft_actor::internal::clock::Clock;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use tracing::Instrument;

use crate::support::{host_on_disk, host_on_this_thread, in_virtual_time, local_peers};

#[replicated]
#[derive(Default)]
struct Purse {
    coins: u8,
    refills: Timers<purse::Add>,
}

#[handlers]
impl Purse {
    fn add(&mut self) {
        self.coins += 1;
    }

    fn take(&mut self, ctx: &mut ApplyContext<'_>) -> Result<(), ()> {
        self.coins = self.coins.checked_sub(1).ok_or(())?;
        self.refills.set(purse::Add, Duration::from_secs(60), ctx);
        Ok(())
    }

    fn coins(&self) -> u8 {
        self.coins
    }
}

/// Returns how often a handler has run, and how often it has failed.
fn counts(raft: &RaftHandle<Purse>, handler: &str, kind: &str) -> [Option<u64>; 2] {
    let metrics = raft_actor::Metrics::of(&raft.admin()).to_string();
    let labels = format!(r#"actor="Purse",handler="{handler}",kind="{kind}"}}"#);
    ["raft_handler_duration_seconds_count{", "raft_handler_errors_total{"].map(|name| {
        let line = metrics.lines().find(|line| line.starts_with(name) && line.contains(&labels))?;
        line.rsplit(' ').next()?.parse().ok()
    })
}

#[test]
fn each_run_of_a_handler_counts_once_in_spite_of_its_rehearsal() {
    in_virtual_time(async {
        let raft = host_on_this_thread(&LocalNetwork::default(), 1, 1).start(Purse::default()).await.expect("starts");
        raft.add().await.expect("served");
        for expected in [Ok(()), Err(()), Err(())] {
            assert_eq!(raft.take().await.expect("served"), expected);
        }
        Clock::start().sleep(Duration::from_secs(70)).await;
        assert_eq!(raft.coins().await.expect("served"), 1);
        assert_eq!(counts(&raft, "add", "command"), [Some(1), Some(0)]);
        assert_eq!(counts(&raft, "take", "command"), [Some(3), Some(2)]);
        assert_eq!(counts(&raft, "refills", "timer"), [Some(1), Some(0)]);
        assert_eq!(counts(&raft, "coins", "query"), [Some(1), Some(0)]);
    });
}

#[actix_rt::test]
async fn replay_counts_no_error_again() {
    let place = tempfile::tempdir().expect("a directory");
    let start = async || {
        let host = host_on_disk(&LocalNetwork::default(), place.path(), 1).peers(local_peers([1])).found_if_empty();
        host.allow_mixed_builds().start(Purse::default()).await.expect("starts")
    };
    let raft = start().await;
    assert_eq!(raft.take().await.expect("served"), Err(()));
    raft.shutdown().await;
    let raft = start().await;
    raft.add().await.expect("served");
    assert_eq!(counts(&raft, "take", "command"), [None, None]);
    assert_eq!(counts(&raft, "add", "command"), [Some(1), Some(0)]);
    raft.shutdown().await;
}

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl io::Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn call_leaves_one_event_in_the_span_of_its_caller() {
    let lines = Lines::default();
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).with_ansi(false);
    let _default = tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish());
    in_virtual_time(async {
        let raft = host_on_this_thread(&LocalNetwork::default(), 1, 1).start(Purse::default()).await.expect("starts");
        let route = async {
            let added = raft.call_stamped(purse::Add).await.expect("served");
            raft.coins().await.expect("served");
            raft.once(Some("key")).call(purse::Take).await.expect("served").expect("it has a coin");
            added.index
        };
        let index = route.instrument(tracing::debug_span!("route")).await;
        let text = String::from_utf8(lines.0.lock().expect("no panic").clone()).expect("text");
        let events = Vec::from_iter(text.lines().filter(|line| line.contains("a call has ended")));
        let [command, query, with_key] = events[..] else { panic!("{events:?}") };
        assert!(events.iter().all(|event| event.contains(" route: ") && event.contains(" took=")), "{events:?}");
        assert!(command.contains(r#"handler="add""#) && command.ends_with(&format!("index={index}")), "{command}");
        assert!(query.contains(r#"handler="coins""#) && !query.contains("index="), "{query}");
        assert!(with_key.contains(r#"handler="take""#) && with_key.contains("index="), "{with_key}");
    });
}
