//! A new build meets commands that no stored state has.

use std::fs;
use std::time::Duration;

use raft_actor::prelude::*;
use raft_actor::{HostBuilder, ReadError, WriteError};

use super::{NEW, OLD, Site, refusal, wait_until_in_charge, word_after};
use crate::standby_readiness::copy_directory;

const CORRECTED: u64 = 3;
const BEFORE_VALUE: &str = "accept_replay set to ";

macro_rules! release {
    ($name:ident, { $($field:ident)? }, $highest:expr) => {
        mod $name {
            use super::*;

            #[replicated]
            #[derive(Default)]
            pub(super) struct Till {
                sum: u64,
                $($field: u64,)?
            }

            #[handlers]
            impl Till {
                fn pay(&mut self, cents: u64) -> u64 {
                    assert!(cents <= $highest);
                    self.sum += cents;
                    $(self.$field += 1;)?
                    self.sum
                }

                fn sum(&self) -> u64 {
                    self.sum
                }
            }
        }
    };
}

release!(old, { fees }, 100);
release!(without_fees, {}, 100);
release!(panicking, { fees }, 1);

use old::TillMethods as _;
use without_fees::TillMethods as _;

/// Returns nodes that were killed after two payments. Their snapshots have only the first one.
async fn killed(count: u64) -> Site {
    let (mut site, raft) = Site::found::<old::Till>(count).await;
    assert_eq!(raft.pay(1).await.expect("it serves"), 1);
    raft.admin().read_barrier().await.expect("it has the payment");
    let data = site.data.path().to_owned();
    for id in 1..=count {
        site.stop(id).await;
        copy_directory(&data.join(format!("{id}/snapshots")), &data.join(format!("before-stop-{id}")));
    }
    let nodes = site.run_all::<old::Till>(OLD, |host| host).await;
    assert_eq!(nodes[0].pay(2).await.expect("it serves"), 3);
    for id in 1..=count {
        site.stop(id).await;
        let snapshots = data.join(format!("{id}/snapshots"));
        fs::remove_dir_all(&snapshots).expect("the node has stopped");
        fs::rename(data.join(format!("before-stop-{id}")), snapshots).expect("the name is free");
    }
    site
}

fn accepting(value: &str) -> impl Fn(HostBuilder) -> HostBuilder {
    move |host| host.accept_replay(value)
}

#[actix_rt::test]
async fn first_message_names_the_whole_value_for_a_loss_and_a_replay() {
    let mut site = killed(1).await;
    let raft = site.run::<without_fees::Till>(1, NEW).await;
    let (advice, builds) = refusal(&raft, BEFORE_VALUE).await;
    assert!(advice.contains("lacks `fees`"), "{advice}");
    assert_eq!(builds.remedy(), None, "the advice ends with the option as the program spells it");
    let both = word_after(&advice, BEFORE_VALUE);

    // With either name alone, the node still names both.
    let (replay, loss) = both.split_once(',').expect("it has two names");
    let raft = site.run_with::<without_fees::Till>(1, NEW, accepting(replay)).await;
    assert_eq!(word_after(&refusal(&raft, "would drop").await.0, "accept_replay to "), format!("{loss},{replay}"));
    let raft = site.run_with::<without_fees::Till>(1, NEW, accepting(loss)).await;
    assert_eq!(word_after(&refusal(&raft, BEFORE_VALUE).await.0, BEFORE_VALUE), both);

    let raft = site.run_with::<without_fees::Till>(1, NEW, accepting(both)).await;
    assert_eq!(raft.sum().await.expect("it serves"), 3);
}

#[actix_rt::test]
async fn callers_learn_of_the_missing_build_and_a_panic_in_its_replay_asks_for_a_correction() {
    let mut site = killed(3).await;
    let nodes = site.run_all::<panicking::Till>(NEW, |host| host).await;
    for raft in &nodes {
        let impatient = raft.with_timeout(Duration::from_millis(50));
        let is_explained = async || {
            let write = impatient.call(panicking::till::Pay { cents: 1 }).await.expect_err("no voter serves");
            let read = impatient.ask(panicking::till::Sum).await.expect_err("no voter serves");
            let WriteError::NoLeader { stalled_switch: Some(of_write), .. } = write else { return None };
            let ReadError::NoLeader { stalled_switch: Some(of_read), .. } = read else { return None };
            (of_write.contains(BEFORE_VALUE) && of_read.contains(BEFORE_VALUE)).then_some(())
        };
        raft_test_support::wait::eventually_async("the errors name the cause", is_explained).await;
    }

    let (advice, _) = refusal(&nodes[0], BEFORE_VALUE).await;
    let nodes = site.run_all::<panicking::Till>(NEW, accepting(word_after(&advice, BEFORE_VALUE))).await;
    let has_halted = async || nodes.iter().position(|raft| raft.status().cannot_apply.is_some());
    let halted = raft_test_support::wait::eventually_async("the replay panics", has_halted).await;
    let (advice, _) = refusal(&nodes[(halted + 1) % 3], "Start a corrected build on all nodes").await;

    let nodes = site.run_all::<old::Till>(CORRECTED, accepting(word_after(&advice, BEFORE_VALUE))).await;
    wait_until_in_charge(&nodes[0]).await;
    assert_eq!(nodes[0].sum().await.expect("it serves"), 3);
}
