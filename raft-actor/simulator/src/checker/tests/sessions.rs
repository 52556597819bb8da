//! Commands of sessions: each is applied once, and none after its session was forgotten.

use bytes::Bytes;
use raft_actor::consensus::{Input, ProposalId};

use super::assert_violation;
use super::model_cluster::ModelCluster;
use crate::checker::Verdict;

pub(super) const MAY_OPEN: u8 = 1;
pub(super) const KEEP_ALIVE: u8 = 2;
const LIFETIME_MS: u32 = 100;

/// Returns a command of a client with the header that the leader adds.
pub(super) fn session_command(client: &str, time_ms: u64, flags: u8, sequence: u64, acknowledged: u64) -> Bytes {
    let mut framed = vec![1];
    framed.extend_from_slice(&time_ms.to_le_bytes());
    framed.extend_from_slice(&LIFETIME_MS.to_le_bytes());
    framed.push(flags);
    framed.extend_from_slice(&sequence.to_le_bytes());
    framed.extend_from_slice(&acknowledged.to_le_bytes());
    framed.push(u8::try_from(client.len()).expect("a short name"));
    framed.extend_from_slice(client.as_bytes());
    framed.extend_from_slice(b"pay");
    framed.into()
}

impl ModelCluster {
    /// Commits a command. The state machines apply it in any case, because they ignore sessions.
    pub(super) fn commit_command(&mut self, command: Bytes) -> Verdict {
        self.request(1, |id| Input::Propose { id: ProposalId(id), commands: vec![command].into() })?;
        self.deliver_all()
    }
}

#[test]
fn duplicate_command_applied_twice_is_caught() {
    let mut cluster = ModelCluster::led_by_1();
    cluster.commit_command(session_command("till-7", 5, MAY_OPEN, 1, 0)).unwrap();
    cluster.commit_command(session_command("till-8", 5, MAY_OPEN, 1, 0)).unwrap();
    cluster.commit_command(session_command("till-7", 6, 0, 2, 0)).unwrap();
    assert_violation(cluster.commit_command(session_command("till-7", 7, MAY_OPEN, 1, 0)), "once_in_a_session");
}

#[test]
fn acked_command_is_still_a_duplicate() {
    let mut cluster = ModelCluster::led_by_1();
    cluster.commit_command(session_command("till-7", 5, MAY_OPEN, 1, 0)).unwrap();
    cluster.commit_command(session_command("till-7", 6, 0, 2, 1)).unwrap();
    assert_violation(cluster.commit_command(session_command("till-7", 7, MAY_OPEN, 1, 0)), "forgotten_is_not_applied");
}

#[test]
fn expired_session_is_not_renewed() {
    let mut cluster = ModelCluster::led_by_1();
    cluster.commit_command(session_command("till-7", 5, MAY_OPEN, 1, 0)).unwrap();
    cluster.commit_command(session_command("till-7", 105, 0, 2, 0)).unwrap();
    // Log time never decreases, whatever time a leader puts into a command.
    cluster.commit_command(session_command("till-7", 7, 0, 3, 0)).unwrap();
    assert_violation(cluster.commit_command(session_command("till-7", 206, 0, 4, 0)), "forgotten_is_not_applied");
}

#[test]
fn session_keeps_a_longer_lifetime_from_revision_5_on() {
    let third_command = |revision: u8, time_ms| {
        let mut cluster = ModelCluster::led_by_1();
        cluster.commit_command(vec![2, 0, 0, 0, 0, revision, 0, 0, 0].into()).unwrap();
        let mut first = session_command("till-7", 5, MAY_OPEN, 1, 0).to_vec();
        first[9..13].copy_from_slice(&(10 * LIFETIME_MS).to_le_bytes());
        cluster.commit_command(first.into()).unwrap();
        cluster.commit_command(session_command("till-7", 6, 0, 2, 0)).unwrap();
        cluster.commit_command(session_command("till-7", time_ms, 0, 3, 0))
    };
    third_command(5, 1_005).unwrap();
    assert_violation(third_command(5, 1_006), "forgotten_is_not_applied");
    assert_violation(third_command(4, 107), "forgotten_is_not_applied");
}

#[test]
fn false_session_expiry_is_caught() {
    let mut cluster = ModelCluster::led_by_1();
    cluster.commit_command(session_command("till-7", 5, MAY_OPEN, 1, 0)).unwrap();
    assert_violation(cluster.checker.check_session_expired("till-7", 1), "who_is_forgotten_was_silent");
    assert!(cluster.commit_command(session_command("till-8", 5, 0, 7, 0)).is_err(), "it is unknown, but was applied");
    cluster.checker.check_session_expired("till-8", 7).unwrap();
}

/// The command may have been applied before its client's session was evicted. The leader must keep members from
/// treating it as a new command.
#[test]
fn evicted_client_reopening_too_early_is_caught() {
    let evicted = || {
        let mut cluster = ModelCluster::led_by_1();
        cluster.commit_command(session_command("small", 5, MAY_OPEN, 1, 0)).unwrap();
        cluster.commit_command(session_command("large", 6, MAY_OPEN, 1, 0)).unwrap();
        let index = cluster.checker.committed().index;
        cluster.checker.answered(index, || 65 << 20);
        cluster
    };
    assert_violation(
        evicted().commit_command(session_command("small", 7, MAY_OPEN, 1, 0)),
        "evicted_does_not_begin_again",
    );
    assert_violation(evicted().commit_command(session_command("small", 7, 0, 1, 0)), "forgotten_is_not_applied");
    evicted().commit_command(session_command("small", 7 + u64::from(LIFETIME_MS), MAY_OPEN, 1, 0)).unwrap();
}
