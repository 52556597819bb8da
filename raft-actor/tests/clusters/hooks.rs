//! A node calls the hooks of a state machine, and `replicated_actor!` sets them.

use std::time::Duration;

use raft_actor::extension::Hooks;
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

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.alarm_at = |diary, ctx, _| Some((diary.alarm(ctx)?.0, "alarm_at".into()));
        hooks.repair_response = |response, _| *response = "repaired".into();
        hooks.command_decoder = |_| |bytes| decode_command(bytes).map(|note: String| note.to_uppercase());
        hooks
    };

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

    fn erase_history(&mut self, _: LogIndex) {
        self.0.push("erased".into());
    }
}

#[test]
fn node_calls_the_hooks() {
    in_virtual_time(async {
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1);
        let raft = host.start(Diary::default()).await.unwrap().with_timeout(LONG_TIMEOUT);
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
fn replicated_actor_sets_the_hooks_for_its_outbox() {
    let hooks = Mailer::HOOKS;
    let mut mailer = Mailer::default();
    let mut heir = Mailer::default();
    mailer.mails.push(7, &ApplyContext::for_test(1, Duration::ZERO)).unwrap();
    assert!((hooks.needs_revision)());
    assert!((hooks.is_taken_on_low_disk)(&decode_command(b"\xa6$alarm").unwrap()));
    assert!((hooks.pass_on_outboxes)(&mut mailer, &mut heir));
    assert!(heir.mails.iter().eq([&7]));
}
