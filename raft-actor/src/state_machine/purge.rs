//! Erases what a state keeps of its past.
//!
//! A purge writes two entries into the log of each group. The first has the index 0, and erases nothing: it lets the consumers of
//! feeds move on. The second has the index of the first, and erases the history up to there, and all kept responses. The sequence
//! numbers of those stay, so no retry is applied again.
//!
//! Only a leader writes such an entry. It is no [command](super::command), so no client can send it, and older builds stop at it.

use std::io;

use actix::prelude::*;
use raft_actor_core::LogIndex;
use tokio::sync::oneshot;

use super::on_disk::{MachineError, OnDisk, catch_panic};
use super::runner::MachineRunner;
use super::{StateMachine, StateMachineActor};

/// The first byte of a purge entry.
const PURGE: u8 = 5;

pub(crate) fn entry(through: LogIndex) -> Vec<u8> {
    [&[PURGE][..], &through.get().to_le_bytes()].concat()
}

/// Returns `None` if the entry is of another kind.
pub(super) fn index_in_entry(framed: &[u8]) -> Option<LogIndex> {
    Some(LogIndex::new(u64::from_le_bytes(framed.strip_prefix(&[PURGE])?.try_into().ok()?)))
}

impl<S: StateMachine> MachineRunner<S> {
    pub(super) fn apply_purge(&mut self, through: LogIndex) -> Result<(), MachineError> {
        let ctx = self.query_context();
        (const { S::HOOKS.erase_history })(&mut self.machine, &ctx, through);
        self.is_unchecked = true;
        self.waiters.wake_topics(None);
        if through > LogIndex::ZERO {
            self.sessions.lock().erase_answers();
            self.machine.on_disk().map_or(Ok(()), erase_derived)?;
        }
        self.commit()
    }

    pub(super) fn erase_files(&mut self) -> io::Result<()> {
        let is_durable = self.machine.durable_through().is_some();
        let Some(disk) = self.machine.on_disk() else { return if is_durable { Err(unsupported()) } else { Ok(()) } };
        // A view may hold a transaction that keeps old pages. The next query publishes another one.
        self.publisher.withdraw();
        erase_deleted(disk).unwrap_or_else(|panic| {
            self.fail(panic);
            Err(io::Error::other("it has panicked"))
        })
    }
}

fn erase_derived(disk: &mut dyn OnDisk) -> Result<(), MachineError> {
    catch_panic("apply a purge", || disk.erase_derived())
}

fn erase_deleted(disk: &mut dyn OnDisk) -> Result<io::Result<()>, MachineError> {
    catch_panic("erase deleted data", || Ok(disk.erase_deleted()))
}

pub(super) fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "it does not implement OnDisk::erase_deleted")
}

/// Lets a state machine on disk clean its files. One that has stopped drops the sender.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct EraseDeleted(pub(crate) oneshot::Sender<io::Result<()>>);

impl Handler<EraseDeleted> for StateMachineActor {
    type Result = ();

    fn handle(&mut self, EraseDeleted(answer): EraseDeleted, _: &mut Context<Self>) {
        let is_wanted = self.is_node_running() && !answer.is_closed();
        if let Some(machine) = self.owned.borrow_mut().as_mut().filter(|its| is_wanted && its.halt_reason().is_none()) {
            drop(answer.send(machine.erase_deleted()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command;

    #[test]
    fn purge_entry_has_its_documented_bytes_and_is_no_command() {
        let through = LogIndex::new(258);
        let framed = [5, 2, 1, 0, 0, 0, 0, 0, 0];
        assert_eq!((entry(through), index_in_entry(&framed)), (framed.to_vec(), Some(through)));
        assert_eq!((command::parse(&framed), index_in_entry(&framed[..8])), (None, None));
    }
}
