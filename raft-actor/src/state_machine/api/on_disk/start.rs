//! What the framework and a state machine on disk tell each other before the first command.

use std::any::{Any, TypeId};
use std::fmt;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::encoding::decode;
use crate::log_storage::machine_space::{MachineSpace, SpaceNeeds};
use crate::state_machine::api::machine::StateMachine;

/// Says why a command must not enter the log.
pub(crate) type CommandCheck = Box<dyn Fn(&dyn Any) -> Result<(), String> + Send + Sync>;

/// Says whether an encoded command comes too early for a group with this version.
type EarlyCheck = Box<dyn Fn(&[u8], u32) -> bool + Send + Sync>;

/// What a leader needs to know of its state machine while a migration or a new version rolls out.
#[derive(Default)]
pub(crate) struct MigrationHooks {
    /// See [`MachineStart::set_note_beside_older_builds`].
    pub(crate) note_beside_older_builds: Option<Bytes>,
    /// See [`MachineStart::refuse_early_keys`].
    pub(crate) is_too_early: Option<EarlyCheck>,
    pub(crate) needed_versions: Option<NeededVersions>,
}

/// See [`Hooks::needed_version`](crate::extension::Hooks::needed_version).
pub(crate) struct NeededVersions {
    pub(crate) highest: u32,
    /// Takes an encoded command.
    pub(crate) of_command: fn(&[u8]) -> u32,
}

impl NeededVersions {
    fn of<S: StateMachine>(machine: &S) -> Option<Self> {
        if const { S::HOOKS.needed_version.is_none() } {
            return None;
        }
        let of_command = |bytes: &[u8]| {
            let needed = (const { S::HOOKS.needed_version }).zip(decode(bytes).ok());
            needed.map_or(0, |(needed, command)| needed(&command))
        };
        Some(Self { highest: machine.version(), of_command })
    }
}

/// The argument of [`OnDisk::on_start`](crate::OnDisk::on_start).
pub struct MachineStart {
    machine: TypeId,
    command: TypeId,
    is_supervised: bool,
    /// Whether the machine rolls back a command whose handler panics.
    pub(crate) undoes_panics: bool,
    pub(crate) migration_hooks: MigrationHooks,
    pub(crate) revision: u32,
    pub(crate) command_check: Option<CommandCheck>,
    pub(crate) space: Option<MachineSpace>,
}

impl MachineStart {
    /// Starts a machine, as its group does. A unit test may call this too.
    pub fn run<S: StateMachine>(machine: &mut S) -> Self {
        Self::run_in_program(machine, false)
    }

    pub(crate) fn run_in_program<S: StateMachine>(machine: &mut S, is_supervised: bool) -> Self {
        let mut start = Self {
            machine: TypeId::of::<S>(),
            command: TypeId::of::<S::Command>(),
            is_supervised,
            undoes_panics: false,
            migration_hooks: MigrationHooks {
                needed_versions: NeededVersions::of(machine),
                ..MigrationHooks::default()
            },
            revision: 0,
            command_check: None,
            space: None,
        };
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

    /// Lets the node [plan its disk](crate::manual::internals::faults#how-a-node-saves-space) for a machine that needs temporary files to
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

    /// Offers to roll back each command whose handler panics, and to report that. Returns whether
    /// the program is [supervised](crate::HostBuilder::supervised), and so accepts the offer.
    pub fn offer_to_undo_panics(&mut self) -> bool {
        self.undoes_panics = true;
        self.is_supervised
    }

    /// Sets the [note](crate::OnDisk::preamble_note) that this member writes as the leader while a connected member lacks one of its
    /// pending migrations.
    pub fn set_note_beside_older_builds(&mut self, note: Vec<u8>) {
        self.migration_hooks.note_beside_older_builds = Some(note.into());
    }

    /// Lets this member as the leader refuse a command with a new idempotency key before it reaches the log, with
    /// [`UnknownToLeader`](crate::WriteError::UnknownToLeader). `is_too_early` also gets the group's version. It must not wait, and runs
    /// only if the group's commands have the type `C`.
    pub fn refuse_early_keys<C>(&mut self, is_too_early: impl Fn(&C, u32) -> bool + Send + Sync + 'static)
    where
        C: DeserializeOwned + Send + 'static,
    {
        if self.command == TypeId::of::<C>() {
            let check = move |bytes: &[u8], version| decode(bytes).is_ok_and(|command| is_too_early(&command, version));
            self.migration_hooks.is_too_early = Some(Box::new(check));
        }
    }
}

impl fmt::Debug for MachineStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineStart").field("revision", &self.revision).finish_non_exhaustive()
    }
}
