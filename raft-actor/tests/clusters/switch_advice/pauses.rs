//! A state that has become too slow for its pause since the trial.

use std::time::Duration;

use raft_actor::prelude::*;
use raft_actor::{HostBuilder, StateMachine};
use serde::{Deserialize, Deserializer, Serialize};

use super::{NEW, Site, refusal, wait_until_in_charge, wait_until_ready_as_standby, word_after};

const PAUSE: Duration = Duration::from_secs(1);

/// Counts commands. After the first one, a member with `IS_FAR` needs longer than the pause to load it.
#[derive(Clone, Default, Serialize)]
struct Store<const IS_FAR: bool>(u64);

impl<'de, const IS_FAR: bool> Deserialize<'de> for Store<IS_FAR> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let count = u64::deserialize(from)?;
        if IS_FAR && count > 0 {
            std::thread::sleep(PAUSE + PAUSE / 4);
        }
        Ok(Self(count))
    }
}

impl<const IS_FAR: bool> StateMachine for Store<IS_FAR> {
    type Command = ();
    type Response = u64;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) -> u64 {
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) {}
}

#[actix_rt::test]
async fn abandoned_pause_counts_as_a_trial_and_names_a_pause_that_suffices() {
    let short_pause = |host: HostBuilder| host.switch_pause_max(PAUSE);
    let (mut site, old) = Site::found::<Store<false>>(3).await;
    let far = site.run_with::<Store<true>>(1, NEW, short_pause).await;
    wait_until_ready_as_standby(&far).await;
    raft_test_support::wait::eventually_async("the state grows", async || old.write(()).await.ok()).await;
    // With further writes, each pause needs a fresh snapshot.
    let writer = actix_rt::spawn(async move {
        loop {
            drop(old.write(()).await);
        }
    });
    let _near = site.run_with::<Store<false>>(2, NEW, short_pause).await;

    let (advice, _) = refusal(&far, "switch_pause_max from 1s to ").await;
    writer.abort();
    let seconds = word_after(&advice, "from 1s to ").trim_end_matches("s,").parse().expect("a number");
    let far = site.run_with::<Store<true>>(1, NEW, |host| host.switch_pause_max(Duration::from_secs(seconds))).await;
    wait_until_in_charge(&far).await;
}
