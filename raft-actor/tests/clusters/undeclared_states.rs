//! A state that would never be compared, or whose timers would never fire, starts only if it declares that.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use raft_actor::date_and_random::DateTimers;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{Digest, Snapshot};
use serde::{Deserialize, Serialize};

use crate::support::single_host;

/// Returns why this state does not start.
async fn refusal<S: StateMachine>(state: S) -> Option<String> {
    match single_host(&LocalNetwork::default()).in_memory().snapshot_every(1_000).start(state).await {
        Ok(raft) => {
            raft.shutdown().await;
            None
        }
        Err(error) => Some(error.to_string()),
    }
}

struct Handwritten<const HAS_DIGEST: bool, const IS_COMPARABLE: bool>;

impl<const HAS_DIGEST: bool, const IS_COMPARABLE: bool> Snapshot for Handwritten<HAS_DIGEST, IS_COMPARABLE> {
    type Frozen = ();

    fn freeze(&self) {}

    fn save((): (), _: &mut dyn Write) -> io::Result<()> {
        Ok(())
    }

    fn load(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

impl<const HAS_DIGEST: bool, const IS_COMPARABLE: bool> StateMachine for Handwritten<HAS_DIGEST, IS_COMPARABLE> {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) {}

    fn digest(&self) -> Option<Digest> {
        HAS_DIGEST.then(|| Digest::of(()))
    }

    fn is_comparable() -> bool {
        IS_COMPARABLE
    }
}

#[actix_rt::test]
async fn state_without_a_digest_starts_only_if_it_declares_that() {
    let error = refusal(Handwritten::<false, true>).await.unwrap();
    assert!(error.contains("has no digest") && error.contains("is_comparable"), "{error}");
    assert_eq!(refusal(Handwritten::<false, false>).await, None);
    assert_eq!(refusal(Handwritten::<true, true>).await, None);
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, actix::Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Ring;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Room {
    cleanings: DateTimers<Ring>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Hotel<const BUILD: u8> {
    #[serde(rename = "alarms", alias = "wakeups")]
    calls: Timers<Ring>,
    checkouts: Timers<Ring>,
    rooms: BTreeMap<u8, Room>,
    mails: Outbox<u8>,
}

impl<const BUILD: u8> Update<Ring> for Hotel<BUILD> {
    fn update(&mut self, _: Ring, _: &mut ApplyContext<'_>) {}
}

replicated_actor!(Hotel<0> { timers { calls } unmanaged { rooms } });
replicated_actor!(Hotel<1> { timers { calls, checkouts } });
replicated_actor!(Hotel<2> { timers { calls, checkouts } unmanaged { rooms } });

#[actix_rt::test]
async fn state_with_timers_that_are_not_listed_does_not_start() {
    let error = refusal(Hotel::<0>::default()).await.unwrap();
    assert!(error.contains("`checkouts`") && error.contains("would never fire"), "{error}");
    let error = refusal(Hotel::<1>::default()).await.unwrap();
    assert!(error.contains("`rooms`"), "{error}");
    assert_eq!(refusal(Hotel::<2>::default()).await, None);
}
