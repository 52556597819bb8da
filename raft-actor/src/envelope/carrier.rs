//! The carrier: one encoding for all messages between hosts that have no variant in [`Body`].
//!
//! Transports match all variants of `Body`, so that enum cannot grow. A [`Carried`] message travels in MessagePack, as the
//! first outcome of a reply with an id that no request has. Every transport passes such a reply. A build that does not know
//! the carrier, or the variant, ignores it.
//!
//! A new message needs a variant here and a handler in the member. The names of variants and fields are on the wire, so they
//! never change, and a new field needs a default. Put a large value into a `Box`, because all messages have the size of the
//! largest one.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor_core::{ClockReading, LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::{Body, ForwardReply};
use crate::encoding::{decode_record, encode_to_bytes};
use crate::registry::Registry;

/// The id of the reply that carries a message.
pub(super) const CARRIER_ID: u64 = u64::MAX - 5;

/// Maximum number of hosts in [`CarrierReaders`], except for members.
const READERS_MAX: usize = 1 << 10;

/// A message that travels in the carrier.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub(crate) enum Carried {
    /// A question that any member answers, whether or not it leads. `timeout` is how long the asker waits.
    Question {
        id: u64,
        question: PeerQuestion,
        #[serde(with = "short_millis")]
        timeout: Duration,
    },
    Answer {
        id: u64,
        answer: PeerAnswer,
    },
    /// The sender's count of the log time.
    LogTime(#[serde(with = "clock_reading")] ClockReading),
    /// The sender shuts down, and asks its leader to record the log time.
    RecordLogTime,
    /// The leader of this term has committed its log through this index. It is frequent, so its fields have no names.
    CommitNotice(Term, LogIndex),
    /// The sender has waiting reads, and asks its leader for commit notices without a delay.
    HasWaiters,
    /// The sender is slow, or no longer is.
    Speed(SpeedReport),
}

/// How slow a member is. A member that sends no report counts as quick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct SpeedReport {
    /// How long a sync of its log takes.
    #[serde(with = "short_millis")]
    pub(crate) disk: Duration,
    /// How long a committed entry waits until it is applied.
    #[serde(with = "short_millis")]
    pub(crate) machine: Duration,
    /// For how much longer no leader should hand over to it by itself, because it was too slow as a leader.
    #[serde(with = "short_millis")]
    pub(crate) declines_for: Duration,
}

/// A question of one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerQuestion {
    /// Which version of commands does your state machine understand?
    Version,
    /// Am I still a member, or was I removed?
    Membership,
    /// May I write my snapshot now?
    SnapshotTurn,
    /// I am still writing my snapshot. Will you let the others wait?
    KeepSnapshotTurn,
    /// Does your state machine apply the log, so that you could lead?
    CanApply,
    /// Which digest has your state had at the index that is the counter in this question's id?
    Digest,
}

/// The answer to a [`PeerQuestion`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerAnswer {
    /// The version of commands and the revision that the sender understands. Both are 0 if its build knows no versions.
    Version {
        commands: u32,
        revision: u32,
    },
    /// The index of the configuration without the asker, if the sender knows that the asker was removed.
    Membership {
        removed_at: Option<LogIndex>,
    },
    /// Whether the asker may write its snapshot now. `None` if the sender's build gives no turns.
    SnapshotTurn {
        may_write: Option<bool>,
    },
    /// Whether the sender applies the log. A build that does not know the question counts as applying.
    CanApply(bool),
    Digest(MemberDigest),
}

/// The digest of a member's state at one index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberDigest {
    /// The member has yet to reach the index, or to finish the hash.
    Pending,
    /// The member has none, for example because its build knows no digests, or a snapshot took it past the index.
    Missing,
    /// Only hashes of the same build can be compared, because another build may have other fields.
    Ready { build: u64, hash: u64 },
}

impl Carried {
    pub(super) fn encode(self) -> Body {
        let head = encode_to_bytes(&self).expect("a message has only what MessagePack can hold");
        Body::ForwardReply(ForwardReply { id: CARRIER_ID, first: 0, outcomes: vec![Ok(head)] })
    }

    /// Returns `None` if the message is malformed, or if only later builds know it.
    pub(super) fn decode(reply: ForwardReply) -> Option<Self> {
        decode_record(&reply.outcomes.into_iter().next()?.ok()?).ok()
    }
}

/// The hosts that announced the carrier when they last connected. Any thread may use this.
#[derive(Debug, Default)]
pub(crate) struct CarrierReaders(Registry<NodeId, ()>);

impl CarrierReaders {
    /// Returns false for a host of 0.1.2 or earlier, for one that has not connected yet, and for all hosts if the transport
    /// carries no credentials.
    pub(crate) fn contains(&self, host: NodeId) -> bool {
        self.0.get(&host).is_some()
    }

    /// Records what an admitted host has announced. After a rollback, a host no longer reads the carrier. `members` returns
    /// the members of all groups, which are kept if there are too many hosts.
    pub(crate) fn record(&self, host: NodeId, reads_carrier: bool, members: impl FnOnce() -> BTreeSet<NodeId>) {
        if self.0.len() >= READERS_MAX {
            let members = members();
            for (other, ()) in self.0.entries().iter().filter(|(other, ())| !members.contains(other)) {
                self.0.remove(other);
            }
        }
        if reads_carrier {
            self.0.insert(host, ());
        } else {
            self.0.remove(&host);
        }
    }
}

/// A duration as a `u32` of milliseconds, so that no received value can overflow a sum.
mod short_millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u32(u32::try_from(time.as_millis()).unwrap_or(u32::MAX))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u32::deserialize(from).map(|time_ms| Duration::from_millis(time_ms.into()))
    }
}

/// A reading as its time in milliseconds, and its index.
mod clock_reading {
    use std::time::Duration;

    use raft_actor_core::ClockReading;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(reading: &ClockReading, to: S) -> Result<S::Ok, S::Error> {
        (crate::clock::millis(reading.time), reading.valid_through).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ClockReading, D::Error> {
        let (time_ms, valid_through) = Deserialize::deserialize(from)?;
        Ok(ClockReading { time: Duration::from_millis(time_ms), valid_through })
    }
}
