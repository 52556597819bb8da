//! The space that a member's storage has for more entries.

use super::Raft;
use crate::Room;

impl Raft {
    /// Sets how much space the storage has for more entries. At the start it is [`Room::Enough`]. With less, the member
    /// leaves the leadership to others, and with [`Room::Full`] it stores no more commands.
    ///
    /// The core does not refuse the commands of clients by itself. The node should do that, and should
    /// [transfer](crate::Input::TransferLeadership) the leadership.
    pub fn set_room(&mut self, room: Room) {
        self.shared.space.room = room;
    }

    /// Returns how much space the storage has for more entries, as last passed to `set_room`.
    pub fn room(&self) -> Room {
        self.shared.space.room
    }
}
