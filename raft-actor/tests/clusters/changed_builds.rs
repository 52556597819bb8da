//! A build starts on the log and the snapshots of another one. Only stored things may decide its state.

use std::time::Duration;

use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, Placement, RaftHost, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, in_virtual_time, local_peers, single_host};

/// Defines a build of a shop. Its steps are commands and timers, and each one is noted and sends a mail.
macro_rules! build {
    ($name:ident, steps: [$($step:ident),*], limit: $limit:expr, timers: { $($timers:tt)* } $(unmanaged $unmanaged:tt)?, version: $version:expr) => {
        mod $name {
            use actix::Message;

            use super::*;

            #[derive(Clone, Serialize, Deserialize)]
            pub(super) struct Shop {
                steps: Vec<String>,
                ships: Timers<Step>,
                cancels: Timers<Step>,
                reminders: Timers<Step>,
                mail: Outbox<u8>,
                events: Feed<u8>,
            }

            pub(super) fn shop() -> Shop {
                let (steps, ships, cancels, reminders) = Default::default();
                let mail = Outbox::with_capacity($limit);
                let events = Feed::with_limits($limit, 1 << 20);
                Shop { steps, ships, cancels, reminders, mail, events }
            }

            #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
            #[rtype(result = "()")]
            pub(super) enum Step { $($step),* }

            /// Asks for the steps so far, and the numbers of mails and of events.
            #[derive(Message, Serialize, Deserialize)]
            #[rtype(result = "(String, u64, usize)")]
            pub(super) struct Show;

            impl Update<Step> for Shop {
                fn update(&mut self, step: Step, ctx: &mut ApplyContext<'_>) {
                    if step == Step::Order {
                        self.reminders.set(Step::Remind, Duration::from_millis(100), ctx);
                        self.ships.set(Step::Ship, Duration::from_millis(200), ctx);
                        self.ships.set(Step::Pack, Duration::from_millis(200), ctx);
                        self.cancels.set(Step::Cancel, Duration::from_millis(200), ctx);
                    }
                    self.steps.push(format!("{step:?}"));
                    let _ = self.mail.push(0, ctx);
                    self.events.push(0, ctx);
                }
            }

            impl Answer<Show> for Shop {
                fn answer(&self, _: Show, _: &QueryContext) -> (String, u64, usize) {
                    let after = |index| self.events.after(index, |_| true).into_events();
                    let events = after(LogIndex::ZERO).or_else(|gone| after(gone.oldest.prev())).expect("they are kept");
                    (self.steps.join(" "), self.mail.status().pending, events.len())
                }
            }

            replicated_actor!(Shop {
                commands { step: Step }
                queries { show: Show }
                timers { $($timers)* }
                $(unmanaged $unmanaged)?
                outboxes { mail: u8 }
                methods { fn version(&self) -> u32 { $version } }
            });
        }
    };
}
build!(first, steps: [Order, Pack, Ship, Cancel, Remind], limit: 2, timers: { ships, cancels } unmanaged { reminders }, version: 0);
build!(changed, steps: [Remind, Cancel, Ship, Pack, Order], limit: 9, timers: { reminders, cancels, ships }, version: 0);
build!(gated, steps: [Order, Pack, Ship, Cancel, Remind], limit: 2, timers: { #[since(1)] reminders, ships, cancels }, version: 1);

fn on_disk(host: HostBuilder, disk: &SimDisk) -> HostBuilder {
    host.disk(disk.process())
        .data_dir("/data")
        .log_segment_bytes(64 << 10)
        .placement(Placement::current_thread())
        .allow_mixed_builds()
}

fn only_host(disk: &SimDisk) -> HostBuilder {
    on_disk(single_host(&LocalNetwork::default()), disk)
}

async fn start<S: StateMachine>(host: HostBuilder, machine: S) -> RaftHandle<S> {
    host.start(machine).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

/// Lets the first build take an order, and returns its state when the listed timers have fired.
async fn order_with_first_build(host: HostBuilder, idle_seconds: u64) -> (String, u64, usize) {
    let raft = start(host, first::shop()).await;
    sleep(Duration::from_secs(idle_seconds)).await;
    raft.call(first::Step::Order).await.unwrap();
    let state = raft.ask_until(first::Show, |(steps, ..)| steps.split(' ').count() == 4).await.unwrap();
    raft.shutdown().await;
    state
}

/// The reminder was due first, but the first build has not listed it. So it fires after the past.
#[test]
fn other_lists_orders_and_limits_do_not_change_the_past() {
    in_virtual_time(async {
        // An idle leader writes entries with the time, before the first command.
        for idle_seconds in [0, 200] {
            let disk = SimDisk::new(1);
            let before = order_with_first_build(only_host(&disk), idle_seconds).await;
            assert_eq!(before, ("Order Cancel Ship Pack".into(), 2, 2));
            let raft = start(only_host(&disk), changed::shop()).await;
            let state = raft.ask_until(changed::Show, |(steps, ..)| steps.contains("Remind")).await.unwrap();
            assert_eq!(state, ("Order Cancel Ship Pack Remind".into(), 2, 2));
        }
    });
}

/// A limit on the version keeps revision 0, whose log is that of version 0.1.1: the list and the keys break ties.
#[test]
fn alarms_of_revision_0_replay_as_before_and_skip_later_timers() {
    in_virtual_time(async {
        let disk = SimDisk::new(1);
        assert_eq!(
            order_with_first_build(only_host(&disk).commands_version_max(0), 0).await.0,
            "Order Pack Ship Cancel"
        );
        let raft = start(only_host(&disk), gated::shop()).await;
        let (steps, ..) = raft.ask_until(gated::Show, |(steps, ..)| steps.contains("Remind")).await.unwrap();
        assert_eq!(steps, "Order Pack Ship Cancel Remind");
    });
}

/// A state machine without the macro. It responds with the revision, and sets a timer if its state has timers.
#[derive(Clone, Serialize, Deserialize)]
struct ByHand<T>(T);

trait Content: Clone + Serialize + serde::de::DeserializeOwned + Send + 'static {
    fn change(&mut self, ctx: &ApplyContext<'_>);
}

impl Content for Timers<u8> {
    fn change(&mut self, ctx: &ApplyContext<'_>) {
        self.set(1, Duration::from_secs(1), ctx);
    }
}

impl Content for Feed<u8> {
    fn change(&mut self, ctx: &ApplyContext<'_>) {
        self.push(1, ctx);
    }
}

impl Content for Outbox<u8> {
    fn change(&mut self, ctx: &ApplyContext<'_>) {
        self.push(1, ctx).expect("it has room");
    }
}

impl Content for u8 {
    fn change(&mut self, _: &ApplyContext<'_>) {}
}

impl<T: Content> StateMachine for ByHand<T> {
    type Command = ();
    type Response = u32;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, (): ()) -> u32 {
        self.0.change(ctx);
        ctx.revision()
    }

    fn query(&self, (): ()) {}
}

#[test]
fn first_command_of_a_new_group_has_the_newest_revision() {
    in_virtual_time(async {
        let raft = start(only_host(&SimDisk::new(1)), ByHand(Feed::default())).await;
        assert_eq!(raft.write(()).await.unwrap(), raft_actor::revision::NEWEST);
    });
}

/// Founds a group at revision 0, and starts its member again without a limit.
async fn start_existing<S: StateMachine + Clone>(machine: S) -> RaftHandle<S> {
    let disk = SimDisk::new(1);
    let held = start(only_host(&disk).commands_version_max(0), machine.clone()).await;
    sleep(Duration::from_secs(5)).await;
    held.shutdown().await;
    start(only_host(&disk), machine).await
}

#[test]
fn existing_group_rises_as_far_as_it_needs_and_keeps_its_log() {
    in_virtual_time(async {
        let with_timers = start_existing(ByHand(Timers::default())).await;
        assert_eq!(with_timers.write(()).await.unwrap(), 1);
        let without = start_existing(ByHand(0_u8)).await;
        let with_feed = start_existing(ByHand(Feed::default())).await;
        let with_outbox = start_existing(ByHand(Outbox::<u8>::default())).await;
        for revisions in [[0, 0, 1], [0, 5, 5], [0, 5, 5]] {
            assert_eq!(
                [without.write(()).await, with_feed.write(()).await, with_outbox.write(()).await].map(Result::unwrap),
                revisions
            );
            sleep(Duration::from_secs(5)).await;
        }
        assert_eq!([with_feed.status(), with_outbox.status()].map(|status| status.snapshot_index.get()), [0, 0]);
    });
}

/// The members start from snapshots, so only the use of the timers shows that the group needs the revision.
#[test]
fn revision_rises_on_demand_when_no_member_holds_it_back() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let disks = [1, 2, 3].map(SimDisk::new);
        let start_member = async |id: u64, version_max| {
            let host = RaftHost::builder()
                .node(id)
                .transport(network.transport(id))
                .peers(local_peers(1..=3))
                .found_if_empty();
            start(on_disk(host, &disks[id as usize - 1]).commands_version_max(version_max), ByHand(Timers::default()))
                .await
        };
        let mut members = vec![start_member(1, 0).await, start_member(2, 0).await, start_member(3, 0).await];
        for id in 1..=3 {
            for _ in 0..2 {
                assert_eq!(members[0].write(()).await.unwrap(), 0);
                sleep(Duration::from_secs(5)).await;
            }
            let member = members.remove(0);
            member.snapshot().await.unwrap();
            member.shutdown().await;
            members.push(start_member(id, u32::MAX).await);
            sleep(Duration::from_secs(5)).await;
        }
        members[0].write(()).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert_eq!(members[0].write(()).await.unwrap(), 1);
    });
}

/// A build with this state, these commands and this version. It only counts its commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Build<S, C, const VERSION: u32> {
    count: u64,
    state: S,
    #[serde(skip)]
    commands: std::marker::PhantomData<fn() -> C>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct WithRefunds {
    #[serde(default)]
    refunds: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct WithoutRefunds {}

#[derive(Clone, Default, Serialize, Deserialize)]
enum Orders {
    #[default]
    Order,
}

#[derive(Clone, Default, Serialize, Deserialize)]
enum OrdersAndRefunds {
    #[default]
    Order,
    Refund,
}

trait Value: Clone + Default + Serialize + serde::de::DeserializeOwned + Send + 'static {}

impl<T: Clone + Default + Serialize + serde::de::DeserializeOwned + Send + 'static> Value for T {}

impl<S: Value, C: Value, const VERSION: u32> StateMachine for Build<S, C, VERSION> {
    type Command = C;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, _: C) {
        self.count += 1;
    }

    fn query(&self, (): ()) -> u64 {
        self.count
    }

    fn version(&self) -> u32 {
        VERSION
    }
}

/// Returns whether a build continues from the snapshot of one with version 1 that has applied this command, while the
/// group used version 0.
async fn continues<B: StateMachine<Query = (), Answer = u64> + Default>(command: OrdersAndRefunds) -> bool {
    let disk = SimDisk::new(1);
    let raft =
        start(only_host(&disk).commands_version_max(0), Build::<WithRefunds, OrdersAndRefunds, 1>::default()).await;
    raft.write(command).await.unwrap();
    raft.snapshot().await.unwrap();
    raft.shutdown().await;
    match only_host(&disk).start(B::default()).await {
        Ok(raft) => assert_eq!(raft.read(()).await.unwrap(), 1),
        Err(error) => {
            assert!(error.to_string().contains("unknown variant `Refund`"), "{error}");
            return false;
        }
    }
    true
}

#[test]
fn snapshot_with_unknown_command_is_loaded_only_by_a_build_that_has_removed_it() {
    use OrdersAndRefunds::{Order, Refund};
    in_virtual_time(async {
        assert!(continues::<Build<WithoutRefunds, Orders, 0>>(Order).await, "the command was never written");
        assert!(!continues::<Build<WithRefunds, Orders, 0>>(Refund).await, "the build is older");
        assert!(!continues::<Build<WithoutRefunds, Orders, 1>>(Refund).await, "it would lose a field");
        assert!(continues::<Build<WithRefunds, Orders, 1>>(Refund).await, "it loses nothing");
        assert!(continues::<Build<WithoutRefunds, Orders, 2>>(Refund).await, "it is newer");
    });
}

/// No variant shows that the old build cannot decode `None` as a number. Only the member itself knows that it has stopped.
#[test]
fn member_that_has_stopped_applying_is_not_revived_by_a_snapshot() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let disks = [1, 2, 3].map(SimDisk::new);
        let host = |id: u64| {
            let host = RaftHost::builder()
                .node(id)
                .transport(network.transport(id))
                .peers(local_peers(1..=3))
                .found_if_empty();
            let settings = raft_actor::Settings { log_tail_entries: 0, log_tail_bytes_max: 0, ..Default::default() };
            on_disk(host, &disks[id as usize - 1]).settings(settings)
        };
        type New = Build<WithRefunds, Option<u8>, 0>;
        let new = [start(host(1), New::default()).await, start(host(2), New::default()).await];
        let old = start(host(3), Build::<WithoutRefunds, u8, 0>::default()).await;
        while new[0].transfer_leadership(raft_actor::NodeId::new(1)).await.is_err() {}
        new[0].write(None).await.unwrap();
        old.watch().wait_for(|status| status.cannot_apply.is_some()).await.unwrap();
        network.isolate(3);
        new[0].write(Some(1)).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        for member in &new {
            member.snapshot().await.unwrap();
        }
        network.rejoin(3);
        let reason = old.stopped().await.to_string();
        assert!(reason.contains("a command that this build does not know"), "{reason}");
        old.shutdown().await;
        assert_eq!(start(host(3), New::default()).await.read(()).await.unwrap(), 2);
    });
}

mod restless {
    use actix::Message;

    use super::*;

    #[derive(Clone, Default, Serialize, Deserialize)]
    pub(super) struct Restless {
        timers: Timers<Ring>,
        spins: u64,
        /// The deadline of the timer that fires once, and when it fired.
        once: (Duration, Option<Duration>),
        text: String,
    }

    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
    #[rtype(result = "()")]
    pub(super) enum Ring {
        Spin,
        SetOnce(Duration),
        Once,
        Append(String),
    }

    #[derive(Message, Serialize, Deserialize)]
    #[rtype(result = "()")]
    pub(super) struct Clear;

    /// Asks for the number of spins, and how late the other timer has fired.
    #[derive(Message, Serialize, Deserialize)]
    #[rtype(result = "(u64, Option<Duration>)")]
    pub(super) struct Show;

    impl Update<Ring> for Restless {
        fn update(&mut self, ring: Ring, ctx: &mut ApplyContext<'_>) {
            match ring {
                Ring::Spin => {
                    self.spins += 1;
                    self.timers.set(Ring::Spin, Duration::ZERO, ctx);
                }
                Ring::SetOnce(delay) => {
                    self.once = (ctx.time() + delay, None);
                    self.timers.set(Ring::Once, delay, ctx);
                }
                Ring::Once => self.once.1 = Some(ctx.time()),
                Ring::Append(text) => self.text += &text,
            }
        }
    }

    impl Update<Clear> for Restless {
        fn update(&mut self, _: Clear, _: &mut ApplyContext<'_>) {
            self.text.clear();
        }
    }

    impl Answer<Show> for Restless {
        fn answer(&self, _: Show, _: &QueryContext) -> (u64, Option<Duration>) {
            (self.spins, self.once.1.map(|fired| fired - self.once.0))
        }
    }

    replicated_actor!(Restless {
        commands { ring: Ring, clear: Clear }
        queries { show: Show }
        timers { timers }
        frees_space { clear }
    });
}

#[test]
fn timer_that_sets_itself_without_delay_is_slowed_and_delays_no_other() {
    use restless::{Restless, Ring, Show};
    in_virtual_time(async {
        let raft = start(only_host(&SimDisk::new(1)), Restless::default()).await;
        raft.call(Ring::SetOnce(Duration::from_millis(5_030))).await.unwrap();
        raft.call(Ring::Spin).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let (spins, lateness) = raft.ask(Show).await.unwrap();
        assert!((150..=220).contains(&spins), "100 at once, and then ten a second, not {spins}");
        assert!(lateness.is_some_and(|lateness| lateness <= Duration::from_millis(20)), "{lateness:?}");
    });
}

#[test]
fn timers_fire_and_freeing_commands_pass_while_the_disk_is_low() {
    use restless::{Clear, Restless, Ring, Show};
    in_virtual_time(async {
        let disk = SimDisk::new(1);
        disk.set_quota(Some(8 * (64 << 10)));
        let raft = start(only_host(&disk), Restless::default()).await;
        raft.call(Ring::SetOnce(Duration::from_secs(300))).await.unwrap();
        let append = || raft.call(Ring::Append("x".repeat(1_000)));
        // Writes also fail while a snapshot is written, so go on after a pause.
        while append().await.is_ok() {
            while append().await.is_ok() {
                sleep(Duration::from_millis(5)).await;
            }
            sleep(Duration::from_secs(3)).await;
        }
        assert_eq!(raft.ask(Show).await.unwrap().1, None);
        sleep(Duration::from_secs(300)).await;
        assert!(matches!(append().await, Err(WriteError::DiskFull { .. })));
        assert!(raft.ask(Show).await.unwrap().1.is_some(), "the timer has fired");
        raft.call(Clear).await.unwrap();
    });
}

/// Lets virtual time pass.
async fn sleep(duration: Duration) {
    raft_actor::internal::clock::Clock::start().sleep(duration).await;
}
