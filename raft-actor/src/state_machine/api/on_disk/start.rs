//! What the framework and a state machine on disk tell each other before the first command.

use std::any::{Any, TypeId};
use std::fmt;

use crate::log_storage::machine_space::{MachineSpace, SpaceNeeds};
use crate::state_machine::api::machine::StateMachine;

/// Says why a command must not enter the log.
pub(crate) type CommandCheck = Box<dyn Fn(&dyn Any) -> Result<(), String> + Send + Sync>;

/// The argument of [`OnDisk::on_start`](crate::OnDisk::on_start).
pub struct MachineStart {
    machine: TypeId,
    pub(crate) revision: u32,
    pub(crate) command_check: Option<CommandCheck>,
    pub(crate) space: Option<MachineSpace>,
}

impl MachineStart {
    /// Starts a machine, as its group does. A unit test may call this too.
    pub fn run<S: StateMachine>(machine: &mut S) -> Self {
        let mut start = Self { machine: TypeId::of::<S>(), revision: 0, command_check: None, space: None };
        if let Some(disk) = machine.on_disk() {
            disk.on_start(&mut start);
        }
        start
    }

    /// Returns whether the group's state machine has this type, and not one that contains it.
    pub fn is_machine<S: StateMachine>(&self) -> bool {
        self.machine == TypeId::of::<S>()
    }

    /// Lets the group rise to this [revision](crate::revision) as soon as all members understand it.
    pub fn need_revision(&mut self, revision: u32) {
        self.revision = self.revision.max(revision);
    }

    /// Lets the node [plan its disk](crate::manual::operate::operating#how-a-node-saves-space) for a machine that needs temporary files to
    /// save or load its state. They count as files on the disk of the log. The log's thread calls `needs` often, so it must neither
    /// wait nor panic.
    pub fn plan_space(&mut self, needs: impl Fn() -> SpaceNeeds + Send + Sync + 'static) {
        self.space = Some(MachineSpace::new(Box::new(needs)));
    }

    /// Keeps commands out of the log for which `check` fails, as if they could not be decoded. It runs on the threads of callers, and
    /// only if the group's commands have the type `C`.
    pub fn check_commands<C: Any>(&mut self, check: impl Fn(&C) -> Result<(), String> + Send + Sync + 'static) {
        self.command_check = Some(Box::new(move |command| command.downcast_ref().map_or(Ok(()), &check)));
    }
}

impl fmt::Debug for MachineStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineStart").field("revision", &self.revision).finish_non_exhaustive()
    }
}
