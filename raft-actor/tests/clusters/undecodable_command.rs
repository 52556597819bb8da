//! A committed command that this build cannot decode. The node reports it, and keeps doing everything that does not
//! need the state machine.

use std::time::Duration;

use raft_actor::client::RequestError;
use raft_actor::consensus::{Configuration, Entry, HardState, LogIndex, LogPosition, LogWrite, Payload, Term};
use raft_actor::log_storage::{GroupWrite, LogStorage, MemoryLog};
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupId, NodeId, QueueLimits, ReadError, WriteError};

use crate::groups::LastWordMachine;
use crate::support::single_host;

/// Returns the log of a cluster with one member that accepted a command of a newer build.
fn log_from_a_newer_build() -> MemoryLog {
    let first = Payload::Configuration(Box::new(Configuration::of_voters([(NodeId::from(1), "local:1")])));
    let second = Payload::Command(b"\xc1 no MessagePack begins like this"[..].into());
    let entries: Vec<Entry> = (1..)
        .zip([first, second])
        .map(|(index, payload)| Entry { position: LogPosition::new(Term::new(1), LogIndex::new(index)), payload })
        .collect();
    let mut log = MemoryLog::new();
    log.write(&[GroupWrite {
        group: GroupId::from(1),
        hard_state: Some(HardState { term: Term::new(1), vote: None, damage: None }),
        log: Some(LogWrite::Append(entries.into())),
    }])
    .expect("memory does not fail");
    log.sync().expect("memory does not fail");
    log
}

/// Makes more requests than the queue has capacity for, and more commands than the state machine gets at a time. So the
/// test fails if requests still take capacity after they were answered.
#[tokio::test]
async fn node_unable_to_apply_fails_callers_at_once() {
    let network = LocalNetwork::default();
    let limits = QueueLimits { requests_max: 16, ..QueueLimits::default() };
    let builder = single_host(&network).log_storage(log_from_a_newer_build()).allow_mixed_builds().queue_limits(limits);
    let host = builder.start(LastWordMachine::default()).await.expect("starts").with_timeout(Duration::from_secs(30));
    let note = "x".repeat(512 << 10);
    for _ in 0..40 {
        let error = host.write(note.clone()).await.expect_err("nothing is applied here");
        assert!(matches!(error, WriteError::CannotApply { index, .. } if index == LogIndex::new(2)), "{error}");
        assert!(!error.is_temporary(), "a program's retry loop has to end");
        let error = host.read(()).await.expect_err("the state is out of date");
        assert!(matches!(error, ReadError::CannotApply { .. }), "{error}");
        assert!(!error.is_temporary(), "a program's retry loop has to end");
    }
    host.watch().wait_for(|status| status.leader_id.is_none()).await.expect("it runs");
    let error = host.write(note).await.expect_err("nothing is applied here");
    assert!(!error.maybe_applied(), "no leader has taken it");
    host.shutdown().await;
}
