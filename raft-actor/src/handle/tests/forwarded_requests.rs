//! Tests of callers whose requests are answered by another node.

use bytes::Bytes;
use raft_actor_core::Time;

use super::support::*;
use crate::callers::{Failure, WaitingCallers};
use crate::encoding::encode_to_bytes;
use crate::envelope::{Forward, ForwardError, ForwardKind, ForwardReply};
use crate::handle::{ReadError, WriteError};
use crate::state_machine::entry::{SessionHeader, begin_in_session, plain};
use crate::state_machine::views::Consistency;

const NOT_LEADER: ForwardError = ForwardError::NotLeader { leader: None };

fn encoded<T: serde::Serialize>(value: T) -> Bytes {
    encode_to_bytes(&value).expect("encodes")
}

fn forward(kind: ForwardKind, requests: Vec<Bytes>) -> Forward {
    Forward { id: 9, timeout_ms: 1000, kind, term: None, requests }
}

#[test]
fn forwarding_node_decodes_each_response_for_its_caller() {
    let (queue, node) = words();
    let callers = queue.words(100);
    let mut waiting = node.writes().waiting;
    let retry = waiting.answer_encoded(60, (60..100_u64).map(|n| Ok(encoded(n))).collect());
    assert!(retry.is_empty());
    assert!(!waiting.is_empty());
    waiting.answer_encoded(0, (0..60_u64).map(|n| Ok(encoded(n))).collect());
    assert!(waiting.is_empty(), "all are answered");
    assert_answered_in_order(callers);
}

#[test]
fn unappended_command_is_returned_for_retry() {
    let (queue, node) = words();
    let mut callers = queue.words(7);
    let mut waiting = node.writes().waiting;
    let outcomes = vec![
        Err(ForwardError::NotLeader { leader: Some(3.into()) }),
        Err(ForwardError::ShuttingDown),
        Ok(encoded(2_u64)),
        Err(ForwardError::Unknown),
        Err(ForwardError::Overloaded),
        Err(NOT_LEADER),
    ];
    let retry = waiting.answer_encoded(1, outcomes);
    let runs: Vec<_> = retry.iter().map(|(first, waiting)| (*first, waiting.len())).collect();
    assert_eq!(runs, [(1, 2), (6, 1)]);
    for (first, waiting) in retry {
        answer(waiting, first as u64);
    }
    assert!(matches!(expect_write_error(callers.remove(5)), WriteError::Overloaded {}));
    let unknown = expect_write_error(callers.remove(4));
    assert!(unknown.maybe_applied(), "{unknown}");
    let outcomes: Vec<_> =
        callers.iter_mut().map(|caller| poll_once(caller).map(|outcome| outcome.expect("answered"))).collect();
    assert_eq!(outcomes, [None, Some(1), Some(2), Some(2), Some(6)]);
    assert_eq!(waiting.len(), 7, "the others keep their numbers");
    waiting.answer_encoded(0, vec![Ok(encoded(0_u64))]);
    assert_eq!(expect_ready(callers.remove(0)).expect("answered"), 0);
}

#[test]
fn repeated_and_impossible_replies_do_nothing() {
    let (queue, node) = words();
    let caller = queue.write_word("a");
    let mut waiting = node.writes().waiting;
    waiting.answer_encoded(1, vec![Ok(encoded(5_u64))]);
    waiting.answer_encoded(usize::MAX, vec![Ok(encoded(5_u64)); 3]);
    waiting.answer_encoded(0, Vec::new());
    let retry = waiting.answer_encoded(0, vec![Ok(encoded(1_u64)), Ok(encoded(2_u64)), Err(NOT_LEADER)]);
    assert!(retry.is_empty());
    let again = waiting.answer_encoded(0, vec![Err(NOT_LEADER)]);
    assert!(again.is_empty(), "nobody is left to retry for");
    assert_eq!(expect_ready(caller).expect("answered"), 1);
}

#[test]
fn undecodable_response_is_an_unknown_outcome() {
    let (queue, node) = words();
    let caller = queue.write_word("a");
    node.writes().waiting.answer_encoded(0, vec![Ok(Bytes::from_static(b"\xc1nonsense"))]);
    assert!(expect_write_error(caller).maybe_applied());
}

#[test]
fn forwarded_responses_free_queue_capacity() {
    let (queue, node) = limited_queue(2, 1 << 20);
    let _callers = queue.words(2);
    let mut waiting = node.writes().waiting;
    let retry = waiting.answer_encoded(0, vec![Ok(encoded(1_u64)), Err(NOT_LEADER)]);
    let _third = queue.write_word("one place is free");
    assert!(matches!(expect_write_error(queue.write_word("only one")), WriteError::Overloaded {}));
    drop(retry);
    let _fourth = poll_once(&mut queue.write_word("two places were free")).is_none();
    assert!(waiting.is_empty());
}

#[test]
fn leader_answers_forwarded_requests_by_position() {
    let (outlet, replies) = reply_sink();
    let mut waiting = WaitingCallers::remote(9, far_deadline(), vec![Bytes::new(); 6], outlet);
    let mut first = waiting.split_to(2);
    let mut answers = first.answers();
    answers.answer::<WordWrites>(10);
    answers.answer::<WordWrites>(11);
    first.complete();
    waiting.split_to(1).fail(Failure::NoLeader { leader: Some(2.into()) });
    let mut expiring = waiting.split_to(1);
    expiring.expire(far_deadline(), Failure::TimedOut { maybe_applied: true });
    expiring.fail(Failure::Overloaded);
    drop(waiting);
    let replies = replies.lock().expect("no panic").clone();
    let reply = |first, outcomes| ForwardReply { id: 9, first, outcomes };
    assert_eq!(
        replies,
        [
            reply(0, vec![Ok(encoded(10_u64)), Ok(encoded(11_u64))]),
            reply(2, vec![Err(ForwardError::NotLeader { leader: Some(2.into()) })]),
            reply(3, vec![Err(ForwardError::Unknown)]),
            reply(4, vec![Err(ForwardError::Unknown), Err(ForwardError::Unknown)]),
        ]
    );
}

/// A message with a hundred large answers would exceed the transport's limit, and none of them would arrive.
#[test]
fn large_responses_are_split_across_messages() {
    let (outlet, replies) = reply_sink();
    let mut waiting = WaitingCallers::remote(9, far_deadline(), vec![Bytes::new(); 10], outlet);
    let mut answers = waiting.answers();
    let large = "x".repeat(700 << 10);
    (0..10).for_each(|_| answers.answer::<WordReads>(Some(large.clone())));
    let replies = replies.lock().expect("no panic");
    let places: Vec<_> = replies.iter().map(|reply| (reply.first, reply.outcomes.len())).collect();
    assert_eq!(places, [(0, 2), (2, 2), (4, 2), (6, 2), (8, 2)]);
}

#[test]
fn responses_after_deadline_are_not_sent_twice() {
    let (outlet, replies) = reply_sink();
    let mut waiting = WaitingCallers::remote(9, Time::from_millis(1), vec![Bytes::new(); 2], outlet);
    let mut answers = waiting.answers();
    waiting.expire(far_deadline(), timed_out());
    answers.answer::<WordWrites>(10);
    answers.answer::<WordWrites>(11);
    assert_eq!(replies.lock().expect("no panic").len(), 1);
}

#[test]
fn leader_decodes_or_refuses_forwarded_query() {
    let (_queue, node) = words();
    let (outlet, replies) = reply_sink();
    let requests = vec![encoded(5_u64), Bytes::from_static(b"\xc1"), encoded(6_u64)];
    let mut waiting = node
        .accept_forward(forward(ForwardKind::Read, requests), Time::ZERO, outlet, &Failure::BadRequest)
        .reads
        .expect("reads");
    let mut answers = waiting.answers();
    assert_eq!(answers.input::<WordReads>(), Some(5));
    answers.answer::<WordReads>(Some("five".to_owned()));
    assert_eq!(answers.input::<WordReads>(), None);
    answers.skip();
    assert_eq!(answers.input::<WordReads>(), Some(6));
    answers.answer::<WordReads>(None);
    assert!(waiting.is_answered());
    let mut replies = replies.lock().expect("no panic").clone();
    replies.sort_by_key(|reply| reply.first);
    let outcomes: Vec<_> = replies.into_iter().flat_map(|reply| reply.outcomes).collect();
    assert_eq!(outcomes, [Ok(encoded(Some("five"))), Err(ForwardError::BadRequest), Ok(encoded(None::<String>))]);
}

#[test]
fn leader_refuses_forwarded_non_commands() {
    let (_queue, node) = words();
    let (outlet, replies) = reply_sink();
    let nonsense = Bytes::from_static(b"\xc1");
    let requests = vec![nonsense.clone(), plain(&"a"), plain(&"b"), nonsense, plain(&"c")];
    let batch = node.accept_forward(forward(ForwardKind::Write, requests), Time::ZERO, outlet, &Failure::BadRequest);
    let writes = batch.writes.expect("three of them");
    assert!(writes.commands.each().eq([plain(&"a"), plain(&"b"), plain(&"c")]));
    answer(writes.waiting, 1);
    let replies = replies.lock().expect("no panic");
    let mut firsts: Vec<_> = replies.iter().map(|reply| (reply.first, reply.outcomes.clone())).collect();
    firsts.sort_by_key(|(first, _)| *first);
    assert_eq!(
        firsts,
        [
            (0, vec![Err(ForwardError::BadRequest)]),
            (1, vec![Ok(encoded(1_u64)), Ok(encoded(2_u64))]),
            (3, vec![Err(ForwardError::BadRequest)]),
            (4, vec![Ok(encoded(3_u64))]),
        ]
    );
}

/// This client claims that it already has the answer to the command that it sends. If such a command were accepted, the
/// cluster would regard the answers to later commands as already forgotten. The limit on the number of remembered
/// answers would then never remove an answer of this client.
#[test]
fn client_acking_unsent_command_is_refused() {
    let (_queue, node) = words();
    let (outlet, replies) = reply_sink();
    let framed = |sequence: u64| {
        let once = SessionHeader { client: "mallory", sequence: 101, acknowledged: 100, may_open: true };
        let mut framed = Vec::new();
        begin_in_session(&once, &mut framed).expect("plausible");
        // Overwrite the command's sequence number, which comes after the tag, the time stamp and the flags.
        framed[14..22].copy_from_slice(&sequence.to_le_bytes());
        framed.extend_from_slice(&encoded("a"));
        Bytes::from(framed)
    };
    let batch = node.accept_forward(
        forward(ForwardKind::Write, vec![framed(100), framed(101)]),
        Time::ZERO,
        outlet,
        &Failure::BadRequest,
    );
    let writes = batch.writes.expect("one of them");
    assert!(writes.commands.each().eq([framed(101)]));
    assert_eq!(replies.lock().expect("no panic")[0].outcomes, [Err(ForwardError::BadRequest)]);
}

#[test]
fn forwarded_requests_use_queue_capacity() {
    let (queue, node) = limited_queue(2, 1 << 20);
    let (outlet, replies) = reply_sink();
    let too_many = forward(ForwardKind::Write, vec![plain(&"a"); 3]);
    assert!(node.accept_forward(too_many, Time::ZERO, outlet.clone(), &Failure::BadRequest).is_empty());
    assert_eq!(replies.lock().expect("no panic")[0].outcomes, vec![Err(ForwardError::Overloaded); 3]);
    let fits = forward(ForwardKind::Write, vec![plain(&"a"); 2]);
    let batch = node.accept_forward(fits, Time::ZERO, outlet, &Failure::BadRequest);
    assert!(matches!(expect_write_error(queue.write_word("full")), WriteError::Overloaded {}));
    drop(batch);
    assert!(poll_once(&mut queue.write_word("room again")).is_none());
}

#[test]
fn closed_queue_takes_no_forwarded_requests() {
    let (_queue, node) = words();
    node.close(Failure::ShuttingDown);
    let (outlet, replies) = reply_sink();
    let one = forward(ForwardKind::Read, vec![encoded(1_u64)]);
    assert!(node.accept_forward(one, Time::ZERO, outlet, &Failure::BadRequest).is_empty());
    assert_eq!(replies.lock().expect("no panic")[0].outcomes, [Err(ForwardError::ShuttingDown)]);
}

#[test]
fn read_lost_by_leader_times_out() {
    let (queue, node) = words();
    let reader = queue.read(7, Consistency::Linearizable, SECOND);
    node.reads().answer_encoded(0, vec![Err(ForwardError::Unknown)]);
    assert!(matches!(expect_ready(reader), Err(ReadError::TimedOut {})));
}
