//! A client sends no command that would arrive without one of its fields.

use raft_actor::{ApplyContext, StateMachine};
use raft_transport::RemoteClient;
use raft_transport::client::RemoteError;
use serde::{Deserialize, Serialize};

use super::sum_hosts::cluster_of;

#[derive(Serialize, Deserialize)]
struct User {
    #[serde(skip_serializing)]
    hash: Option<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Hashes(Vec<Option<String>>);

impl StateMachine for Hashes {
    type Command = User;
    type Response = ();
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, _: &mut ApplyContext<'_>, user: User) {
        self.0.push(user.hash);
    }

    fn query(&self, (): ()) -> usize {
        self.0.len()
    }
}

#[tokio::test]
async fn command_is_refused_with_the_name_of_the_field() {
    let mut hosts = cluster_of(1);
    hosts.start(1, async |host| host.in_memory().start(Hashes::default()).await).await;
    let client = RemoteClient::<Hashes>::connect("sum", hosts.addresses()).await.unwrap();
    let user = || User { hash: Some("h4sh".to_owned()) };
    for refusal in [client.write(user()).await, client.once(Some("key")).apply_once(user()).await] {
        let error = refusal.unwrap_err();
        assert!(matches!(error, RemoteError::UnwrittenField { .. }) && !error.maybe_applied(), "{error}");
        assert!(error.to_string().contains("the field `hash` of `User`"), "{error}");
    }
    assert_eq!(client.read(()).await.unwrap(), 0);
}
