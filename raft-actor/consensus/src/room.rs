//! How much space a member's storage has for more entries, and what the member does if there is little.
//!
//! A member whose log cannot be written has to stop. So it takes no more commands while there is still space for
//! everything else: terms, votes, and the entries that elections and changes of the membership need.
//!
//! - With [`Room::Low`], the member takes no commands from clients. Its node refuses them, and asks the core to transfer
//!   the leadership. The member refuses [`TimeoutNow`](crate::TimeoutNow), so that the leader chooses another voter
//!   (`role/leader/transfer`). It still stores what its leader sends.
//! - With [`Room::Full`], the member takes no commands from its leader either. It ignores each AppendEntries that has
//!   some, as if the message had been lost, and answers heartbeats. So the leader keeps its followers and commits with
//!   the others. When there is space again, the leader's next question whether the entries have arrived gets an answer,
//!   and the leader sends them again.
//!
//! A member never acknowledges an entry that it has not stored, so a full disk does not affect safety.

use crate::shared::Shared;
use crate::{Entries, Run, Term};

/// How much space the storage of a member has for more entries; see [`Raft::set_room`](crate::Raft::set_room).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Room {
    /// The storage has enough space, and the member works as usual.
    #[default]
    Enough,
    /// The storage has little space left. The member takes no commands from clients, and leads only if no other voter
    /// can.
    Low,
    /// The storage has only its reserved space left. The member stores no commands, only votes, terms, configurations
    /// and the no-op entries of new leaders.
    Full,
}

/// How much space a member's storage has, and in which term the member last ignored commands for lack of it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Space {
    pub(crate) room: Room,
    /// The last term in which this member has ignored commands of its leader, because there was no space for them.
    ignored_in: Option<Term>,
}

impl Shared {
    /// Returns whether this member has no space for the entries of an AppendEntries, which it then has to ignore.
    pub(crate) fn lacks_room_for(&mut self, entries: &Entries) -> bool {
        if self.space.room != Room::Full {
            return false;
        }
        // If the entries are stored already, they need no space.
        let is_new = entries.last_position().is_some_and(|last| !self.log().contains(last));
        let lacks_room = is_new && entries.runs().any(|run| matches!(run, Run::Commands(..)));
        if lacks_room {
            self.space.ignored_in = Some(self.term());
        }
        lacks_room
    }

    /// Returns whether this member should not tell its leader which entries it lacks: the leader would only send commands
    /// again that this member has no space for.
    pub(crate) fn lacks_room_for_more(&self) -> bool {
        self.space.room == Room::Full && self.space.ignored_in == Some(self.term())
    }
}
