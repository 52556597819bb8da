//! The released methods behind the hooks are still called, also through a wrapper that knows nothing of `HOOKS`.

use std::time::Duration;

use raft_actor::prelude::*;
use raft_actor::state_machine::decode_command;
use raft_actor::transport::LocalNetwork;
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time};

/// Lists the calls that have reached it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Diary(Vec<String>);

impl StateMachine for Diary {
    type Command = String;
    type Response = String;
    type Query = ();
    type Answer = Vec<String>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, note: String) -> String {
        self.0.push(note);
        "x".repeat(if self.0.len() == 1 { 31 << 20 } else { 0 })
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.0.clone()
    }

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, String)> {
        (self.0.len() == 1).then(|| (Duration::ZERO, "alarm".into()))
    }

    fn alarm_at(&self, ctx: &QueryContext, _: Duration) -> Option<(Duration, String)> {
        Some((self.alarm(ctx)?.0, "alarm_at".into()))
    }

    fn erase_history(&mut self, _: LogIndex) {
        self.0.push("erased".into());
    }

    fn repair_response(response: &mut String, _: usize) {
        *response = "repaired".into();
    }

    fn command_decoder(&self) -> fn(&[u8]) -> Result<String, String> {
        |bytes| decode_command(bytes).map(|note: String| note.to_uppercase())
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Wrapper<S>(S);

impl<S: StateMachine + Clone + Serialize + serde::de::DeserializeOwned> StateMachine for Wrapper<S> {
    type Command = S::Command;
    type Response = S::Response;
    type Query = S::Query;
    type Answer = S::Answer;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: S::Command) -> S::Response {
        self.0.apply(ctx, command)
    }

    fn query(&self, query: S::Query) -> S::Answer {
        self.0.query(query)
    }

    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, S::Command)> {
        self.0.alarm(ctx)
    }

    fn alarm_at(&self, ctx: &QueryContext, time: Duration) -> Option<(Duration, S::Command)> {
        self.0.alarm_at(ctx, time)
    }

    fn is_taken_on_low_disk(command: &S::Command) -> bool {
        S::is_taken_on_low_disk(command)
    }

    fn needs_revision() -> bool {
        S::needs_revision()
    }

    fn pass_on_outboxes(&mut self, heir: &mut Self) -> bool {
        self.0.pass_on_outboxes(&mut heir.0)
    }

    fn erase_history(&mut self, through: LogIndex) {
        self.0.erase_history(through);
    }

    fn repair_response(response: &mut S::Response, bytes_max: usize) {
        S::repair_response(response, bytes_max);
    }

    fn command_decoder(&self) -> fn(&[u8]) -> Result<S::Command, String> {
        self.0.command_decoder()
    }
}

#[test]
fn node_calls_the_methods_of_a_wrapped_machine() {
    in_virtual_time(async {
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1);
        let raft = host.start(Wrapper(Diary::default())).await.unwrap().with_timeout(LONG_TIMEOUT);
        assert!(raft.apply_once("first".into()).await.unwrap() == "repaired");
        raft.wait_for((), |notes| notes.len() == 2).await.unwrap();
        raft.admin().purge(LONG_TIMEOUT).await.unwrap();
        assert_eq!(raft.read(()).await.unwrap()[..3], ["FIRST", "ALARM_AT", "erased"]);
    });
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Mailer {
    mails: Outbox<u64>,
}

replicated_actor!(Mailer { outboxes { mails: u64 } });

#[test]
fn wrapper_reaches_the_methods_of_a_replicated_actor() {
    let hooks = Wrapper::<Mailer>::HOOKS;
    let mut mailer = Wrapper(Mailer::default());
    let mut heir = Wrapper::default();
    mailer.0.mails.push(7, &ApplyContext::for_test(1, Duration::ZERO)).unwrap();
    assert!((hooks.needs_revision)());
    assert!((hooks.is_taken_on_low_disk)(&decode_command(b"\xa6$alarm").unwrap()));
    assert!((hooks.pass_on_outboxes)(&mut mailer, &mut heir));
    assert!(heir.0.mails.iter().eq([&7]));
}
