//! The user's code also runs in results, in `Drop` and in locks. A panic there stops no member, and the log explains it.

use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};

use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{Placement, WriteError};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracing::span;

use crate::support::PATIENCE;
use raft_test_support::warnings::Warnings;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Fault {
    None,
    InHandler,
    InSerialize,
    InDeserialize,
    /// The handler panics, and then the `Drop` of the half-changed state.
    InDrop,
    /// The handler takes [`METRICS`], and panics there or not.
    InLock(bool),
}

static METRICS: Mutex<()> = Mutex::new(());

/// The number of commands so far.
#[derive(Debug)]
struct Receipt(u64, Fault);

impl Serialize for Receipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        assert_ne!(self.1, Fault::InSerialize);
        (self.0, self.1).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Receipt {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (count, fault) = Deserialize::deserialize(deserializer)?;
        assert_ne!(fault, Fault::InDeserialize);
        Ok(Self(count, fault))
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Desk {
    count: u64,
    is_half_changed: bool,
}

impl Drop for Desk {
    fn drop(&mut self) {
        assert!(!self.is_half_changed);
    }
}

impl StateMachine for Desk {
    type Command = Fault;
    type Response = Receipt;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, fault: Fault) -> Receipt {
        self.count += 1;
        self.is_half_changed = fault == Fault::InDrop;
        let _metrics = matches!(fault, Fault::InLock(_)).then(|| METRICS.lock().unwrap());
        assert!(!matches!(fault, Fault::InHandler | Fault::InDrop | Fault::InLock(true)));
        Receipt(self.count, fault)
    }

    fn query(&self, (): ()) {}
}

fn alone() -> raft_actor::HostBuilder {
    let host = RaftHost::builder().node(1).in_memory().transport(LocalNetwork::default().transport(1));
    host.peers([(1, "local:1")]).found_if_empty().supervised()
}

fn count_lines(warnings: &Warnings, text: &str) -> usize {
    warnings.0.lock().unwrap().iter().filter(|line| line.contains(text)).count()
}

#[actix_rt::test]
async fn panic_in_a_forwarded_result_loses_only_that_result() {
    let cluster = LocalCluster::<Desk>::builder(3).supervised().start(Desk::default).await.unwrap();
    let leader = cluster.leader().await.status().node_id;
    let follower = cluster.node(leader.get() % 3 + 1).with_timeout(PATIENCE);
    follower.apply_once(Fault::None).await.unwrap();
    for fault in [Fault::InSerialize, Fault::InDeserialize] {
        assert!(matches!(follower.write(fault).await, Err(WriteError::UnreadableResponse { .. })), "{fault:?}");
    }
    assert!(matches!(follower.apply_once(Fault::InDeserialize).await, Err(WriteError::UnreadableResponse { .. })));
    assert!(matches!(follower.apply_once(Fault::InSerialize).await, Err(WriteError::Panicked { .. })));
    assert_eq!(follower.apply_once(Fault::None).await.unwrap().0, 5);
    cluster.assert_same_state().await;
    assert!(cluster.running().all(|raft| raft.status().cannot_apply.is_none()));
}

#[actix_rt::test]
async fn panic_in_the_drop_of_a_fork_stops_nothing() {
    let raft = alone().start(Desk::default()).await.unwrap().with_timeout(PATIENCE);
    assert!(matches!(raft.write(Fault::InDrop).await, Err(WriteError::Panicked { .. })));
    assert_eq!(raft.write(Fault::None).await.unwrap().0, 1);
}

#[actix_rt::test]
async fn log_names_a_poisoned_lock() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    let raft = alone().placement(Placement::current_thread()).start(Desk::default()).await.unwrap();
    for (panics, lines) in [(true, 0), (false, 1)] {
        assert!(raft.with_timeout(PATIENCE).write(Fault::InLock(panics)).await.is_err());
        assert_eq!(count_lines(&warnings, "has poisoned a lock"), lines);
    }
}

#[actix_rt::test]
async fn limit_of_versions_warns_that_nothing_is_supervised() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    for (builder, lines) in [(alone(), 0), (alone().commands_version_max(0), 1)] {
        let _raft = builder.placement(Placement::current_thread()).start(Desk::default()).await.unwrap();
        assert_eq!(count_lines(&warnings, "cannot begin supervision"), lines);
    }
}

#[actix_rt::test]
async fn build_whose_panics_abort_warns_in_its_check_and_at_its_start() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    for (builder, lines) in [(alone(), 0), (alone().assume_panics_abort(), 1)] {
        builder.check().unwrap();
        assert_eq!(count_lines(&warnings, "every panic ends its process"), lines);
        let _raft = builder.placement(Placement::current_thread()).start(Desk::default()).await.unwrap();
        assert_eq!(count_lines(&warnings, "every panic ends its process"), 2 * lines);
    }
}

/// Takes no backtrace until the sender of its channel is dropped.
struct SlowPrinter(Warnings, Mutex<Receiver<()>>);

impl tracing::Subscriber for SlowPrinter {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }
    fn event(&self, event: &tracing::Event<'_>) {
        if format!("{event:?}").contains("has this backtrace") {
            _ = self.1.lock().unwrap().recv();
        }
        self.0.event(event);
    }
    fn new_span(&self, span: &span::Attributes<'_>) -> span::Id {
        self.0.new_span(span)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[actix_rt::test]
async fn first_panic_at_a_place_has_a_backtrace_for_which_no_call_waits() {
    let warnings = Warnings::default();
    let (release, released) = channel();
    let _subscribed = tracing::subscriber::set_default(SlowPrinter(warnings.clone(), Mutex::new(released)));
    let raft = alone().start(Desk::default()).await.unwrap().with_timeout(PATIENCE);
    for key in ["first", "second"] {
        assert!(matches!(raft.once(Some(key)).apply_once(Fault::InHandler).await, Err(WriteError::Panicked { .. })));
    }
    drop(release);
    if std::env::var_os("RUST_BACKTRACE").is_none_or(|value| value != "0") {
        wait_until(|| count_lines(&warnings, "has this backtrace") > 0).await;
        raft.shutdown().await;
        assert_eq!(count_lines(&warnings, "has this backtrace"), 1);
        assert_eq!(count_lines(&warnings, "panics_beside_handlers::Desk as "), 1, "it shows the handler");
    }
}
