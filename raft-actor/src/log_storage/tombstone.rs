//! Destroys a group in a log, and lets it return.
//!
//! A tombstone has the last possible term, so its vote and its damage id mean nothing to Raft. They hold the term and the
//! damage id with which a new member [rejoins](HardState::for_rejoin). So every log storage and every earlier build can keep
//! them, and one record decides after a crash whether the group is destroyed: the hard state is written first when the
//! group is destroyed, and last when it returns.

use raft_actor_core::NodeId;

use super::{GroupId, GroupWrite, HardState, LogError, LogPosition, LogStorage, LogWrite, TOMBSTONE, Term};

/// Returns the hard state with which a new member begins. `None` if `stored` is no tombstone, or a final one.
pub(super) fn next_member(stored: HardState) -> Option<HardState> {
    let term = Term::new(stored.vote?.get());
    let damage = stored.damage?;
    (stored.term == TOMBSTONE.term && !damage.is_fault()).then_some(HardState {
        term,
        vote: None,
        damage: Some(damage),
    })
}

/// Destroys a group durably. Its member must have stopped.
pub(crate) fn destroy(storage: &mut dyn LogStorage, group: GroupId) -> Result<(), LogError> {
    let mut tombstone = GroupWrite::tombstone(group);
    // If the member's term is unknown, the tombstone is final.
    if let Some(old) = storage.recover(group).ok().filter(|old| old.hard_state.term < TOMBSTONE.term) {
        let HardState { term, vote: _, damage } = old.hard_state.for_rejoin(old.log.last());
        tombstone.hard_state = Some(HardState { term: TOMBSTONE.term, vote: Some(NodeId::new(term.get())), damage });
    }
    storage.write(&[tombstone])?;
    storage.sync()
}

/// Completes the tombstone of a destroyed group, of which a crash may have left only the hard state.
pub(crate) fn complete(storage: &mut dyn LogStorage, group: GroupId) -> Result<(), LogError> {
    if storage.recover(group)?.log.base() == TOMBSTONE { Ok(()) } else { reset(storage, group, TOMBSTONE) }
}

/// Replaces a tombstone durably by the empty log of a new member. Returns `false` if the tombstone is final.
pub(crate) fn rejoin(storage: &mut dyn LogStorage, group: GroupId) -> Result<bool, LogError> {
    let Some(hard_state) = next_member(storage.recover(group)?.hard_state) else { return Ok(false) };
    reset(storage, group, LogPosition::ZERO)?;
    // The contract of a log storage does not demand that a log or a term can go back, so check both.
    if storage.recover(group)?.log.last() != LogPosition::ZERO {
        return Ok(false);
    }
    storage.write(&[GroupWrite { group, hard_state: Some(hard_state), log: None }])?;
    storage.sync()?;
    Ok(storage.recover(group)?.hard_state == hard_state)
}

fn reset(storage: &mut dyn LogStorage, group: GroupId, to: LogPosition) -> Result<(), LogError> {
    storage.write(&[GroupWrite { group, hard_state: None, log: Some(LogWrite::Reset { to }) }])?;
    storage.sync()
}
