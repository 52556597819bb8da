//! The build in charge skips a new argument of a standby's call only if that has its default.

use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ReadError, WriteError};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};

fn yes() -> bool {
    true
}

fn is_yes(value: &bool) -> bool {
    *value
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Sender {
    notify: bool,
}

mod old {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Receiver {
        id: u64,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    pub(crate) enum Selection {
        Drafts { is_old: bool },
    }

    #[replicated]
    #[derive(Default)]
    pub(crate) struct Mail {
        calls: u64,
    }

    #[handlers]
    impl Mail {
        fn post(&mut self, copies: u64, #[serde(default = "yes", rename = "sign")] sign: bool) -> (u64, bool) {
            self.calls += 1;
            (copies, sign)
        }

        fn forward(&mut self, _from: Sender, _to: Receiver) {
            self.calls += 1;
        }

        fn delete(&mut self, _selection: Selection) {
            self.calls += 1;
        }

        fn calls(&self, skip: u64) -> u64 {
            self.calls - skip
        }
    }
}

mod new {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Receiver {
        pub(crate) id: u64,
        #[serde(default = "yes", skip_serializing_if = "is_yes")]
        pub(crate) notify: bool,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    pub(crate) enum Selection {
        Drafts {
            is_old: bool,
            #[serde(default)]
            ids: Option<Vec<u64>>,
        },
    }

    #[replicated]
    #[derive(Default)]
    pub(crate) struct Mail {
        calls: u64,
    }

    #[handlers]
    impl Mail {
        fn post(
            &mut self,
            copies: u64,
            #[serde(default = "yes", rename = "sign")] sign: bool,
            #[serde(default = "yes", skip_serializing_if = "is_yes", rename = "notify")] _notify: bool,
            #[serde(default, rename = "urgent")] _urgent: bool,
        ) -> (u64, bool) {
            self.calls += 1;
            (copies, sign)
        }

        fn forward(&mut self, _from: Sender, _to: Receiver) {
            self.calls += 1;
        }

        fn delete(&mut self, _selection: Selection) {
            self.calls += 1;
        }

        fn calls(&self, skip: u64, #[serde(default, rename = "limit")] limit: Option<u64>) -> u64 {
            (self.calls - skip).min(limit.unwrap_or(u64::MAX))
        }
    }
}

#[actix_rt::test]
async fn blank_new_argument_is_refused_unless_it_is_the_default() {
    use new::MailMethods as _;

    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = |id, executable| {
        let host = host_on_disk(&network, place.path(), id).peers(local_peers(1..=3)).found_if_empty();
        host.executable(executable).one_build_at_a_time()
    };
    let mut old = Vec::new();
    for id in 1..=3 {
        old.push(host(id, 1).start(old::Mail::default()).await.expect("it starts"));
    }
    for node in &old {
        wait_until(|| node.status().builds.as_ref().is_some_and(|builds| builds.in_charge.is_some())).await;
    }
    old[2].shutdown().await;
    let standby = host(3, 2).hold_switch().start(new::Mail::default()).await.expect("it starts");
    let standby = standby.with_timeout(LONG_TIMEOUT);
    wait_until(|| standby.status().builds.as_ref().is_some_and(|it| it.is_standby && it.not_ready.is_none())).await;

    let drafts = |ids| new::Selection::Drafts { is_old: false, ids };
    let refused = standby.post(1, true, false, false).await;
    assert!(matches!(refused, Err(WriteError::UnknownToLeader { .. })), "{refused:?}");
    let refused = standby.delete(drafts(Some(Vec::new()))).await;
    assert!(matches!(refused, Err(WriteError::UnknownToLeader { .. })), "{refused:?}");
    let refused = standby.forward(Sender { notify: false }, new::Receiver { id: 1, notify: false }).await;
    assert!(matches!(refused, Err(WriteError::UnknownToLeader { .. })), "another struct has that name: {refused:?}");
    let refused = standby.calls(0, Some(0)).await;
    assert!(matches!(refused, Err(ReadError::UnknownToLeader { .. })), "{refused:?}");

    // The old build knows `copies` and `sign`, so these need not have a default.
    assert_eq!(standby.post(0, false, true, false).await.expect("the new arguments are defaults"), (0, false));
    standby.delete(drafts(None)).await.expect("the new field is a default");
    assert_eq!(standby.calls(0, None).await.expect("the new argument is a default"), 2);
}
