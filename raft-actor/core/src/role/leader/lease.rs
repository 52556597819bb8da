//! Decides when a leader may answer a read by its lease (dissertation 6.4.1). `lease` explains why this is safe.

use super::Leader;
use crate::common_state::CommonState;
use crate::{Effect, Effects, ReadId, Time};

impl Leader {
    /// Answers a read at once if the lease is valid. Otherwise a quorum must confirm it, like any other read.
    ///
    /// The clock for this step was read after the read had arrived, so the lease is valid at a moment while the caller
    /// waits for the answer. This process may be paused after that, before it reads the state or before the answer
    /// leaves. Even then the read sees all entries that were committed at that moment, which lies between the request
    /// and the answer.
    pub(crate) fn read_by_lease(&mut self, common: &CommonState, id: ReadId, effects: &mut Effects) {
        if self.holds_lease(common) {
            effects.push(Effect::ReadReady { id, index: common.commit() });
        } else {
            self.read(common, id);
        }
    }

    fn holds_lease(&self, common: &CommonState) -> bool {
        self.lease_until(common).is_some_and(|until| common.now < until)
    }

    /// Returns when the lease ends, unless a later step changes that. The time may have passed. `None` if this leader
    /// may not use a lease at present.
    pub(crate) fn lease_until(&self, common: &CommonState) -> Option<Time> {
        let (configured_at, configuration) = common.log().configuration_entry();
        let lease_reads = configuration.lease_reads?;
        // There is no lease during a leadership transfer, or after one has told a voter to campaign: that voter may
        // campaign at any time, and wins votes even from members that hear this leader (dissertation 3.10). There is
        // none before this leader's no-op is committed either, because until then the leader does not know which
        // entries are committed (§8).
        if common.transfer.is_some() || self.has_called_election || common.commit() < self.noop {
            return None;
        }
        // Count only members that durably hold the leader's first entry and the latest configuration. They know how
        // long they must refuse to elect another leader, even after a restart.
        let known_from = configured_at.max(self.noop);
        let contact_of = |id| match self.progress(id) {
            Some(progress) => (progress.matched() >= known_from).then(|| progress.last_contact()),
            // The leader counts itself as in contact now, because it votes for no other candidate.
            None => (id == common.id).then_some(common.now),
        };
        let contact: Option<Time> = common.quorum.quorum_value(contact_of).flatten();
        contact.map(|contact| contact.after(lease_reads.lease()))
    }
}
