//! Tests of the node as an actor.

use actix::prelude::*;

use super::support::*;
use crate::callers::Failure;
use crate::client::engine::DEFAULT_LIFETIME;
use crate::handle::gateway::FailedMessages;
use crate::handle::queue::RequestQueue;
use crate::handle::{ClientQueue, Gateway, Read, ReadError, SessionState, Write, WriteError};

fn start_on<S: crate::StateMachine>(queue: std::sync::Arc<RequestQueue<S>>) -> Addr<Gateway<S>> {
    let failed = FailedMessages::new(1.into(), 0.into());
    Gateway::new(queue, &SessionState::shared(7, DEFAULT_LIFETIME), Box::new(|| 0), failed.into()).start()
}

fn start_gateway() -> (Addr<Gateway<WordList>>, std::sync::Arc<RequestQueue<WordList>>, ClientQueue) {
    let (queue, node) = words();
    (start_on(queue.clone()), queue, node)
}

async fn batch(node: &ClientQueue) -> crate::handle::ClientBatch {
    std::future::poll_fn(|cx| node.poll_batch(cx)).await.expect("it is open")
}

#[actix_rt::test]
async fn gateway_answers_like_the_handle() {
    let (gateway, _queue, node) = start_gateway();
    let request = gateway.send(Write("word".to_owned()));
    let node = async {
        let mut waiting = batch(&node).await.writes.expect("a write").waiting;
        waiting.answers().answer::<WordWrites>(5);
        waiting.complete();
    };
    let (answer, ()) = tokio::join!(request, node);
    assert_eq!(answer.expect("the gateway runs").expect("answered"), 5);
}

#[actix_rt::test]
async fn query_to_the_gateway_is_linearizable() {
    let (gateway, _queue, node) = start_gateway();
    let request = gateway.send(Read(3));
    let node = async {
        let mut waiting = batch(&node).await.reads.expect("a linearizable read");
        let mut answers = waiting.answers();
        assert_eq!(answers.input::<WordReads>(), Some(3));
        answers.answer::<WordReads>(Some("three".to_owned()));
    };
    let (answer, ()) = tokio::join!(request, node);
    assert_eq!(answer.expect("the gateway runs").expect("answered").as_deref(), Some("three"));
}

#[actix_rt::test]
async fn refused_message_is_answered_at_once() {
    let (gateway, _queue, node) = start_gateway();
    node.close(Failure::ShuttingDown);
    let write = gateway.send(Write("late".to_owned())).await.expect("the gateway runs");
    assert!(matches!(write, Err(WriteError::ShuttingDown {})));
    let read = gateway.send(Read(1)).await.expect("the gateway runs");
    assert!(matches!(read, Err(ReadError::ShuttingDown {})));
}

#[actix_rt::test]
async fn stopped_node_fails_gateway_senders() {
    let (gateway, _queue, node) = start_gateway();
    let write = gateway.send(Write("word".to_owned()));
    let read = gateway.send(Read(1));
    let gone = async { drop(batch(&node).await) };
    let (write, read, ()) = tokio::join!(write, read, gone);
    assert!(matches!(write.expect("the gateway runs"), Err(WriteError::NodeStopped { maybe_applied: true, .. })));
    assert!(matches!(read.expect("the gateway runs"), Err(ReadError::NodeStopped { .. })));
}

#[actix_rt::test]
async fn fire_and_forget_command_is_written() {
    let (gateway, _queue, node) = start_gateway();
    gateway.do_send(Write("word".to_owned()));
    gateway.do_send(Read(1));
    let batch = batch(&node).await;
    assert!(batch.reads.is_none(), "an answer that nobody wants need not be found");
    answer(batch.writes.expect("a write").waiting, 0);
}

/// A value that panics when it is encoded.
#[derive(Clone, Default, serde::Deserialize)]
struct PanicsOnEncode;

impl serde::Serialize for PanicsOnEncode {
    fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        panic!("asked to")
    }
}

impl crate::StateMachine for PanicsOnEncode {
    type Command = Self;
    type Response = ();
    type Query = ();
    type Answer = ();
    fn apply(&mut self, _: &mut crate::ApplyContext<'_>, _: Self) {}
    fn query(&self, (): ()) {}
}

#[actix_rt::test]
async fn gateway_survives_panic_in_encoding() {
    let (queue, node) =
        RequestQueue::<PanicsOnEncode>::new(crate::handle::QueueLimits::default(), crate::clock::Clock::start());
    let gateway = start_on(queue);
    assert!(gateway.send(Write(PanicsOnEncode)).await.is_err(), "told that there will be no answer");
    let request = gateway.send(Read(()));
    let gone = async { drop(batch(&node).await) };
    let (read, ()) = tokio::join!(request, gone);
    assert!(matches!(read.expect("the gateway runs"), Err(ReadError::NodeStopped { .. })));
}
