//! Nodes of released builds and of this one can communicate.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::decode;
use raft_actor::{DesiredMembership, NodeId};
use raft_tests::released::{LABELS, Rollout, carried, frame_bytes, frame_digits, greeted_host, is_within, messages};
use serde_json::Value as Json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::data_compatibility::files;

/// Returns the name and the frame of each message that earlier builds have recorded.
fn recorded_frames() -> Vec<(String, String)> {
    let files = files("frames.txt").into_iter().map(|file| fs::read_to_string(file).expect("it is there"));
    let mut recorded = Vec::new();
    for file in files {
        recorded
            .extend(file.lines().filter_map(|line| line.split_once(' ')).map(|(a, b)| (a.to_owned(), b.to_owned())));
    }
    assert!(recorded.len() > 30, "{} frames", recorded.len());
    recorded
}

#[test]
fn frames_of_a_released_build_are_understood() {
    let messages = messages();
    for (name, digits) in recorded_frames() {
        let (_, message) = messages.iter().find(|(known, _)| *known == name).expect("names never change");
        assert_eq!(decode(&frame_bytes(&digits)).expect(&name), *message, "{name}");
    }
}

/// A released build may ignore new messages or refuse them. The messages that it knows must not change.
#[test]
fn released_messages_keep_their_bytes() {
    let messages = messages();
    for (name, digits) in recorded_frames() {
        let (_, message) = messages.iter().find(|(known, _)| *known == name).expect("names never change");
        assert_eq!(frame_digits(message), digits, "{name}");
    }
}

/// Returns the names, the variants and the types in a message, without the values that differ from run to run.
fn shape(value: &Json) -> Json {
    match value {
        Json::Null => Json::Null,
        Json::Bool(_) => "a flag".into(),
        Json::Number(_) => "a number".into(),
        Json::String(variant) if variant.chars().all(char::is_alphabetic) => value.clone(),
        Json::String(_) => "a text".into(),
        Json::Array(items) => items.iter().map(shape).collect(),
        Json::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), shape(field))).collect(),
    }
}

#[actix_rt::test]
async fn released_reports_of_builds_and_precedences_pass_in_both_directions() {
    let shape_of = |message: &Envelope| shape(&carried(message).expect("it is a carrier"));
    for file in files("rollout_frames.txt") {
        let rollout = Rollout::start_other().await;
        let sent = rollout.messages().await;
        for line in fs::read_to_string(file).expect("it is there").lines() {
            let (name, digits) = line.split_once(' ').expect("a name and a frame");
            let released = decode(&frame_bytes(digits)).expect(name);
            let expected = shape_of(&released);
            let found = shape_of(&sent[name]);
            assert!(is_within(&expected, &found), "{name}\nexpected {expected}\nfound {found}");
            rollout.replay(name, &released).await;
        }
        rollout.stop().await;
    }
}

/// Returns the greetings of the releases up to 0.1.2, which send no introductions, and those of the later ones.
fn greetings() -> (Vec<PathBuf>, Vec<PathBuf>) {
    let is_too_old = |file: &PathBuf| {
        ["f00ddb2", "a7a3dc3d", "5cf14c36"].iter().any(|commit| file.ends_with(format!("{commit}/greeting.bin")))
    };
    files("greeting.bin").into_iter().partition(is_too_old)
}

#[actix_rt::test]
async fn release_that_is_too_old_is_told_the_way_on() {
    let (too_old, _) = greetings();
    assert_eq!(too_old.len(), 3);
    for file in too_old {
        let (raft, address) = greeted_host().await;
        let mut connection = TcpStream::connect(address).await.expect("it listens");
        connection.write_all(&fs::read(file).expect("it is there")).await.expect("it is connected");
        let mut answer = vec![0; connection.read_u32().await.expect("it answers") as usize];
        connection.read_exact(&mut answer).await.expect("it answers");
        assert_eq!(answer[..2], [0, 3], "a refusal");
        assert!(String::from_utf8_lossy(&answer).contains("Upgrade all nodes to 0.1.6 first, or stop all nodes"));
        assert!(raft.admin().joining().is_empty());
        raft.shutdown().await;
    }
}

#[actix_rt::test]
async fn released_joiner_is_admitted_with_its_labels() {
    let (_, supported) = greetings();
    for file in supported {
        let (raft, address) = greeted_host().await;
        let mut connection = TcpStream::connect(address).await.expect("it listens");
        connection.write_all(&fs::read(file).expect("it is there")).await.expect("it is connected");
        // The length of the frame, its version and its kind.
        let mut answer = [0; 6];
        connection.read_exact(&mut answer).await.expect("it answers");
        assert_eq!(answer[4..], [0, 2], "a Welcome");
        let joining: Vec<_> = raft.admin().joining().iter().map(|node| node.node_id.get()).collect();
        assert_eq!(joining, [2]);
        let learner = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let wanted =
            DesiredMembership::of_voters([1]).learners([2]).address(2, learner.local_addr().unwrap().to_string());
        raft.with_timeout(Duration::from_secs(60)).change_membership(wanted).await.expect("the learner is added");
        let labels = BTreeMap::from(LABELS.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert_eq!(raft.admin().labels(), BTreeMap::from([(NodeId::from(2), labels)]));
        raft.shutdown().await;
    }
}
