//! Waiting reads of remote clients.

use std::time::Duration;

use raft_actor::envelope::ForwardError;
use raft_actor::internal::remote::encode_answer;
use raft_actor::internal::test_counter::Counter;
use raft_actor::remote::ObservedAnswer;
use raft_actor::{LogIndex, RaftClient};
use raft_transport::RemoteClient;
use raft_transport::client::RemoteError;
use tokio::sync::mpsc;

use super::fake_node::spawn_scripted_node;
use super::sum_hosts::{client_of, cluster_of, counter};

#[tokio::test]
async fn waiter_sees_rising_answers_across_crashes() {
    let mut hosts = cluster_of(3).found(counter).await;
    let client = client_of(&hosts).await.with_timeout(Duration::from_secs(60));
    let (seen, mut answers) = mpsc::unbounded_channel();
    let waiter = tokio::spawn(client.wait_for((), move |sum| seen.send(*sum).is_ok() && *sum == 4));
    assert_eq!(answers.recv().await, Some(0));
    for sum in 1..=4 {
        if sum % 2 == 0 {
            let leader = client.connected_to().expect("it has just been answered").get();
            hosts.crash(leader).await;
            client.write(1).await.unwrap();
            hosts.start(leader, counter).await;
        } else {
            client.write(1).await.unwrap();
        }
        assert_eq!(answers.recv().await, Some(sum));
    }
    assert_eq!(waiter.await.unwrap().unwrap(), 4);
    hosts.shut_down().await;
}

#[tokio::test]
async fn refused_query_ends_the_wait() {
    let (address, script) = spawn_scripted_node(|_, mut line| {
        line.answer_next(Err(ForwardError::BadRequest));
        line
    });
    let client = RemoteClient::<Counter>::connect("sum", [address]).await.unwrap();
    assert!(matches!(client.wait_for((), |_| true).await, Err(RemoteError::BadRequest { .. })));
    script.join().unwrap();
}

#[tokio::test]
async fn waiter_pauses_if_the_node_refuses_only_to_hold_its_query() {
    let (address, script) = spawn_scripted_node(|_, mut line| {
        for mut sum in 1..=3_u64 {
            if sum > 1 {
                line.answer_next(Err(ForwardError::BadRequest));
            }
            let mut observed =
                ObservedAnswer::new(encode_answer(&mut sum).unwrap(), LogIndex::new(sum), Duration::ZERO);
            let read = line.next_request();
            line.answer_with(&read, vec![Ok(encode_answer(&mut observed).unwrap())]);
        }
        line
    });
    let client = RemoteClient::<Counter>::connect("sum", [address]).await.unwrap();
    let start = tokio::time::Instant::now();
    assert_eq!(client.wait_for((), |sum| *sum == 3).await.unwrap(), 3);
    assert!(start.elapsed() >= Duration::from_millis(200));
    script.join().unwrap();
}
