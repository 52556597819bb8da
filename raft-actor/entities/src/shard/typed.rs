//! A shard with the entity types of an application. It converts their commands and results, and leaves the rest to plain code.

use std::any::TypeId;
use std::cmp::Reverse;
use std::io::{self, Read, Write};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::extension::Hooks;
use raft_actor::internal::{KeyLimits, SalvagedState, decode_part, remote};
use raft_actor::state_machine::{ChangedTopics, decode_command};
use raft_actor::{ApplyContext, Digest, QueryContext, Snapshot, StateMachine};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::any_table::Tables;
use super::member::{ShardCore, Signals, Types};
use super::old_rules::formats::FirstFormat;
use super::queues::Cause;
use super::salvage::SalvagedShard;
use super::snapshot::{self, FrozenShard};
use super::turn::{Messages, Turn};
use super::types::EntityTypes;
use crate::protocol::batch::{INDEXES_PER_ENTRY, MESSAGES_MAX, split, take_message};
use crate::protocol::{Key, Refusal, Reply, ShardAnswer, ShardCommand, ShardQuery, ShardResponse, decode_results};

pub(crate) struct Shard<T>(ShardCore, PhantomData<T>);

/// A command with its messages. Decoding it decodes them. So a leader refuses a message that it does not know, and a follower stops
/// before it, as with the commands of any state machine.
pub(crate) struct TypedCommand<T: EntityTypes>(ShardCommand, TypedMessages<T>);

struct TypedMessages<T: EntityTypes> {
    /// Each has the name of its receiver's type. The command is taken when it is applied.
    messages: Vec<(&'static str, Key, Option<T::Command>)>,
    results: Vec<Result<T::Response, Refusal>>,
}

impl<T: EntityTypes> TypedMessages<T> {
    fn new() -> Self {
        Self { messages: Vec::new(), results: Vec::new() }
    }
}

impl<T: EntityTypes> From<ShardCommand> for TypedCommand<T> {
    fn from(command: ShardCommand) -> Self {
        Self(command, TypedMessages::new())
    }
}

impl<T: EntityTypes> Serialize for TypedCommand<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, T: EntityTypes> Deserialize<'de> for TypedCommand<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Self(command, mut typed) = ShardCommand::deserialize(deserializer)?.into();
        typed.messages.reserve_exact(split(command.batch()).take(MESSAGES_MAX).count());
        decode_batch(command.batch(), &mut typed).map_err(Error::custom)?;
        Ok(Self(command, typed))
    }
}

fn decode_batch(mut batch: &[u8], messages: &mut dyn Messages) -> Result<(), String> {
    std::iter::from_fn(|| take_message(&mut batch))
        .take(INDEXES_PER_ENTRY as usize)
        .try_for_each(|message| messages.push(message))?;
    if batch.is_empty() { Ok(()) } else { Err("the batch is malformed".to_owned()) }
}

impl<T: EntityTypes> Messages for TypedMessages<T> {
    fn new_list(&self) -> Box<dyn Messages> {
        Box::new(Self::new())
    }

    fn count(&self) -> usize {
        self.messages.len()
    }

    fn receiver(&self, at: usize) -> (&'static str, &str) {
        (self.messages[at].0, &self.messages[at].1)
    }

    fn handle(&mut self, at: usize, encoded: &[u8], turn: &mut Turn<'_, '_>) -> Result<(), Refusal> {
        let (_, key, command) = &mut self.messages[at];
        let command = command.take().expect("a message is applied once");
        turn.entry.nesting.list_command(&("", &command));
        let result = T::handle(key, command, turn);
        let outcome = result.as_ref().map(drop).map_err(|refusal| *refusal);
        if turn.cause == Cause::Call {
            self.results.reserve_exact(self.messages.len() - at);
            self.results.push(result);
        }
        if turn.has_lagging_spare() {
            turn.update_spare(encoded, self.new_list());
        }
        outcome
    }

    fn push(&mut self, encoded: &[u8]) -> Result<(), String> {
        let (key, command) = decode_part(encoded)?;
        self.messages.push((T::table_name(&command), key, Some(command)));
        Ok(())
    }

    fn encode_last_result(&mut self) -> Bytes {
        self.results.last_mut().and_then(|result| remote::encode_answer(result).ok()).unwrap_or_default()
    }

    fn add_result(&mut self, encoded: Result<&[u8], Refusal>) {
        self.results.push(encoded.and_then(|encoded| decode_results(encoded).unwrap_or(Err(Refusal::BadResult))));
    }
}

impl<T: EntityTypes> Shard<T> {
    pub(crate) fn new(signals: Arc<Signals>, may_start_threads: bool) -> Self {
        let types = Types {
            id: TypeId::of::<T>(),
            empty_tables: || Self::erase(T::default()),
            check_message: Self::check_message,
            hash_message: |message| remote::fingerprint(&mut decode_command::<(Key, T::Command)>(message).ok()?).ok(),
        };
        Self(ShardCore::new(types, signals, may_start_threads), PhantomData)
    }

    pub(crate) fn with_limits(mut self, keys: KeyLimits, job_bytes_max: u64) -> Self {
        self.0.own_key_limits = keys;
        self.0.job_bytes_max = job_bytes_max;
        self
    }

    pub(crate) fn into_salvaged(state: SalvagedState<Self>, may_start_threads: bool) -> SalvagedShard {
        SalvagedShard::new(state.machine.0, state.end, state.left_out, state.has_failed, may_start_threads)
    }

    pub(crate) fn check_message(message: &[u8]) -> Result<(), String> {
        TypedMessages::<T>::new().push(message)
    }

    pub(crate) fn erase(entities: T) -> Tables {
        entities.tables().map(|table| table.boxed_clone()).collect()
    }

    fn typed(tables: Tables) -> T {
        let mut entities = T::default();
        for table in tables {
            entities.table_mut(table.name()).expect("the tables are of these types").copy_from(&*table);
        }
        entities
    }

    fn replace_faulty_results(response: &mut <Self as StateMachine>::Response, bytes_max: usize) {
        let Reply(Ok(ShardResponse::Calls(results))) = response else { return };
        let encode = |result| {
            let encoded = remote::encode_answer(result).ok()?;
            decode_results::<Result<T::Response, Refusal>>(&encoded).map(|_| encoded.len())
        };
        for at in faulty_results(&mut results.iter_mut().map(encode), bytes_max) {
            results[at] = Err(Refusal::BadResult);
        }
    }

    /// The list of applied commands also has the beginnings of messages, which are pairs.
    fn decode_command_or_probe(bytes: &[u8]) -> Result<<Self as StateMachine>::Command, String> {
        if bytes.first() == Some(&0x92) {
            Self::check_message(bytes)?;
        }
        decode_command(bytes)
    }
}

impl<T: EntityTypes> StateMachine for Shard<T> {
    type Command = TypedCommand<T>;
    type Response = Reply<ShardResponse<T::Response>>;
    type Query = ShardQuery;
    type Answer = Reply<ShardAnswer>;

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.alarm_at =
            |shard, ctx, time| shard.0.alarm_to_write(ctx, time).map(|(due, command)| (due, command.into()));
        hooks.first_date = |shard, _| shard.0.first_date();
        hooks.repair_response = Self::replace_faulty_results;
        hooks.command_decoder = |_| Self::decode_command_or_probe;
        hooks.erase_history = |shard, ctx, through| shard.0.erase_history(ctx, through);
        hooks.report_backlog = |shard, ctx, backlog| shard.0.report_backlog(ctx, backlog);
        hooks
    };

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, TypedCommand(command, mut typed): Self::Command) -> Self::Response {
        let has_calls =
            matches!(command, ShardCommand::Calls(_) | ShardCommand::KeyedCalls(..) | ShardCommand::GuardedCalls(..));
        Reply(Ok(match self.0.apply(ctx, command, &mut typed) {
            Ok(ShardResponse::Done) if has_calls => ShardResponse::Calls(typed.results),
            Err(refusal) if has_calls && refusal != Refusal::NotYet => {
                typed.results.resize_with(typed.messages.len(), || Err(refusal));
                ShardResponse::Calls(typed.results)
            }
            Ok(ShardResponse::Done | ShardResponse::Calls(_)) => ShardResponse::Done,
            Ok(ShardResponse::Receipt(receipt)) => ShardResponse::Receipt(receipt),
            Ok(ShardResponse::Count(count)) => ShardResponse::Count(count),
            Ok(ShardResponse::Stepped(response)) => ShardResponse::Stepped(response),
            Err(refusal) => return Reply(Err(refusal)),
        }))
    }

    fn query(&self, query: ShardQuery) -> Self::Answer {
        self.query_at(&QueryContext::default(), query)
    }

    fn query_at(&self, ctx: &QueryContext, query: ShardQuery) -> Self::Answer {
        Reply(self.0.query(ctx, query))
    }

    fn topic(&self, query: &ShardQuery) -> Option<u64> {
        self.0.topic(query)
    }

    fn changed_topics(&mut self) -> Option<&mut ChangedTopics> {
        Some(&mut self.0.changed)
    }

    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, Self::Command)> {
        Some((self.0.next_deadline(ctx)?, ShardCommand::Alarm.into()))
    }

    fn alarms_due(&self, time: Duration) -> usize {
        self.0.alarms_due(time)
    }

    fn version(&self) -> u32 {
        self.0.state.contents.tables.iter().map(|table| table.version()).max().unwrap_or(0)
    }

    fn queries_read_time() -> bool {
        T::any_query_reads_time()
    }

    fn needs_date_and_random() -> bool {
        T::any_needs_date_and_random()
    }

    fn frees_space(TypedCommand(command, typed): &Self::Command) -> bool {
        match command {
            ShardCommand::Calls(_) | ShardCommand::KeyedCalls(..) | ShardCommand::GuardedCalls(..) => {
                typed.messages.iter().all(|(.., command)| command.iter().all(T::passes_low_disk))
            }
            ShardCommand::Acknowledge { .. }
            | ShardCommand::StepJobs(..)
            | ShardCommand::FinishJob(..)
            | ShardCommand::Alarm
            | ShardCommand::PauseJobs(..)
            | ShardCommand::Scanned(..)
            | ShardCommand::Upkeep(_)
            | ShardCommand::Order(..)
            | ShardCommand::Cut(_)
            | ShardCommand::EndCut(_) => true,
            ShardCommand::Found(_) | ShardCommand::Deliver(_) | ShardCommand::Restore(..) => false,
        }
    }

    fn digest(&self) -> Option<Digest> {
        let mut tables = self.0.state.contents.tables.clone();
        tables.iter_mut().for_each(|table| table.use_digests());
        Some(self.digest_with(tables))
    }
}

impl<T: EntityTypes> Shard<T> {
    fn digest_with(&self, tables: Tables) -> Digest {
        let digest = Digest::of((Self::typed(tables), self.0.state.numbers_to_compare()));
        digest.showing_commands(crate::protocol::json::shard_command)
    }
}

/// Returns which results to leave out: those that have no encoded size, and the largest ones until the rest fits.
fn faulty_results(sizes: &mut dyn Iterator<Item = Option<usize>>, bytes_max: usize) -> Vec<usize> {
    let mut sizes: Vec<_> = sizes.map(|size| size.unwrap_or(usize::MAX)).enumerate().collect();
    sizes.sort_by_key(|(_, size)| Reverse(*size));
    let mut room = bytes_max;
    while let Some((_, size)) = sizes.pop_if(|(_, size)| *size <= room) {
        room -= size;
    }
    sizes.into_iter().map(|(at, _)| at).collect()
}

impl<T: EntityTypes> Snapshot for Shard<T> {
    type Frozen = FrozenShard;

    fn freeze(&self) -> FrozenShard {
        self.0.freeze()
    }

    fn save(frozen: FrozenShard, out: &mut dyn Write) -> io::Result<()> {
        frozen.save(out, |first, out| FirstFormat::<T>::save(first.map(Self::typed), out))
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.0.load(input, |input| {
            let mut first = FirstFormat::<T>::default();
            first.load(input).map(|()| first.map(Self::erase))
        })
    }

    fn fork(&self) -> Option<Self> {
        Some(Self(self.0.fork(), PhantomData))
    }

    /// The search for a lost field needs all fields, also those that the digest of an entity leaves out.
    fn digest_by_serde(&self) -> Option<Digest> {
        Some(self.digest_with(self.0.state.contents.tables.clone()))
    }

    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        snapshot::check(saved, &Self::erase(T::default()), FirstFormat::<T>::check_saved)
    }
}
