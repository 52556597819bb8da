//! Watches the free space of the log's disk, and tells the nodes when they must take no more commands.

use std::time::Duration;

use actix::prelude::*;
use raft_consensus::Room;

use super::LogStorageActor;

/// Time between two measurements of the free space.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Tells a node how much space the log has for more entries.
#[derive(Debug, Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) struct RoomChanged(pub(crate) Room);

impl LogStorageActor {
    /// Measures the free space now and from then on once a second, if the log knows it.
    pub(super) fn watch_room(&mut self, ctx: &mut Context<Self>) {
        let measured = self.storage.borrow_mut().measure_room();
        self.share.counters.measured(measured);
        self.tell_room();
        if measured.is_some() {
            let clock = self.clock.clone();
            let later = async move { clock.sleep(MEASURE_EVERY).await }.into_actor(self);
            ctx.spawn(later.map(|(), actor, ctx| actor.watch_room(ctx)));
        }
    }

    /// Tells the nodes if the log's space for more entries has changed since they were last told.
    pub(super) fn tell_room(&mut self) {
        let room = self.storage.borrow().room();
        if std::mem::replace(&mut self.room, room) == room {
            return;
        }
        let free_bytes = self.share.counters.read().disk_free_bytes;
        match room {
            Room::Enough => tracing::info!(free_bytes, "the disk has space again; this node takes commands again"),
            Room::Low => tracing::error!(
                free_bytes,
                "the disk is nearly full: this node takes no more commands from clients, and leaves leading to others. \
                 Free some space, or enlarge the disk; it notices that by itself"
            ),
            Room::Full => tracing::error!(
                free_bytes,
                "the disk is full: this node stores only votes and terms, in the space that it had reserved. Free some \
                 space, or enlarge the disk; it notices that by itself"
            ),
        }
        for client in self.clients.values() {
            client.room.do_send(RoomChanged(room));
        }
    }
}
