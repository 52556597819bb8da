//! Applies a batch of calls, each with an [idempotency key](super::keyed_calls) only once.

use raft_actor::ApplyContext;
use raft_actor::internal::KeyTable;

use super::keyed_calls::{KeptMessage, hash_key, millis, repeat};
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::turn::{Messages, Turn};
use crate::protocol::batch::split;
use crate::protocol::{EntityId, Key, Refusal};

impl ShardCore {
    pub(super) fn apply_calls(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        batch: &[u8],
        keys: &[Option<Key>],
        guarded: &[usize],
        messages: &mut dyn Messages,
    ) -> Result<(), Refusal> {
        self.mark_used()?;
        self.calls += messages.count() as u64;
        let mut turn = Turn::new(self, ctx, Cause::Call);
        for (at, message) in split(batch).enumerate() {
            turn.needs_entity = guarded.contains(&at);
            if let Some(Some(key)) = keys.get(at) {
                turn.handle_once(messages, at, key, message);
            } else {
                let outcome = messages.handle(at, message, &mut turn);
                _ = turn.name_if_failed(outcome, || message);
            }
        }
        Ok(())
    }
}

impl Turn<'_, '_> {
    /// Applies a call unless its key is known. Either way, `calls` gets one more result.
    fn handle_once(&mut self, calls: &mut dyn Messages, at: usize, key: &str, message: &[u8]) {
        let (name, receiver) = calls.receiver(at);
        let hash = self.shard.types.hash_message;
        let state = &self.shard.state;
        let entity = EntityId::of(name, receiver);
        let known = &state.contents.outside.keyed_calls;
        let time = state.query_context().time();
        let limits = state.key_limits;
        let has_settings = !state.follows(OldRule::NamedKeys);
        let unquoted = KeyTable::unquote(key.as_bytes()).filter(|text| has_settings && *text != key);
        let find =
            |key| known.table.get(hash_key(entity, key)).filter(|first| !has_settings || first.ends_ms >= millis(time));
        match find(key).or_else(|| find(unquoted?)) {
            Some(first) => calls.add_result(repeat(first, message, hash)),
            None if known.is_full => calls.add_result(Err(Refusal::TooManyKeys)),
            None => {
                let outcome = calls.handle(at, message, self);
                let Ok(()) = self.name_if_failed(outcome, || message) else { return };
                let key = unquoted.unwrap_or(key);
                let end = time + limits.lifetime;
                let kept = KeptMessage::of(message, hash);
                let result = calls.encode_last_result();
                let known = &mut self.shard.state.contents.outside.keyed_calls;
                known.insert(hash_key(entity, key), end, kept, &result);
                if !has_settings {
                    known.names.push_back((end, (entity, Key::from(key))));
                }
                while known.table.erase_oldest_large(limits.bytes_max).is_some() {}
            }
        }
    }
}
