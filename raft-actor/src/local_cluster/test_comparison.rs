//! Fails a test whose nodes have applied a command differently.

use std::sync::Arc;
use std::time::Duration;

use crate::handle::RaftAdmin;
use crate::state_machine::guard::CommandComparison;

/// How often the end of a cluster looks whether all members have compared the last command, and how long it waits in between.
const LOOKS_MAX: u32 = 1000;
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// The comparison of a cluster in a test. **It panics when it is dropped**, if it has found a difference.
#[derive(Debug)]
pub struct TestComparison(pub Arc<CommandComparison>);

impl TestComparison {
    /// How long a member may spend on the digests of single commands between two state checks, by default.
    pub const TIME_MAX: Duration = Duration::from_millis(300);

    /// Lets the followers compare the last command, which the leader has answered before they have applied it. This blocks, because
    /// the `Drop` of a cluster needs it. The members run on other threads.
    pub fn wait_for(&self, members: &[RaftAdmin]) {
        for _ in 0..LOOKS_MAX {
            if !members.iter().any(|member| self.is_awaited(member)) {
                return;
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// Returns whether a member has yet to apply a command that another one has compared, and can be expected to do so.
    fn is_awaited(&self, member: &RaftAdmin) -> bool {
        let Some(index) = self.0.awaited_command(member.group()) else { return false };
        let status = member.status();
        let is_removed = !status.members().is_empty() && !status.members().contains(&status.node_id);
        status.cannot_apply.is_none() && !is_removed && status.last_applied < index
    }
}

impl Drop for TestComparison {
    fn drop(&mut self) {
        let Some(difference) = self.0.difference() else { return };
        // If the test has failed already, a second panic would abort all tests. The difference may be the cause of the first one.
        assert!(std::thread::panicking(), "{difference}");
        eprintln!("{difference}");
    }
}
