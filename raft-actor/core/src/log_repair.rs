//! A member whose disk has lost entries of its log recovers them from its peers (protocol-aware recovery, Alagappan et
//! al., FAST 2018). These are pure functions.
//!
//! The storage keeps the intact entries before the damage. It marks the log as damaged in the group's hard state, which
//! every restart reads ([`HardState::damage`](crate::HardState::damage)). From then on, until the member is repaired:
//!
//! - It does not campaign. It grants neither votes nor pre-votes until it knows what a candidate's log must hold.
//! - It acknowledges no entries. Its replies say which entries it holds, so that the leader knows what to send, and
//!   that it is damaged, so that the leader does not count them.
//! - Everything else works as usual: it follows, appends, applies committed entries, and answers heartbeats.
//!
//! A storage cannot notice that its disk holds an older copy, or that entries at the end of the log are missing. The
//! leader can: a member that refuses entries which it acknowledged in this term has lost them. The leader reports the
//! loss in the next heartbeat, and the member marks its log as damaged (`CommonState::set_repair_target`).
//!
//! When a leader first hears of a damage, it names its own last entry at that moment as the repair target. The member
//! is repaired once it durably holds that leader's log through the target, without a gap.
//!
//! # Why this is safe
//!
//! *While the member's log is marked as damaged.* A committed entry is on a majority, which may include this member,
//! although it has lost the entry. A candidate needs a majority without this member's vote. Two majorities share a
//! member, and this member is not in the second one. So they share another member, which holds the entry and refuses a
//! candidate that lacks it (§5.4.1). No wrong leader is elected. At most, no leader is elected at all: if no reachable
//! member holds the entry, the group waits until its other holder is back.
//!
//! *Once a leader has named a target*, the member votes again, but does not compare candidates with the rest of its
//! log. Every entry that it ever acknowledged lies at or below the target in that leader's log, or was overwritten. So
//! it votes as if its log ended at the target, with an entry of that leader's term. A candidate that is as up-to-date
//! as that holds every entry that this member may have helped to commit (§5.4.1, §5.4.3). The leader's own log is as
//! up-to-date as that, so the leader can be elected again if it loses its leadership before the repair is done. The
//! member waits for a minimum election timeout before it votes, because it may have lost the entry that allows leases.
//!
//! *After the repair.* The member acknowledged all of its entries in its durable term or an earlier one. A leader of
//! that term or a later one holds all of them that were ever committed: entries from before its election by Leader
//! Completeness (§5.4.3), and entries of its own term because it wrote them itself, at the latest before it heard of
//! the damage. So a member that holds the leader's log through the target lacks nothing: its log is as up-to-date as
//! its acknowledgements.
//!
//! *Why a target is valid for only one term and one damage.* The next leader may truncate entries of the last one, so
//! it names its own target. And if a member is damaged twice in one leadership, it acknowledged more entries in
//! between. So the target carries the damage that it is for ([`DamageId`]), and a late target of the first damage is
//! ignored.
//!
//! *What the replies of a damaged member prove.* Its hard state is intact, or it would not have started. So it does
//! follow the leader in that term, and ReadIndex (§8) and check-quorum (dissertation 6.2) need no more: any other
//! leader since would have been elected without this member's vote, by a majority that shares another member with those
//! that replied. A lease needs more. It counts only members that have acknowledged the entry with its bounds, and a
//! damaged member has not. Until the leader hears of the damage, it may still rely on a lease promise that the member
//! gave earlier. That promise is kept: a damaged member elects no other leader, and a repaired member holds the entry
//! again.
//!
//! *An older copy of the disk* may also lack votes and terms. Then this argument holds only from the moment when the
//! member is marked. docs/operate/RECOVERY.md says what can be lost before.

use crate::{DamageId, LogIndex, LogPosition};

/// Returns whether a member may campaign. It may not while its log has lost entries that are not recovered yet.
pub(crate) fn may_campaign(damage: Option<DamageId>) -> bool {
    damage.is_none()
}

/// Returns whether a member may vote, although its log may be damaged. `pledge` is the position that a candidate's log
/// must reach to get this member's vote, if a leader has named one. `is_unbound` is set once no leader's lease can
/// depend any more on this member refusing its vote.
pub(crate) fn may_vote(damage: Option<DamageId>, pledge: Option<LogPosition>, is_unbound: bool) -> bool {
    damage.is_none() || (pledge.is_some() && is_unbound)
}

/// Returns whether a damaged member is repaired. Its log equals the leader's through `verified` and is durable through
/// `durable`.
pub(crate) fn is_repaired(target: Option<LogIndex>, verified: LogIndex, durable: LogIndex) -> bool {
    target.is_some_and(|through| verified >= through && durable >= through)
}
