//! Counts dropped messages by reason.

/// The reason why a message was dropped. It had no effect, except perhaps a reply.
///
/// The first seven reasons do not occur between healthy members. The others do, rarely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum IgnoreReason {
    /// The message claims to come from its receiver.
    FromSelf,
    /// The message contradicts itself: its entries have gaps or decreasing terms, the sender's log ends in a later term
    /// than the sender's own, or a refusal hints at an entry that is not before the refused one.
    Malformed,
    /// The message's term is so far ahead that no sequence of elections could have reached it
    /// ([`TERM_JUMP_MAX`](crate::TERM_JUMP_MAX)).
    ImplausibleTerm,
    /// An AppendEntries of the current term from a server that is not the leader of that term (Election Safety, §5.2).
    SecondLeader,
    /// The message would change an entry that is already committed on this member (Leader Completeness, §5.4).
    ConflictsWithCommitted,
    /// The message would replace an entry that its sender, the leader, is known to hold. A leader only appends to its
    /// log (Figure 3).
    RewritesOwnTerm,
    /// The reply acknowledges an entry or a round that this leader never sent.
    BeyondSent,
    /// A reply from a server outside the configuration.
    UnknownSender,
    /// A reply or a candidacy of a member whose disk is not the one that the configuration records. The disk with which it got its
    /// vote was wiped or replaced. Also a message from another founding of the group.
    OtherDirectory,
    /// A RequestVote while a leader is alive (dissertation 4.2.3). It comes from a removed or isolated member that
    /// would disturb the cluster.
    LeaderAlive,
    /// A reply of an earlier term.
    StaleReply,
    /// A reply that comes late or twice, when no request waits for it any more.
    UnexpectedReply,
    /// A TimeoutNow to a member that may not campaign, already campaigns or leads, or does not follow the sender. It
    /// comes late or twice.
    UntimelyTimeoutNow,
}

impl IgnoreReason {
    /// All reasons for which a message can be dropped.
    pub const ALL: [Self; 13] = [
        Self::FromSelf,
        Self::Malformed,
        Self::ImplausibleTerm,
        Self::SecondLeader,
        Self::ConflictsWithCommitted,
        Self::RewritesOwnTerm,
        Self::BeyondSent,
        Self::UnknownSender,
        Self::OtherDirectory,
        Self::LeaderAlive,
        Self::StaleReply,
        Self::UnexpectedReply,
        Self::UntimelyTimeoutNow,
    ];

    /// Returns the reason's name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::FromSelf => "from_self",
            Self::Malformed => "malformed",
            Self::ImplausibleTerm => "implausible_term",
            Self::SecondLeader => "second_leader",
            Self::ConflictsWithCommitted => "conflicts_with_committed",
            Self::RewritesOwnTerm => "rewrites_own_term",
            Self::BeyondSent => "beyond_sent",
            Self::UnknownSender => "unknown_sender",
            Self::OtherDirectory => "other_directory",
            Self::LeaderAlive => "leader_alive",
            Self::StaleReply => "stale_reply",
            Self::UnexpectedReply => "unexpected_reply",
            Self::UntimelyTimeoutNow => "untimely_timeout_now",
        }
    }
}

/// The number of messages that were dropped since this member started, by reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct IgnoredCounts {
    counts: [u64; IgnoreReason::ALL.len()],
}

impl IgnoredCounts {
    /// Returns the number of messages dropped for this reason.
    pub fn count(&self, reason: IgnoreReason) -> u64 {
        self.iter().find(|(counted, _)| *counted == reason).map_or(0, |(_, count)| count)
    }

    /// Returns the number of messages dropped for any reason.
    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns every reason with its count.
    pub fn iter(&self) -> impl Iterator<Item = (IgnoreReason, u64)> {
        IgnoreReason::ALL.into_iter().zip(self.counts)
    }

    pub(crate) fn add(&mut self, reason: IgnoreReason) {
        let counted = IgnoreReason::ALL.iter().position(|each| *each == reason).expect("ALL lists every reason");
        self.counts[counted] += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_messages_are_counted_per_reason() {
        let mut counts = IgnoredCounts::default();
        for reason in IgnoreReason::ALL {
            counts.add(reason);
            assert_eq!(counts.count(reason), 1, "{}", reason.name());
        }
        assert_eq!(counts.total(), 13);
    }
}
