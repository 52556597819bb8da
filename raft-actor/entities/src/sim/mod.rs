//! Runs entities in the deterministic simulator: the real hosts, on a network, disks and clocks that a seed determines.
//!
//! [`SimEntityCluster`] configures a run, and your [`EntityWorkload`] sends the requests and checks the results.
//! Enable the feature `sim` of this crate under `[dev-dependencies]`.
//!
//! # Example
//! This workload moves money between accounts, and checks that the total stays the same, also after a restore onto two hosts:
//!
//! ```
//! use std::time::Duration;
//!
//! use raft_actor_entities::prelude::*;
//! use raft_actor_entities::sim::{CheckResult, EntityWorkload, Failure, Faults, SimCaller, SimEntityCluster};
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Account {
//!     balance: i64,
//! }
//!
//! #[handlers]
//! impl Account {
//!     // Adds an amount, takes it from another account if one is named, and returns the balance.
//!     fn add(&mut self, amount: i64, payer: Option<String>, ctx: &mut ApplyContext<'_>) -> i64 {
//!         if let Some(payer) = payer {
//!             ctx.send::<Account>(payer, account::Add { amount: -amount, payer: None });
//!         }
//!         self.balance += amount;
//!         self.balance
//!     }
//! }
//!
//! #[sharded]
//! struct Bank {
//!     account: Account,
//! }
//!
//! struct Transfers;
//!
//! impl EntityWorkload<Bank> for Transfers {
//!     async fn request(&self, caller: &SimCaller<Bank>) -> CheckResult {
//!         let any = || caller.between(0..=9).to_string();
//!         // A call may fail amid the faults.
//!         let _ = caller.entity::<Account>(any()).add(5, Some(any())).await;
//!         Ok(())
//!     }
//!
//!     async fn check(&self, caller: &SimCaller<Bank>) -> CheckResult {
//!         let mut sum = 0;
//!         for key in 0..=9 {
//!             sum += caller.entity::<Account>(key.to_string()).add(0, None).await?;
//!         }
//!         assert_eq!(sum, 0);
//!         Ok(())
//!     }
//! }
//!
//! fn main() -> Result<(), Box<Failure>> {
//!     let options = EntityOptions::new(4).rebuild_after(Duration::from_secs(3));
//!     let cluster = SimEntityCluster::<Bank>::of(3, options).faults(Faults::all()).restore_onto(2);
//!     cluster.fault_duration(Duration::from_secs(5)).run(7, Transfers)?;
//!     Ok(())
//! }
//! ```
//!
//! Few shards and a short `rebuild_after` in the `EntityOptions` keep the simulation fast. A small `queue_bytes_max` tests how your
//! handlers deal with full queues.
//!
//! # Upgrades and salvages
//! To test an upgrade, keep the types of your previous build in a module, and call
//! `run_upgrade::<old::Bank>(seed, old_workload, workload)` in place of `run`. Hosts then change between the two builds amid the
//! faults, and replay their logs. One stays behind, and is upgraded last. In every other run, messages above 128 bytes travel in
//! pieces. To check progress *during* the faults, let a request ask `caller.stay_healthy(from, to)` whether any fault excuses a
//! delay.
//!
//! To test what your application does after a salvage, use `salvage_onto` in place of `restore_onto`. Half of the hosts or more
//! then die amid the requests, and `caller.salvage()` gives your check the report.
//!
//! # Faults
//! Some kinds of faults have further effects on entities:
//!
//! | kind of fault | what else happens |
//! |---|---|
//! | `membership_change` | hosts are added and removed, removals are cancelled, and removed hosts return |
//! | `wiped_disk` | hosts return with empty disks, or fail permanently, as long as each group keeps a majority |
//! | `power_loss` | a host stays down until its shards are rebuilt, and then gets its share of the shards again |
//! | `delay` | one link carries only 5 to 50 KB in a second |
//! | `clean_shutdown` | in `run`, if your types have a version, the initial hosts start with a limit on it, and are upgraded one by one |
//!
//! # Checks
//! The simulator leaves the results of calls and queries to your workload. It checks Raft's invariants in the directory and in
//! every shard, and also the following:
//!
//! | what must hold | names of the checks |
//! |---|---|
//! | The members of a shard have equal digests, which they compare every four seconds | `equal_states` |
//! | No host deletes a voting replica, or leaves the cluster while it still has one | `no_voter_is_destroyed`, `drained_before_removed` |
//! | The number of concurrent shard moves stays within its limit while there is no other fault. A short outage causes no move | `moves_are_paced`, `no_needless_move` |
//! | After the faults, each shard has all its members on running hosts, and no other host stores it | `shards_have_their_members`, `moved_shards_are_deleted` |
//! | The shards and their leaders spread out. Leaders are compared only without `.zones(n)` | `members_are_in_different_zones`, `shards_spread_evenly`, `leaders_spread_evenly` |
//! | No group uses a version that a host does not know | `cluster_has_one_version` |
//! | Clients during a restore see all shards close together and open together. If a call comes before the restore, no shard stays closed | `restore_is_all_or_nothing` |
//! | The cluster's view shows each shard that cannot serve, and after an incident also each old message. After the faults, it shows no problem, and all hosts are ready | `view_shows_outage`, `view_shows_old_message`, `quiet_view_shows_nothing`, `common_failure_makes_no_host_unready` |
//! | A host reaches all shards although one of its links is cut | `requests_go_around_a_cut_link` |
//! | A salvage names just the shards that have lost their majorities, and finds no lost or unsent message if no committed entry is gone | `salvage_reports_the_loss` |
//! | All work ends after the faults | `view_ends`, `salvage_ends`, `every_caller_is_answered`, `hosts_are_added_and_removed`, `moves_end`, `messages_arrive`, `upgrade_ends`, `backup_ends`, `restore_ends` |

mod build;
mod cluster;
mod hosts;
mod incident;
mod operator;
mod outages;
mod placement_checks;
mod plan;
mod restore_clients;
mod run;
mod traffic;
mod view_checks;
mod workload;

#[doc(no_inline)]
pub use raft_simulator::{Failure, Faults, Report, Violation};

pub use cluster::SimEntityCluster;
#[doc(hidden)]
pub use traffic::Traffic;
pub use workload::{CheckResult, EntityWorkload, SimCaller};
