//! One member of a shard, with a log that the test writes.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use raft_actor::internal::remote;
use raft_actor::messages::HandlesQuery;
use raft_actor::state_machine::ChangedTopics;
use raft_actor::{Snapshot, revision};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::typed::Shard;
use super::types::{EntityTypes, encode_message};
use crate::api::context::CommandOf;
use crate::prelude::*;
use crate::protocol::batch::{Address, Piece, join};
use crate::protocol::{
    Delivery, DeliveryContent, EntityId, Key, Layout, Life, MessageFilter, Order, PageStart, Refusal, Reply,
    RestoreStep, ShardAnswer, ShardCommand, ShardQuery, ShardResponse, Upkeep, decode, encode, shard_of,
};

thread_local! {
    static CLONES: Cell<u64> = const { Cell::new(0) };
    static ENCODINGS: Cell<u64> = const { Cell::new(0) };
}

/// Counts how often its entity is cloned and encoded.
#[derive(Default, Deserialize)]
struct Probe(u8);

impl Clone for Probe {
    fn clone(&self) -> Self {
        CLONES.set(CLONES.get() + 1);
        Self(0)
    }
}

impl Serialize for Probe {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ENCODINGS.set(ENCODINGS.get() + 1);
        self.0.serialize(serializer)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Room {
    lines: Feed<String>,
    later: Timers<Due>,
    probe: Probe,
    jobs: Outbox<u8>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Act {
    Say(String),
    /// Sends to this shard.
    Send(u32),
    /// Sets this many timers without a delay.
    Later(u32, Box<Act>),
    Delete,
    WithdrawJob,
    Pay {
        amount: u8,
    },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Due(u32, Act);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<String>")]
struct Lines;

impl Update<Act> for Room {
    fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) {
        match act {
            Act::Say(line) => self.lines.push(line, ctx),
            Act::Send(to) => ctx
                .send::<Room>((0..99).map(|key| key.to_string()).find(|key| shard_of(key, 2) == to).unwrap(), say("")),
            Act::Later(count, act) => {
                (0..count).for_each(|at| self.later.set(Due(at, Act::clone(&act)), Duration::ZERO, ctx))
            }
            Act::WithdrawJob => {
                self.lines.push("withdrawn".into(), ctx);
                self.jobs.step(raft_actor::collections::OutboxStep::drop_message(1), ctx);
            }
            Act::Pay { amount } => self.lines.push(amount.to_string(), ctx),
            Act::Delete => ctx.delete(),
        }
    }
}

impl Update<Due> for Room {
    fn update(&mut self, Due(_, act): Due, ctx: &mut ApplyContext<'_>) {
        self.update(act, ctx);
    }
}

impl Answer<Lines> for Room {
    fn answer(&self, _: Lines, _: &QueryContext) -> Vec<String> {
        self.lines.after(LogIndex::ZERO, |_| true).into_events().unwrap().into_iter().map(|line| line.event).collect()
    }
}

replicated_actor!(Room { commands { act: Act, due: Due } queries { lines: Lines } timers { later } });
entities!(Chat { room: Room });

fn say(line: &str) -> Act {
    Act::Say(line.to_owned())
}

fn message(key: &str, act: Act) -> Bytes {
    encode_message::<Room>(key, CommandOf::<Room>::into_command(act)).unwrap()
}

type Response = Reply<ShardResponse<<Chat as EntityTypes>::Response>>;

struct Member {
    shard: Shard<Chat>,
    index: u64,
    time: Duration,
    revision: u32,
    failure: Option<String>,
}

impl Member {
    /// Its queues hold ten small messages.
    fn new(revision: u32) -> Self {
        let mut member =
            Self { shard: Shard::new(Arc::default(), false), index: 0, time: Duration::ZERO, revision, failure: None };
        member.apply(ShardCommand::Found(Layout { shards: 2, queue_bytes_max: 640 }));
        member.keep_up();
        member
    }

    fn apply(&mut self, command: ShardCommand) -> Response {
        self.index += 1;
        let mut ctx = ApplyContext::for_test(self.index, self.time).with_revision(self.revision);
        let response = self.shard.apply(&mut ctx, decode(&encode(command)).unwrap());
        self.failure = self.failure.take().or(ctx.nesting.take_failure().map(|error| error.to_string()));
        response
    }

    fn context(&self) -> QueryContext {
        QueryContext::for_test(self.index, self.time).with_revision(self.revision)
    }

    /// Applies the alarm, if it is due.
    fn keep_up(&mut self) -> Option<Response> {
        let (_, command) =
            (Shard::HOOKS.alarm_at)(&self.shard, &self.context(), self.time).filter(|(at, _)| *at <= self.time)?;
        Some(self.apply(decode(&encode(command)).unwrap()))
    }

    /// Returns whether the call was applied.
    fn call(&mut self, key: &str, act: Act) -> bool {
        let response = self.apply(ShardCommand::Calls(join([message(key, act)].iter())));
        matches!(response, Reply(Ok(ShardResponse::Calls(results))) if results[0].is_ok())
    }

    fn deliver(&mut self, first: u64, content: DeliveryContent) {
        self.apply(ShardCommand::Deliver(Delivery {
            from: 1,
            cut: 0,
            first,
            content,
            breaks_deadlock: false,
            passes_to: None,
            forks: Bytes::new(),
            judged_by: None,
        }));
    }

    fn follow(&self, key: &str, position: u64) -> (Vec<String>, Life) {
        let query = encode(Room::wrap_query(Lines));
        let position = Some(LogIndex::new(position));
        let answer = self
            .shard
            .query_at(&self.context(), ShardQuery::Entity { name: "room".into(), key: key.into(), query, position });
        let Reply(Ok(ShardAnswer::Feed(answer, _, life))) = answer else { panic!("it is refused") };
        (<Room as HandlesQuery<Lines>>::unwrap_answer(decode(&answer).unwrap()).unwrap(), life)
    }

    fn reload(&mut self) {
        let mut saved = Vec::new();
        Shard::<Chat>::save(self.shard.freeze(), &mut saved).unwrap();
        Shard::<Chat>::check_saved(&mut &saved[..]).unwrap();
        self.shard = Shard::new(Arc::default(), false);
        self.shard.load(&mut &saved[..]).unwrap();
    }
}

#[test]
fn any_beginning_of_a_message_has_an_address() {
    let whole = message("lobby", say("hello"));
    assert_eq!(Address::of(&whole), Address { key: "lobby", entity_type: "room", kind: "act" });
    for part in (0..whole.len()).map(|length| &whole[..length]) {
        assert!(["", "act"].contains(&Address::of(part).kind) && remote::split_value(part).is_none());
    }
}

#[test]
fn pieces_of_two_encodings_are_never_joined() {
    let mut member = Member::new(2);
    let [first, second] = ["a", "b"].map(|letter| message("k", say(&letter.repeat(99))));
    let pieces = |whole: &Bytes| {
        Vec::from_iter(Piece::all_of(whole, 40).map(|piece| DeliveryContent::HashedPiece(xxh3_64(whole), piece)))
    };
    let mut interrupted = pieces(&first);
    let late = interrupted.split_off(2);
    for content in interrupted.into_iter().chain(pieces(&second)).chain(late).chain([DeliveryContent::Readable]) {
        member.deliver(0, content);
        member.reload();
    }
    assert_eq!((member.follow("k", 0).0, member.failure), (vec!["b".repeat(99)], None));
}

#[test]
fn old_log_with_pieces_that_do_not_fit_stops_no_shard() {
    let mut member = Member::new(0);
    let whole = message("k", say("hello"));
    for bytes in [whole.slice(..whole.len() - 1), whole] {
        Piece::all_of(&bytes, 9).for_each(|piece| member.deliver(0, DeliveryContent::Piece(piece)));
    }
    assert_eq!((member.follow("k", 0).0, member.failure), (vec!["hello".to_owned()], None));
}

#[test]
fn numbers_that_prove_a_loss_stop_the_shard() {
    let mut sender = Member::new(2);
    let mut receiver = Member::new(2);
    sender.call("k", Act::Send(1));
    sender.apply(ShardCommand::Acknowledge { cut: 0, received: vec![(1, 2)], were_sent: false });
    assert!(sender.failure.unwrap().contains("sent 1 messages to shard 1, which has received 2"));
    receiver.deliver(3, DeliveryContent::Batch(Bytes::new()));
    assert!(receiver.failure.unwrap().contains("confirmed 3 messages of shard 1, and knows of 0"));
}

#[test]
fn member_skips_the_numbers_of_messages_that_only_its_leader_has_sent() {
    let mut member = Member::new(2);
    member.apply(ShardCommand::Acknowledge { cut: 0, received: vec![(1, 2)], were_sent: true });
    member.call("k", Act::Send(1));
    let pending = member.shard.query(ShardQuery::Pending { skipped: Vec::new(), only_full: false });
    let Reply(Ok(ShardAnswer::Pending { batches, .. })) = pending else { panic!("it is refused") };
    assert_eq!((batches[0].first, batches[0].messages.len(), member.failure), (2, 1, None));
}

#[test]
fn full_queue_is_hardly_overfilled_and_costs_other_entities_few_clones() {
    let mut member = Member::new(2);
    let keys = Vec::from_iter((0..1_000).map(|key| key.to_string()));
    assert!(keys.iter().all(|key| member.call(key, say(""))));
    let clones_of = |member: &mut Member, key, act: Act, calls| {
        CLONES.set(0);
        assert!((0..calls).all(|_| member.call(key, act.clone())));
        CLONES.get()
    };
    assert_eq!((0..99).filter(|_| member.call("0", Act::Send(1))).count(), 11);
    assert_eq!(clones_of(&mut member, "1", Act::Send(0), 5), 0);
    assert_eq!(keys.iter().filter(|key| member.call(key, Act::Send(1))).count(), 3);
    assert_eq!(clones_of(&mut member, "999", say(""), 100), 1);
}

#[test]
fn snapshot_and_backup_clone_only_the_changed_entity_and_encode_each_once() {
    let mut member = Member::new(2);
    assert!((0..9).all(|key| member.call(&key.to_string(), say(&"x".repeat(2 << 20)))));
    member.apply(ShardCommand::Cut(1));
    let _frozen = (CLONES.set(0), ENCODINGS.set(0), member.shard.freeze(), member.shard.digest());
    member.call("3", say(""));
    for offset in [0, 1 << 19, 1 << 20] {
        let query = ShardQuery::Export { cut: 1, page: PageStart::Entities("room".into(), 0), offset };
        assert!(matches!(member.shard.query(query), Reply(Ok(ShardAnswer::Export(_)))));
    }
    assert_eq!((CLONES.get(), ENCODINGS.get()), (1, 2), "one pass looks for fields that are never written");
}

#[test]
fn entities_share_the_entries_for_timers() {
    let mut member = Member::new(2);
    member.call("many", Act::Later(600, say("").into()));
    member.call("one", Act::Later(1, say("").into()));
    member.keep_up();
    assert_eq!(["many", "one"].map(|key| member.follow(key, 0).0.len()), [127, 1]);
    assert_eq!((std::iter::from_fn(|| member.keep_up()).count(), member.follow("many", 0).0.len()), (2, 600));
}

#[test]
fn blocked_timers_write_nothing_until_their_queue_has_room() {
    let mut member = Member::new(2);
    assert!((0..300).all(|key| member.call(&key.to_string(), Act::Later(1, Act::Send(1).into()))));
    assert_eq!(std::iter::from_fn(|| member.keep_up()).count(), 2);
    assert!(member.shard.alarm(&member.context()).is_none());
    let sent = |member: &Member| match member.shard.query(ShardQuery::Summary) {
        Reply(Ok(ShardAnswer::Summary(summary))) => summary.sent_messages,
        _ => panic!("it is refused"),
    };
    while sent(&member) < 300 {
        member.apply(ShardCommand::Acknowledge { cut: 0, received: vec![(1, sent(&member))], were_sent: true });
        member.keep_up().expect("there is room");
    }
}

#[test]
fn position_belongs_to_one_life_even_when_that_is_forgotten() {
    let mut member = Member::new(2);
    let mut lives = ["gone", "again"]
        .map(|key| (member.call(key, say("old")), 256 * member.index, member.call(key, Act::Delete)).1)
        .to_vec();
    member.call("again", say("new"));
    lives.push(256 * member.index);
    member.reload();
    assert!(matches!(member.follow("again", lives[1]), (lines, Life::Ended(_)) if lines == ["old"]));
    member.time = Duration::from_secs(61);
    member.keep_up().expect("deleted entities do not stay for ever");
    for _ in 0..2 {
        member.reload();
        assert!(matches!(
            [member.follow("gone", lives[0]).1, member.follow("again", lives[1]).1],
            [Life::Forgotten, Life::Forgotten]
        ));
        assert!(
            [0, lives[2]]
                .iter()
                .all(|at| matches!(member.follow("again", *at), (lines, Life::Present) if lines == ["new"]))
        );
        assert!(matches!(member.follow("never", 1).1, Life::Future(_)));
        member.call("gone", say("back"));
    }
}

#[test]
fn released_messages_are_not_dropped_and_hold_up_only_their_receivers() {
    let mut member = Member::new(2);
    let order = |order| ShardCommand::Order(order, MessageFilter::default());
    let batch = |key, line| DeliveryContent::Batch(join([message(key, say(line))].iter()));
    member.apply(order(Order::Hold));
    member.deliver(0, batch("a", "first"));
    member.apply(order(Order::Release));
    member.deliver(1, batch("a", "second"));
    member.deliver(2, batch("b", "other"));
    assert!(matches!(member.apply(order(Order::Drop)), Reply(Ok(ShardResponse::Count(0)))));
    member.reload();
    assert_eq!(["a", "b"].map(|key| member.follow(key, 0).0.len()), [0, 1]);
    member.keep_up();
    assert_eq!(member.follow("a", 0).0, ["first", "second"]);
}

#[test]
fn member_that_cannot_read_a_page_halts_when_the_restore_goes_on() {
    let mut member = Member::new(2);
    member.apply(ShardCommand::Restore(5, RestoreStep::Begin));
    for number in 0..2 {
        assert_eq!(member.failure, None);
        member.apply(ShardCommand::Restore(5, RestoreStep::Page { number, piece: Piece::of(&encode(7), 0, 9) }));
        member.reload();
    }
    assert!(member.failure.unwrap().contains("cannot read the backup"));
}

#[test]
fn restore_that_was_called_off_cannot_close_the_shard_later() {
    let mut member = Member::new(2);
    member.apply(ShardCommand::Restore(5, RestoreStep::Reserve));
    assert!(!member.call("k", say("")));
    for step in [RestoreStep::CallOff, RestoreStep::Reserve, RestoreStep::Begin] {
        member.apply(ShardCommand::Restore(5, step));
    }
    assert!(member.call("k", say("")));
}

#[test]
fn messages_that_are_set_aside_twice_keep_their_order() {
    let mut member = Member::new(2);
    let all = MessageFilter::default;
    member.apply(ShardCommand::Order(Order::Hold, all()));
    let other_kind = encode_message::<Room>("a", CommandOf::<Room>::into_command(Due(0, say("2")))).unwrap();
    let messages = [message("a", say("1")), other_kind, message("a", say("3"))];
    member.deliver(0, DeliveryContent::Batch(join(messages.iter())));
    member.apply(ShardCommand::Order(Order::Release, all()));
    for kind in ["act", "due"] {
        member.apply(ShardCommand::Order(Order::Hold, all().kind(kind)));
    }
    member.apply(ShardCommand::Order(Order::Release, all()));
    member.keep_up();
    assert_eq!(member.follow("a", 0).0, ["1", "2", "3"]);
}

#[test]
fn handler_that_steps_an_outbox_begins_a_life() {
    let mut member = Member::new(2);
    assert!(member.call("a", Act::WithdrawJob));
    assert_eq!(member.follow("a", 0).0, ["withdrawn"]);
}

/// Applies a command that follows from the number, to one of 40 rooms.
fn act_at_random(member: &mut Member, number: u64) {
    let key = format!("k{}", (number >> 8) % 40);
    let act = [say("hi"), Act::Delete, Act::Send(1)][(number >> 16) as usize % 3].clone();
    match number % 8 {
        0 => _ = member.keep_up(),
        1 => member.time += Duration::from_secs(9),
        2 => _ = member.call(&key, Act::Later(1, Box::new(act))),
        3 => _ = member.call(&key, Act::WithdrawJob),
        _ => _ = member.call(&key, act),
    }
}

#[test]
fn answer_changes_only_with_its_topic_and_a_call_wakes_no_other_entity() {
    for revision in [1, 2] {
        let mut member = Member::new(revision);
        for step in 0..raft_test_support::length::scaled(1_000).max(100) {
            let index = member.index;
            let queries = || {
                let positions = [None, Some(0), Some(1), Some(index << 8)].map(|at| at.map(LogIndex::new));
                (0..40).flat_map(move |key| {
                    positions.map(|position| ShardQuery::Entity {
                        name: "room".into(),
                        key: format!("k{key}").into(),
                        query: encode(Room::wrap_query(Lines)),
                        position,
                    })
                })
            };
            let look = |member: &Member| {
                Vec::from_iter(queries().map(|query| {
                    (member.shard.topic(&query).unwrap(), encode(member.shard.query_at(&member.context(), query)))
                }))
            };
            let before = look(&member);
            *member.shard.changed_topics().unwrap() = ChangedTopics::default();
            let number = xxh3_64(&step.to_le_bytes());
            act_at_random(&mut member, number);
            let after = look(&member);
            let changed = member.shard.changed_topics().unwrap();
            assert!(
                before.iter().zip(after).all(|(before, after)| *before == after || changed.contains(before.0)),
                "step {step}"
            );
        }
        member.time += Duration::from_secs(99);
        member.call("old", say("all deletions are forgotten now"));
        *member.shard.changed_topics().unwrap() = ChangedTopics::default();
        member.call("old", say("hi"));
        let changed = member.shard.changed_topics().unwrap();
        assert_eq!(
            format!("{changed:?}"),
            format!("ChangedTopics {{ listed: [{}], has_all: false }}", EntityId::of("room", "old").0)
        );
    }
}

#[test]
fn scan_misses_no_entity_while_others_come_and_go() {
    for seed in 0..raft_test_support::length::scaled(50) {
        let mut member = Member::new(2);
        let mut below = u32::MAX;
        let mut met = Vec::new();
        let number =
            |member: &Member| xxh3_64(&(seed << 32 | member.index ^ member.time.as_secs() << 16).to_le_bytes());
        for at in 0..20 {
            member.call(&format!("k{at}"), say("hi"));
            member.call(&format!("lasting{at}"), say("hi"));
            member.call(&format!("k{}", at + 20), say("hi"));
        }
        while below > 0 {
            let query = ShardQuery::Scan { name: "room".into(), query: None, below, entities_max: 3 };
            let Reply(Ok(ShardAnswer::Scanned(page, rest))) = member.shard.query_at(&member.context(), query) else {
                panic!("it is refused")
            };
            assert!(page.len() <= 3 && rest < below);
            met.extend(page.into_iter().map(|(key, _)| key));
            below = rest;
            for _ in 0..6 {
                let number = number(&member);
                act_at_random(&mut member, number);
            }
            member.reload();
        }
        assert!((0..20).all(|at| met.contains(&format!("lasting{at}").into())), "seed {seed}: {met:?}");
    }
}

#[test]
fn key_is_remembered_for_a_day_and_a_full_table_refuses_only_new_ones() {
    let mut member = Member::new(3);
    let call = |member: &mut Member, key: &str| {
        let keys = vec![Some(key.into())];
        let response = member.apply(ShardCommand::KeyedCalls(join([message("k", say(key))].iter()), keys));
        let Reply(Ok(ShardResponse::Calls(results))) = response else { panic!("it is refused") };
        results[0].as_ref().err().copied()
    };
    assert_eq!(call(&mut member, "first"), None);
    member.apply(ShardCommand::Upkeep(Box::new(Upkeep { are_keys_full: Some(true), ..Default::default() })));
    assert_eq!([call(&mut member, "first"), call(&mut member, "second")], [None, Some(Refusal::TooManyKeys)]);
    for (seconds, lines) in [(86_400, 1), (86_411, 2)] {
        member.time = Duration::from_secs(seconds);
        member.reload();
        assert!(member.keep_up().is_some() && member.keep_up().is_none());
        assert_eq!((call(&mut member, "first"), member.follow("k", 0).0.len()), (None, lines));
    }
}

#[test]
fn repeat_by_a_build_with_a_further_field_is_the_same_message() {
    #[derive(Serialize, Deserialize)]
    struct Later {
        amount: u8,
        note: Option<String>,
    }
    let mut member = Member::new(1);
    let keys = vec![Some("k".into())];
    let later = encode((
        Key::from("k"),
        BTreeMap::from([(
            "room".to_owned(),
            BTreeMap::from([("act".to_owned(), BTreeMap::from([("Pay".to_owned(), Later { amount: 1, note: None })]))]),
        )]),
    ));
    for (message, refusal) in [
        (later, None),
        (message("k", Act::Pay { amount: 1 }), None),
        (message("k", Act::Pay { amount: 2 }), Some(Refusal::KeyReused)),
    ] {
        let response = member.apply(ShardCommand::KeyedCalls(join([message].iter()), keys.clone()));
        assert!(
            matches!(response, Reply(Ok(ShardResponse::Calls(results))) if results[0].as_ref().err() == refusal.as_ref())
        );
        member.reload();
    }
    assert_eq!(member.follow("k", 0).0, ["1"]);
}

#[test]
fn small_and_large_keyed_calls_are_recognised_in_both_stored_forms() {
    let call = |member: &mut Member, key: &str, text: &str| {
        let batch = join([message("k", say(text))].iter());
        let response = member.apply(ShardCommand::KeyedCalls(batch, vec![Some(key.into())]));
        let Reply(Ok(ShardResponse::Calls(results))) = response else { panic!("it is refused") };
        results[0].as_ref().err().copied()
    };
    let has_name = |member: &Member, key: &str| {
        let mut saved = Vec::new();
        Shard::<Chat>::save(member.shard.freeze(), &mut saved).unwrap();
        saved.windows(key.len()).any(|bytes| bytes == key.as_bytes())
    };
    // The table keeps the first message in its record, the second apart, and only a hash of the third.
    for length in [10, 1_000, 20_000] {
        let text = "x".repeat(length);
        let mut member = Member::new(revision::KEY_SETTINGS - 1);
        for (revision, key) in [(revision::KEY_SETTINGS - 1, "early key"), (revision::KEY_SETTINGS, "later key")] {
            member.revision = revision;
            assert_eq!(call(&mut member, key, &text), None);
            assert_eq!(has_name(&member, key), revision < revision::KEY_SETTINGS);
            member.reload();
            for known in ["early key", key] {
                assert_eq!(call(&mut member, known, &text), None, "{length} bytes under {known}");
                assert_eq!(call(&mut member, known, "other"), Some(Refusal::KeyReused), "{length} bytes under {known}");
            }
        }
        assert!(!has_name(&member, "early key"));
    }
}
