//! Takes a digest of this member's state after each command, for the [comparison](super::command_comparison) in its process.

use std::time::Duration;

use raft_actor_core::LogIndex;

use super::any_state::AnyState;
use super::command_comparison::{CommandDigest, Difference};
use super::machine::Guarded;
use super::setup::GuardSetup;
use super::unstable_digest::StabilityTest;
use crate::encoding::StateHash;
use crate::state_machine::api::on_disk::MachineError;

/// Maximum number of bytes of a command that a message shows. A command of entities has up to 255 calls, and any of them may be the cause.
const SHOWN_BYTES_MAX: usize = 32 << 10;

pub(super) struct CommandDigests {
    /// How long the digests may still take before the next state check.
    time_left: Duration,
    /// See [`CommandDigest::follows_compared`].
    is_compared: bool,
}

impl CommandDigests {
    /// `applied`: the last entry of the state that the machine has loaded.
    pub(super) fn new(setup: &GuardSetup, applied: LogIndex) -> Self {
        Self { time_left: time_max(setup), is_compared: applied == LogIndex::ZERO }
    }

    pub(super) fn on_check(&mut self, setup: &GuardSetup) {
        self.time_left = time_max(setup);
    }

    pub(super) fn on_state_replaced(&mut self) {
        self.is_compared = false;
    }

    /// Compares the state after this command with that of another member, unless the time for that is used up.
    pub(super) fn compare(
        &mut self,
        setup: &GuardSetup,
        machine: &mut dyn Guarded,
        command: &[u8],
    ) -> Result<(), MachineError> {
        let follows_compared = std::mem::take(&mut self.is_compared);
        let (Some(compared), Some(node)) = (setup.compared_commands(), setup.node) else { return Ok(()) };
        let position = machine.covered().position;
        // A replay has a check of its own.
        let is_replayed = position.index <= setup.rules.replays_through.index;
        let is_alone = machine.covered().configuration.members().len() < 2;
        if is_replayed || is_alone || compared.has_differed() {
            return Ok(());
        }
        if self.time_left.is_zero() {
            compared.note_gap();
            return Ok(());
        }

        let clock = &setup.clock;
        let deadline = clock.now().after(self.time_left);
        machine.commit()?;
        let (digest, _exists) = machine.digest();
        let show_command = digest.show_command;
        if let Ok(hash) = digest.compute(&|| clock.now() < deadline) {
            self.is_compared = true;
            let own = CommandDigest { node, whole: hash.whole, any_order: hash.any_order, follows_compared };
            if let Some(other) = compared.exchange(position, own)
                && differs(machine, hash, other)
            {
                let is_first = compared.report(Difference {
                    index: position.index,
                    nodes: [other.node.min(node), other.node.max(node)],
                    command: shortened(show_command(command)),
                    is_cause: follows_compared && other.follows_compared,
                });
                if is_first && let Some(description) = compared.describe_difference() {
                    crate::log::error!("{description}");
                }
            }
        } else {
            compared.note_gap();
        }
        self.time_left = deadline.since(clock.now().min(deadline));
        Ok(())
    }
}

fn shortened(command: String) -> String {
    let end = command.floor_char_boundary(SHOWN_BYTES_MAX);
    if end < command.len() { format!("{} (and so on)", &command[..end]) } else { command }
}

fn time_max(setup: &GuardSetup) -> Duration {
    setup.compared_commands().map_or(Duration::ZERO, |compared| compared.time_max)
}

/// Returns whether the present state, which has the hash `own`, differs from that of another member.
fn differs(machine: &dyn Guarded, mut own: StateHash, other: CommandDigest) -> bool {
    if own.whole == other.whole {
        return false;
    }
    if own.any_order.is_none() || own.any_order != other.any_order {
        return true;
    }
    // Only the order of a list differs. That proves nothing if the program saves a `HashMap` through a `Vec`.
    let digest = |state: &dyn AnyState| state.compared_digest();
    let test = StabilityTest { digest, is_explained: &|_| true, is_needed: &|| true };
    test.run_thoroughly(machine.state().copy(), &mut own);
    !own.varies_only_in_order()
}
