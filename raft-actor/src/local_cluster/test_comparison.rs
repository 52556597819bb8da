//! Fails a test whose nodes have applied a command differently.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use raft_actor_core::Role;

use crate::handle::RaftAdmin;
use crate::state_machine::guard::CommandComparison;

/// Time between two looks at the members, while a cluster ends.
const LOOK_EVERY: Duration = Duration::from_millis(1);
/// How long the end of a cluster waits for members that have yet to apply the last command, and how long for a state check.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The comparison of a cluster in a test. **It panics when it is dropped**, if it has found a difference.
#[derive(Debug)]
pub struct TestComparison {
    commands: Arc<CommandComparison>,
    /// What a state check at the end has found.
    last_difference: OnceLock<String>,
}

impl TestComparison {
    /// How long a member may spend on the digests of single commands between two state checks, by default.
    pub const TIME_MAX: Duration = Duration::from_millis(300);

    /// Returns `None` if there is no time for a comparison, which turns it off.
    pub fn new(time_max: Duration) -> Option<Self> {
        let new = || Self { commands: CommandComparison::new(time_max), last_difference: OnceLock::new() };
        (!time_max.is_zero()).then(new)
    }

    /// Returns what the hosts share.
    pub fn commands(&self) -> &Arc<CommandComparison> {
        &self.commands
    }

    /// Compares what is left when a test ends. This blocks, because the `Drop` of a cluster needs it. The members run on other threads.
    pub fn finish(&self, members: &[RaftAdmin]) {
        // The leader has answered the last command before the followers have applied it.
        look_until(CATCH_UP_TIMEOUT, || (!members.iter().any(|member| self.is_awaited(member))).then_some(()));
        if self.commands.difference().is_some() {
            return;
        }

        // Only a state check covers the commands for which there was no time.
        let unchecked = Vec::from_iter(members.iter().filter(|member| self.commands.has_gap(member.group())));
        let stop = || unchecked.iter().find_map(|member| Some(member.status().divergence()?.reason.to_string()));
        if let Some(advice) = stop().or_else(|| check_groups(&unchecked)).or_else(stop) {
            self.last_difference.get_or_init(|| {
                format!(
                    "the nodes have different states at the end of the test. They had no time to compare each command, so give them \
                     more to learn the handler; see docs/guide/STATE_MACHINES.md#finding-members-that-diverge. A state check says: {advice}"
                )
            });
        }
    }

    /// Returns whether a member has yet to apply a command that another one has compared, and can be expected to do so.
    fn is_awaited(&self, member: &RaftAdmin) -> bool {
        let Some(index) = self.commands.awaited_command(member.group()) else { return false };
        let status = member.status();
        let is_removed = !status.members().is_empty() && !status.members().contains(&status.node_id);
        status.cannot_apply.is_none() && !is_removed && status.last_applied < index
    }
}

/// Returns the advice of a check that finds different states. Says so if a group cannot be checked, which many tests bring about on purpose.
fn check_groups(members: &[&RaftAdmin]) -> Option<String> {
    let leaders = members.iter().filter(|member| member.status().role == Role::Leader);
    let checks =
        leaders.map(|leader| leader.with_timeout(CHECK_TIMEOUT).check_state().map(|check| (leader.group(), check)));
    // The task of the test does not yield meanwhile, so it gets no new budget from tokio.
    let mut checks = pin!(tokio::task::unconstrained(join_all(checks)));
    let checks = look_until(2 * CHECK_TIMEOUT, || checks.as_mut().now_or_never()).unwrap_or_default();
    let mut unchecked = BTreeSet::from_iter(members.iter().map(|member| member.group()));
    for (group, check) in &checks {
        if check.as_ref().is_ok_and(|check| !check.digests.is_empty()) {
            unchecked.remove(group);
        }
    }
    for group in unchecked {
        eprintln!(
            "the last commands of group {group} were not compared, because it could not run a state check at the end of the test, or its digest has failed"
        );
    }
    checks.into_iter().find_map(|(_, check)| check.ok()?.advice)
}

fn look_until<T>(timeout: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    for _ in 0..timeout.as_millis() / LOOK_EVERY.as_millis() {
        if let Some(found) = look() {
            return Some(found);
        }
        std::thread::sleep(LOOK_EVERY);
    }
    None
}

impl Drop for TestComparison {
    fn drop(&mut self) {
        let Some(difference) = self.commands.difference().or(self.last_difference.take()) else { return };
        // If the test has failed already, a second panic would abort all tests. The difference may be the cause of the first one.
        assert!(std::thread::panicking(), "{difference}");
        eprintln!("{difference}");
    }
}
