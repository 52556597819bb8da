//! The calls to an address keep their order, and none fails in silence. The simulator adds the faults of networks and disks.

use actix::Message;
use futures_util::future::join_all;
use raft_actor::handle::{Ask, Call, Metrics};
use raft_actor::messages::HandlesCommand;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{LocalClusterBuilder, Placement, QueueLimits, Write, WriteError};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};

use crate::support::PATIENCE;
use raft_test_support::warnings::Warnings;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Chat(Vec<String>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Say(String);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<String>")]
struct Lines;

impl Update<Say> for Chat {
    fn update(&mut self, Say(line): Say, _: &mut ApplyContext<'_>) -> usize {
        assert_ne!(line, "panic");
        self.0.push(line);
        self.0.len()
    }
}

impl Answer<Lines> for Chat {
    fn answer(&self, _: Lines, _: &QueryContext) -> Vec<String> {
        self.0.clone()
    }
}

replicated_actor!(Chat { commands { say: Say } queries { lines: Lines } });

fn builder(nodes: u64) -> LocalClusterBuilder {
    LocalCluster::<Chat>::builder(nodes).stop_grace(PATIENCE)
}

async fn start(builder: LocalClusterBuilder) -> LocalCluster<Chat> {
    let cluster = builder.start(Chat::default).await.unwrap();
    cluster.leader().await;
    cluster
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

#[actix_rt::test]
async fn shutdown_applies_queued_calls_at_any_revision() {
    for (builder, count) in [(builder(3), 3_000), (builder(3).commands_version_max(0), 15)] {
        let cluster = start(builder).await;
        let leader = cluster.leader().await;
        let other = cluster.node(leader.status().node_id.get() % 3 + 1);
        numbers(count).into_iter().for_each(|line| leader.clone().addr().do_send(Call(Say(line))));
        leader.shutdown().await;
        assert_eq!(other.with_timeout(PATIENCE).ask(Lines).await.unwrap(), numbers(count));
    }
}

#[actix_rt::test]
async fn order_is_that_of_sending_and_not_of_awaiting() {
    let cluster = start(builder(1)).await;
    let chat = cluster.node(1).addr();
    let sent = Vec::from_iter(numbers(200).into_iter().map(|line| chat.send(Call(Say(line)))));
    assert_eq!(chat.send(Ask(Lines)).await.unwrap().unwrap(), numbers(200));
    assert!(join_all(sent).await.into_iter().map(|count| count.unwrap().unwrap()).eq(1..=200));
}

#[actix_rt::test]
async fn failures_are_reported_and_stop_no_later_call() {
    let warnings = Warnings::default();
    let limits = QueueLimits { command_bytes_max: 500, ..QueueLimits::default() };
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    let host = RaftHost::builder()
        .node(1)
        .in_memory()
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty();
    let raft = host
        .placement(Placement::current_thread())
        .supervised()
        .queue_limits(limits)
        .start(Chat::default())
        .await
        .unwrap();
    let chat = raft.addr();
    let large = "x".repeat(500);
    for line in ["0", "1", "panic", "2", &large, "3"] {
        chat.do_send(Call(Say(line.into())));
    }
    chat.do_send(Write(Chat::wrap_command(Say(large))));
    assert!(matches!(chat.send(Call(Say("panic".into()))).await.unwrap(), Err(WriteError::Panicked { .. })));
    assert_eq!(chat.send(Ask(Lines)).await.unwrap().unwrap(), numbers(4));
    let metrics = Metrics::of(&raft.admin()).to_string();
    assert!(
        metrics.lines().any(|line| line.starts_with("raft_failed_messages_total") && line.ends_with(" 4")),
        "{metrics}"
    );
    let lines = warnings.0.lock().unwrap().clone();
    // The two large messages fail together, so only the first is logged.
    let logged = Vec::from_iter(lines.iter().filter(|line| line.contains("do_send") && line.contains("at most 500")));
    assert!(logged.len() == 1 && logged[0].contains("Say"), "{lines:?}");
}

#[actix_rt::test]
async fn waiting_calls_are_limited() {
    let mut cluster = start(builder(2).queue_limits(QueueLimits { requests_max: 4, ..QueueLimits::default() })).await;
    cluster.stop(2).await;
    let chat = cluster.node(1).addr();
    numbers(4).into_iter().for_each(|line| chat.do_send(Call(Say(line))));
    assert!(matches!(chat.send(Call(Say("more".into()))).await.unwrap(), Err(WriteError::Overloaded { .. })));
}

#[actix_rt::test]
async fn first_call_raises_the_revision_of_an_existing_group() {
    let data = tempfile::tempdir().unwrap();
    let old = start(builder(1).data_dir(data.path()).commands_version_max(0)).await;
    old.node(1).with_timeout(PATIENCE).call(Say("0".into())).await.unwrap();
    old.shutdown().await;
    let cluster = start(builder(1).data_dir(data.path()).allow_mixed_builds()).await;
    let raft = cluster.node(1).with_timeout(PATIENCE);
    assert_eq!((raft.call(Say("1".into())).await.unwrap(), raft.status().revision), (2, 0));
    raft.addr().do_send(Call(Say("2".into())));
    wait_until(|| raft.status().revision == raft_actor::revision::ORDERED_CALLS).await;
}

#[actix_rt::test]
async fn backlog_at_an_old_revision_is_served_with_one_warning() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    let host = RaftHost::builder()
        .node(1)
        .in_memory()
        .transport(LocalNetwork::default().transport(1))
        .peers([(1, "local:1")])
        .found_if_empty();
    let raft =
        host.placement(Placement::current_thread()).commands_version_max(0).start(Chat::default()).await.unwrap();
    for total in [2_000, 4_000] {
        numbers(2_000).into_iter().for_each(|line| raft.addr().do_send(Call(Say(line))));
        assert_eq!(raft.addr().send(Ask(Lines)).await.unwrap().unwrap().len(), total);
    }
    assert_eq!(warnings.0.lock().unwrap().iter().filter(|line| line.contains("lose their order")).count(), 1);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it sleeps in virtual time")]
fn new_group_orders_calls_without_its_late_founder() {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    actix_rt::System::with_tokio_rt(paused).block_on(async {
        let network = LocalNetwork::default();
        let founders = join_all([1, 2, 3].map(async |id| {
            let host = RaftHost::builder().node(id).in_memory().transport(network.transport(id));
            let host = host.peers([(1, "local:1"), (2, "local:2"), (3, "local:3")]).found_if_empty();
            host.placement(Placement::current_thread()).start(Chat::default()).await.unwrap()
        }))
        .await;
        while founders.iter().any(|founder| founder.status().last_log_index == LogIndex::ZERO) {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        network.isolate(3);
        let raft = founders[0].with_timeout(PATIENCE);
        assert_eq!((raft.call(Say("0".into())).await.unwrap(), raft.status().revision), (1, 0));
        numbers(200).into_iter().skip(1).for_each(|line| raft.addr().do_send(Call(Say(line))));
        assert_eq!(raft.addr().send(Ask(Lines)).await.unwrap().unwrap(), numbers(200));
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert_eq!(raft.status().revision, raft_actor::revision::ORDERED_CALLS);
    });
}

/// Version 0.1.3 has released this result, and no further bounds.
fn _handler_of_calls<S: HandlesCommand<M>, M: Message>(
    result: <raft_actor::Gateway<S> as actix::Handler<Call<M>>>::Result,
) -> actix::ResponseFuture<Result<M::Result, WriteError>> {
    result
}

/// Its clones take as long as those of a large state.
#[replicated(handwritten(Clone))]
#[derive(Default)]
struct Large(u64);

impl Clone for Large {
    fn clone(&self) -> Self {
        std::thread::sleep(std::time::Duration::from_millis(150));
        Self(self.0)
    }
}

#[handlers]
impl Large {
    fn count(&mut self, is_bad: bool) -> u64 {
        self.0 += 1;
        assert!(!is_bad);
        self.0
    }
}

/// The clones for all panics together take longer than the timeout of a call.
#[actix_rt::test]
async fn burst_of_panics_fails_no_other_call_of_the_address() {
    let cluster = LocalCluster::<Large>::start(1).await.unwrap();
    cluster.node(1).with_timeout(PATIENCE).count(false).await.unwrap();
    let address = cluster.node(1).addr();
    let outcomes = join_all((0..60).map(|at| address.send(Call(large::Count { is_bad: at % 4 != 0 })))).await;
    let has_failed = |error: &WriteError| matches!(error, WriteError::Panicked { .. } | WriteError::Overloaded { .. });
    let good = outcomes.into_iter().map(Result::unwrap).filter(|outcome| !outcome.as_ref().is_err_and(has_failed));
    assert_eq!(Vec::from_iter(good.map(Result::unwrap)), Vec::from_iter(2..=16));
}
