//! Checks that a leader's memory is bounded: it accepts and sends no more unacknowledged data than its settings allow.

use raft_actor::consensus::{LogIndex, NodeId, SendEntriesOrder};

use super::ClusterRecords;
use super::member_record::{ProcessRunRecord, SentBatch, Step};
use super::violation::{Verdict, ensure};

impl ProcessRunRecord {
    /// Records that a peer has acknowledged all entries through `durable`.
    pub(super) fn record_ack(&mut self, peer: NodeId, durable: LogIndex) {
        if let Some(window) = self.windows.get_mut(&peer) {
            while window.front().is_some_and(|order| order.through <= durable) {
                window.pop_front();
            }
        }
    }
}

impl ClusterRecords {
    /// Checks that a leader stops accepting commands while nothing is committed. Otherwise its log would grow without
    /// limit.
    pub(super) fn check_uncommitted_limit(&self, step: Step<'_>, run: &ProcessRunRecord, commands: usize) -> Verdict {
        let Step { id, before, after } = step;
        if after.last == before.last || !before.leads() || commands == 0 {
            return Ok(());
        }
        let committed = run.log.position_at(before.commit).unwrap_or_default();
        let open = self.written.bytes_through(before.last).saturating_sub(self.written.bytes_through(committed));
        let open_max = self.limits.uncommitted_bytes_max;
        ensure!(
            "uncommitted_is_bounded",
            id,
            open <= open_max,
            "n{id} appends proposals, although {open} bytes are not committed and {open_max} are allowed"
        );
        Ok(())
    }

    /// Checks that the unacknowledged entries for a peer do not exceed the limits.
    pub(super) fn check_inflight_limits(
        &self,
        id: NodeId,
        run: &mut ProcessRunRecord,
        order: &SendEntriesOrder,
    ) -> Verdict {
        let bytes_before = self.written.bytes_through(order.prev);
        let bytes = self.written.bytes_through(order.through).saturating_sub(bytes_before);
        let is_single = order.through.index == order.prev.index.next();
        let limits = &self.limits;
        ensure!(
            "batch_is_bounded",
            id,
            is_single || bytes <= limits.append_batch_bytes_max,
            "n{id} orders {bytes} bytes at once, of which {} are allowed: {order:?}",
            limits.append_batch_bytes_max
        );
        let window = run.windows.entry(order.peer).or_default();
        // Entries that are sent again replace their earlier record, so that they count only once.
        while window.back().is_some_and(|last| last.through > order.prev.index) {
            window.pop_back();
        }
        let under_way: u64 = window.iter().map(|order| order.bytes).sum();
        let fits = window.len() < limits.inflight_appends_max.max(1);
        let fits = fits && (under_way == 0 || under_way < limits.inflight_bytes_max);
        ensure!(
            "window_is_bounded",
            id,
            fits,
            "n{id} sends n{} more, although {} messages with {under_way} bytes are not acknowledged",
            order.peer,
            window.len()
        );
        window.push_back(SentBatch { through: order.through.index, bytes });
        Ok(())
    }
}
