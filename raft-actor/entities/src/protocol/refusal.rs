//! Why a shard refuses a request, and how that is encoded.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{EnumAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::ids::Key;

/// Why a request to a shard has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The handler has sent a message or started a job for which there is no room.
    #[serde(rename = "QueueFull")]
    Full(Obstacle),
    /// A restore is in progress.
    Restoring,
    /// The request cannot be decoded, or comes out of order.
    Malformed,
    /// The query has panicked, or its answer cannot be encoded.
    QueryFailed,
    /// A restore needs an unused shard.
    NotEmpty,
    /// A later backup or restore has begun.
    Superseded,
    /// This build cannot read a page of the backup, or all of a query from another build.
    OtherBuild,
    /// The same request may succeed in a moment.
    NotYet,
    /// The call was applied, but its result is too large or cannot be encoded.
    BadResult,
    /// The shard sets aside too many kinds of messages already.
    TooManyHolds,
    /// The idempotency key belongs to another message.
    KeyReused,
    /// The call was applied before, and its result was erased.
    ResultErased,
    /// The shard remembers too many idempotency keys.
    TooManyKeys,
    /// The handler has panicked in its rehearsal, and has not run.
    Panicked,
    /// The call must not create its entity.
    NotFound,
}

/// What is too full for the work of a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u32", from = "u32")]
pub enum Obstacle {
    /// The queue to this shard.
    Queue(u32),
    /// The jobs of the kind with this number.
    Jobs(u32),
}

/// An obstacle is stored and sent as one number. Those of the kinds of jobs begin here, above all shards.
const FIRST_KIND: u32 = 1 << 15;

impl From<Obstacle> for u32 {
    fn from(obstacle: Obstacle) -> Self {
        match obstacle {
            Obstacle::Queue(shard) => shard,
            Obstacle::Jobs(kind) => FIRST_KIND + kind,
        }
    }
}

impl From<u32> for Obstacle {
    fn from(number: u32) -> Self {
        number.checked_sub(FIRST_KIND).map_or(Self::Queue(number), Self::Jobs)
    }
}

/// The outcome of a command or a query. `T` is an enum, and a refusal is encoded like one more of its variants.
pub(crate) struct Reply<T>(pub(crate) Result<T, Refusal>);

const REFUSED: &str = "Refused";

impl<T: Serialize> Serialize for Reply<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Ok(value) => value.serialize(serializer),
            Err(refusal) => serializer.serialize_newtype_variant("Reply", 0, REFUSED, refusal),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Reply<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Reply", &[], ReplyVisitor(PhantomData)).map(Self)
    }
}

struct ReplyVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ReplyVisitor<T> {
    type Value = Result<T, Refusal>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the reply of a shard")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<Self::Value, A::Error> {
        match variant.variant::<Key>()? {
            (name, content) if name == REFUSED => content.newtype_variant().map(Err),
            (name, content) => T::deserialize(EnumAccessDeserializer::new(NamedVariant(name, content))).map(Ok),
        }
    }
}

/// A variant whose name was read already.
struct NamedVariant<C>(Key, C);

impl<'de, C: VariantAccess<'de>> EnumAccess<'de> for NamedVariant<C> {
    type Error = C::Error;
    type Variant = C;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, C), C::Error> {
        seed.deserialize(StrDeserializer::new(&self.0)).map(|name| (name, self.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::encoding::{decode, encode};
    use crate::protocol::shard::{ShardAnswer, ShardResponse};

    #[test]
    fn refusals_keep_their_released_bytes() {
        for (refusal, released) in [
            (Refusal::NotYet, &b"\x81\xa7Refused\xa6NotYet"[..]),
            (Refusal::Full(Obstacle::Queue(4_095)), b"\x81\xa7Refused\x81\xa9QueueFull\xcd\x0f\xff"),
            (Refusal::Full(Obstacle::Jobs(0)), b"\x81\xa7Refused\x81\xa9QueueFull\xcd\x80\x00"),
            (Refusal::Full(Obstacle::Jobs(2)), b"\x81\xa7Refused\x81\xa9QueueFull\xcd\x80\x02"),
        ] {
            assert_eq!(encode(Reply::<ShardAnswer>(Err(refusal))), released);
            assert_eq!(decode::<Reply<ShardResponse>>(released).unwrap().0.err(), Some(refusal));
        }
    }

    #[test]
    fn reply_adds_no_byte_to_a_response() {
        // Plain MessagePack would lose the nested option.
        let calls = ShardResponse::Calls(vec![Ok(Some(None::<u8>)), Ok(None), Err(Refusal::NotFound)]);
        for bare in [ShardResponse::Done, ShardResponse::Count(7), calls].map(encode) {
            assert_eq!(encode(decode::<Reply<ShardResponse<Option<Option<u8>>>>>(&bare).unwrap()), bare);
        }
    }
}
