//! Workers that fail slowly, hang, panic or stop, and their operator. The tests run in virtual time.

use std::cell::RefCell;
use std::future::pending;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::{BoxFuture, try_join_all};
use raft_actor::client::RequestError;
use raft_actor::collections::OutboxStatus;
use raft_actor::extension::DeliveryHost;
use raft_actor::handle::OutboxError;
use raft_actor::internal::clock::Clock;
use raft_actor::internal::{HostedJob, Workers};
use raft_actor::prelude::*;
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::transport::LocalNetwork;
use raft_actor::{Bytes, ReadError, Role, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::{gauge, host_on_this_thread, in_virtual_time};

/// Three times the default claim.
const SLOW: Duration = Duration::from_secs(30);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    jobs: Outbox<Job>,
}

/// What the worker does in every attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
enum Job {
    Succeed,
    SucceedSlowly,
    FailSlowly,
    Hang,
    PanicAtOnce,
    PanicLater,
}

impl Update<Job> for Jobs {
    fn update(&mut self, job: Job, ctx: &mut ApplyContext<'_>) -> u64 {
        self.jobs.push(job, ctx).expect("these tests have few jobs")
    }
}

replicated_actor!(Jobs { commands { push: Job } outboxes { jobs: Job } });

fn work(delivery: Delivery<Job>) -> impl Future<Output = Result<(), Retry>> {
    if delivery.message == Job::PanicAtOnce {
        resume_unwind(Box::new("a bad message"));
    }
    async move {
        match delivery.message {
            Job::Succeed => {}
            Job::SucceedSlowly | Job::FailSlowly => Clock::start().sleep(SLOW).await,
            Job::Hang => pending().await,
            Job::PanicAtOnce | Job::PanicLater => resume_unwind(Box::new("a bad message")),
        }
        if delivery.message == Job::FailSlowly { Err(Retry) } else { Ok(()) }
    }
}

struct Worker;

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<Delivery<Job>> for Worker {
    type Result = ResponseFuture<Result<(), Retry>>;

    fn handle(&mut self, delivery: Delivery<Job>, _: &mut Context<Self>) -> Self::Result {
        Box::pin(work(delivery))
    }
}

/// Starts a cluster of one node with these jobs. Returns the node and their ids.
async fn node_with(jobs: &[Job]) -> (RaftHandle<Jobs>, Vec<u64>) {
    let raft = host_on_this_thread(&LocalNetwork::default(), 1, 1).start(Jobs::default()).await.expect("starts");
    let mut ids = Vec::new();
    for job in jobs {
        ids.push(raft.call(*job).await.expect("served"));
    }
    (raft, ids)
}

/// An attempt is overdue as soon as its first claim ends.
fn without_renewals() -> DeliveryOptions {
    DeliveryOptions::default().renew_up_to(Duration::ZERO)
}

/// Fails instead of hanging if the future takes an hour of virtual time.
async fn within_an_hour<T>(future: impl Future<Output = T>) -> T {
    let clock = Clock::start();
    tokio::select! {
        biased;
        output = future => output,
        () = clock.sleep(Duration::from_secs(3_600)) => panic!("nothing happens"),
    }
}

async fn await_status(raft: &RaftHandle<Jobs>, is_done: impl FnMut(&OutboxStatus) -> bool + Send) -> OutboxStatus {
    within_an_hour(raft.ask_until(AskOutbox::<Job>::default(), is_done)).await.expect("served")
}

/// Requires that the good jobs behind many bad ones are done, and that the bad ones are counted and can be dropped.
fn assert_bad_jobs_stop_no_others(deliver: fn(RaftHandle<Jobs>)) {
    in_virtual_time(async {
        let bad = [Job::FailSlowly, Job::Hang, Job::PanicAtOnce, Job::PanicLater].repeat(4);
        let (raft, ids) = node_with(&[&bad[..], &[Job::Succeed, Job::SucceedSlowly, Job::Succeed]].concat()).await;
        deliver(raft.clone());
        let status = await_status(&raft, |status| status.pending == 16).await;
        assert_eq!((status.failing, status.oldest_failing), (16, Some(ids[0])));
        for (id, job) in ids.into_iter().zip(bad) {
            let dropped = raft.call(OutboxStep::<Job>::drop_message(id)).await.expect("served");
            assert_eq!(dropped.map(|dropped| dropped.message), Some(job));
        }
        let status = await_status(&raft, |_| true).await;
        assert_eq!((status.pending, status.failing, status.dropped), (0, 0, 16));
    });
}

#[test]
fn bad_messages_stop_no_function() {
    assert_bad_jobs_stop_no_others(|raft| drop(actix::spawn(raft.deliver_to(without_renewals(), work))));
}

#[test]
fn bad_messages_stop_no_actor_that_is_started_again() {
    assert_bad_jobs_stop_no_others(|raft| {
        actix::spawn(async move {
            while raft.deliver_with(Worker.start().recipient(), without_renewals()).await.is_ok() {}
        });
    });
}

#[test]
fn panic_that_stops_the_actor_is_a_failed_attempt() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::PanicAtOnce, Job::Succeed]).await;
        within_an_hour(raft.deliver(Worker.start().recipient())).await.expect("only the worker has stopped");
        let status = await_status(&raft, |_| true).await;
        assert_eq!((status.pending, status.failing, status.ready), (2, 1, 1));
    });
}

#[test]
fn delivery_ends_when_its_worker_stops_while_the_outbox_is_empty() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[]).await;
        let worker = Worker::create(|ctx| {
            let later = async { Clock::start().sleep(SLOW).await };
            ctx.spawn(later.into_actor(&Worker).map(|(), _, ctx| ctx.stop()));
            Worker
        });
        let delivery = raft.deliver_with(worker.recipient(), DeliveryOptions::default().concurrency(3));
        within_an_hour(delivery).await.expect("only the worker has stopped");
    });
}

/// The leader's worker learns first that a message is ready.
#[test]
fn worker_that_hangs_for_good_leaves_messages_to_others() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let starts = [1, 2].map(|id| host_on_this_thread(&network, id, 2).start(Jobs::default()));
        let mut nodes = try_join_all(starts).await.expect("they start");
        nodes[0].with_timeout(SLOW).call(Job::Succeed).await.expect("served");
        nodes.sort_by_key(|node| node.status().role != Role::Leader);
        actix::spawn(nodes[0].deliver_to(DeliveryOptions::default(), |_: Delivery<Job>| pending()));
        await_status(&nodes[0], |status| status.ready == 0).await;
        actix::spawn(nodes[1].deliver_to(DeliveryOptions::default(), work));
        await_status(&nodes[0], |status| status.pending == 0).await;
    });
}

/// Takes its messages in turn, and needs three claims for each. Records their ids.
struct BlockingWorker(Rc<RefCell<Vec<u64>>>);

impl Actor for BlockingWorker {
    type Context = Context<Self>;
}

impl Handler<Delivery<Job>> for BlockingWorker {
    type Result = AtomicResponse<Self, Result<(), Retry>>;

    fn handle(&mut self, delivery: Delivery<Job>, _: &mut Context<Self>) -> Self::Result {
        self.0.borrow_mut().push(delivery.id);
        AtomicResponse::new(Box::pin(work(delivery).into_actor(self)))
    }
}

/// The backlog is larger than the number of overdue attempts that a delivery keeps.
#[test]
fn worker_that_always_outlasts_its_claim_finishes_a_backlog() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::SucceedSlowly; 60]).await;
        let begun = Rc::default();
        actix::spawn(raft.deliver_with(BlockingWorker(Rc::clone(&begun)).start().recipient(), without_renewals()));
        await_status(&raft, |status| status.pending == 0).await;
        assert!(begun.borrow().len() < 90, "most repetitions in its mailbox are cancelled: {begun:?}");
    });
}

#[test]
fn attempts_that_hang_use_bounded_memory() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::Hang; 100]).await;
        let alive = Arc::new(());
        let weak = Arc::downgrade(&alive);
        actix::spawn(raft.deliver_to(without_renewals(), move |delivery| {
            let alive = weak.upgrade();
            async move { work(delivery).await.map(|()| drop(alive)) }
        }));
        await_status(&raft, |status| status.failing == 100).await;
        raft.call(Job::SucceedSlowly).await.expect("served");
        await_status(&raft, |status| status.pending == 100).await;
        assert!(Arc::strong_count(&alive) <= 1 + 32 + 1, "{} attempts run", Arc::strong_count(&alive) - 1);
    });
}

/// Starts a worker. The channel gets the number of each attempt that it begins.
fn spawn_worker<F: Future<Output = Result<(), Retry>> + Send + 'static>(
    raft: &impl RaftClient<Jobs>,
    options: DeliveryOptions,
    work: impl Fn(Delivery<Job>) -> F + Send + Sync + 'static,
) -> mpsc::Receiver<u32> {
    let (begun, attempts) = mpsc::channel();
    actix::spawn(raft.deliver_to(options, move |delivery: Delivery<Job>| {
        begun.send(delivery.attempt).expect("the test listens");
        work(delivery)
    }));
    attempts
}

/// Lets this much virtual time pass. Returns the attempts that have begun since the last call.
async fn attempts_after(time: Duration, attempts: &mpsc::Receiver<u32>) -> Vec<u32> {
    Clock::start().sleep(time).await;
    attempts.try_iter().collect()
}

#[test]
fn two_clusters_give_one_id_different_keys() {
    in_virtual_time(async {
        let (sender, deliveries) = mpsc::channel();
        for sender in [sender.clone(), sender] {
            let (raft, _) = node_with(&[Job::Succeed]).await;
            let attempts = spawn_worker(&raft, DeliveryOptions::default(), move |delivery| {
                sender.send((delivery.id, delivery.origin, delivery.key())).expect("the test listens");
                async move { if delivery.attempt == 1 { Err(Retry) } else { Ok(()) } }
            });
            assert_eq!(attempts_after(SLOW, &attempts).await, [1, 2]);
        }
        let [first, again, (id, origin, key)] = [(); 3].map(|()| deliveries.try_recv().expect("delivered"));
        assert_eq!((&again, id, &key), (&first, first.0, &format!("{id}-{origin:x}")));
        assert_ne!(key, first.2);
    });
}

/// Shuts a node down while its worker has a slow job, whose claim outlasts the test. Returns the attempts at that node, and at another one.
async fn shut_down_during_job(role: Role, grace: Duration) -> [Vec<u32>; 2] {
    let network = LocalNetwork::default();
    let starts = [1, 2, 3].map(|id| host_on_this_thread(&network, id, 3).stop_grace(grace).start(Jobs::default()));
    let mut nodes = try_join_all(starts).await.expect("they start");
    nodes[0].with_timeout(SLOW).call(Job::SucceedSlowly).await.expect("served");
    nodes.sort_by_key(|node| node.status().role != role);
    let options = DeliveryOptions::default().claim_for(Duration::from_secs(86_400));
    let stopped = spawn_worker(&nodes[0], options.clone(), work);
    await_status(&nodes[0], |status| status.ready == 0).await;
    nodes[0].call(Job::Succeed).await.expect("served");
    within_an_hour(nodes[0].shutdown()).await;
    let other = spawn_worker(&nodes[1], options, work);
    await_status(&nodes[1].with_timeout(SLOW), |status| status.pending == 0).await;
    let mut other = Vec::from_iter(other.try_iter());
    other.sort_unstable();
    [stopped.try_iter().collect(), other]
}

#[test]
fn shutdown_finishes_its_message_and_claims_no_other() {
    for role in [Role::Leader, Role::Follower] {
        in_virtual_time(async { assert_eq!(shut_down_during_job(role, 2 * SLOW).await, [[1], [1]], "{role:?}") });
    }
}

#[test]
fn shutdown_releases_a_message_that_outlasts_the_grace() {
    for role in [Role::Leader, Role::Follower] {
        in_virtual_time(async {
            assert_eq!(shut_down_during_job(role, SLOW / 2).await, [vec![1], vec![1, 2]], "{role:?}")
        });
    }
}

#[test]
fn slow_job_runs_once_by_default() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::SucceedSlowly]).await;
        let attempts = spawn_worker(&raft, DeliveryOptions::default(), work);
        assert_eq!(attempts_after(2 * SLOW, &attempts).await, [1]);
        assert_eq!(await_status(&raft, |_| true).await.pending, 0);
    });
}

#[test]
fn claim_is_renewed_up_to_the_longest_duration() {
    for (job, pending, later) in [(Job::SucceedSlowly, 0, vec![]), (Job::Hang, 1, vec![2])] {
        in_virtual_time(async {
            let (raft, _) = node_with(&[job]).await;
            let attempts = spawn_worker(&raft, DeliveryOptions::default().concurrency(2).renew_up_to(3 * SLOW), work);
            assert_eq!(attempts_after(2 * SLOW, &attempts).await, [1]);
            let status = await_status(&raft, |_| true).await;
            assert_eq!((status.pending, status.failing), (pending, 0));
            assert_eq!(attempts_after(2 * SLOW, &attempts).await, later);
        });
    }
}

/// The named delay is above the maximum of the options, and its jitter is at most `SLOW`.
#[test]
fn named_delay_holds_for_the_next_attempt_only() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::Succeed]).await;
        let attempts = spawn_worker(&raft, DeliveryOptions::default(), |delivery| async move {
            match delivery.attempt {
                1 => Err(delivery.retry.after(8 * SLOW)),
                2 => Err(Retry),
                _ => Ok(()),
            }
        });
        assert_eq!(attempts_after(8 * SLOW - SLOW / 10, &attempts).await, [1]);
        assert_eq!(attempts_after(SLOW + SLOW / 5, &attempts).await, [2, 3]);
    });
}

#[test]
fn success_ends_the_other_attempts_of_its_worker() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::Hang]).await;
        let alive = Arc::new(());
        let weak = Arc::downgrade(&alive);
        let attempts = spawn_worker(&raft, without_renewals(), move |delivery| {
            let alive = weak.upgrade();
            async move { if delivery.attempt == 3 { Ok(()) } else { work(delivery).await.map(|()| drop(alive)) } }
        });
        assert_eq!((attempts_after(SLOW / 2, &attempts).await, Arc::strong_count(&alive) - 1), (vec![1, 2], 2));
        assert_eq!((attempts_after(SLOW, &attempts).await, Arc::strong_count(&alive) - 1), (vec![3], 0));
    });
}

#[test]
fn late_success_ends_the_attempt_of_another_worker() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::SucceedSlowly]).await;
        let alive = Arc::new(());
        let slow = spawn_worker(&raft, without_renewals(), work);
        let weak = Arc::downgrade(&alive);
        assert_eq!(attempts_after(SLOW / 6, &slow).await, [1]);
        let hanging = spawn_worker(&raft, DeliveryOptions::default().claim_for(10 * SLOW), move |_| {
            let alive = weak.upgrade();
            async move { pending::<Result<(), Retry>>().await.map(|()| drop(alive)) }
        });
        assert_eq!((attempts_after(SLOW / 2, &hanging).await, Arc::strong_count(&alive) - 1), (vec![2], 1));
        assert_eq!((attempts_after(SLOW, &hanging).await, Arc::strong_count(&alive) - 1), (vec![], 0));
    });
}

/// The first attempt loses its claim in a partition, long before it is overdue.
#[test]
fn success_of_another_worker_ends_a_renewed_attempt() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let alive = Arc::new(());
        let starts = [1, 2, 3].map(|id| host_on_this_thread(&network, id, 3).start(Jobs::default()));
        let nodes = try_join_all(starts).await.expect("they start");
        let weak = Arc::downgrade(&alive);
        nodes[0].with_timeout(SLOW).call(Job::Succeed).await.expect("served");
        let renewed = spawn_worker(&nodes[0], DeliveryOptions::default().renew_up_to(100 * SLOW), move |_| {
            let alive = weak.upgrade();
            async move { pending::<Result<(), Retry>>().await.map(|()| drop(alive)) }
        });
        assert_eq!(attempts_after(SLOW, &renewed).await, [1]);
        network.isolate(1);
        let other = spawn_worker(&nodes[1], DeliveryOptions::default(), work);
        assert_eq!((attempts_after(2 * SLOW, &other).await, Arc::strong_count(&alive) - 1), (vec![2], 1));
        network.rejoin(1);
        assert_eq!((attempts_after(2 * SLOW, &renewed).await, Arc::strong_count(&alive) - 1), (vec![], 0));
    });
}

/// A client that counts its commands. The second one, a worker's first report, fails with an error that allows no retry.
/// The last field is the host of its deliveries.
#[derive(Clone)]
struct LosesFirstReport(RaftHandle<Jobs>, Arc<AtomicU32>, Arc<dyn DeliveryHost>);

type Reply<T, E> = BoxFuture<'static, Result<T, E>>;

impl RaftClient<Jobs> for LosesFirstReport {
    type WriteError = WriteError;
    type ReadError = ReadError;

    fn apply_once(
        &self,
        command: <Jobs as StateMachine>::Command,
    ) -> Reply<<Jobs as StateMachine>::Response, WriteError> {
        if self.1.fetch_add(1, Ordering::Relaxed) == 1 {
            return Box::pin(async { Err(WriteError::malformed(false)) });
        }
        RaftClient::apply_once(&self.0, command)
    }

    fn read(&self, query: <Jobs as StateMachine>::Query) -> Reply<<Jobs as StateMachine>::Answer, ReadError> {
        RaftClient::read(&self.0, query)
    }

    fn observe(&self, query: Bytes, seen: Option<LastSeenAnswer>) -> Reply<ObservedAnswer, ReadError> {
        RaftClient::observe(&self.0, query, seen)
    }

    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        Arc::clone(&self.2)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        RaftClient::sleep(&self.0, duration)
    }
}

#[test]
fn lost_success_is_reported_again_without_repeating_the_job() {
    in_virtual_time(async {
        let (raft, _) = node_with(&[Job::Succeed]).await;
        let commands = Arc::default();
        let client = LosesFirstReport(raft.clone(), Arc::clone(&commands), raft.delivery_host());
        let attempts = spawn_worker(&client, DeliveryOptions::default(), work);
        let status = await_status(&raft, |status| status.pending == 0).await;
        assert_eq!((attempts_after(SLOW, &attempts).await, status.dropped), (vec![1], 0));
        assert_eq!(commands.load(Ordering::Relaxed), 4, "two claims and two reports");
    });
}

#[test]
fn operator_pauses_drops_resumes_and_sees_the_age() {
    in_virtual_time(async {
        let (raft, ids) = node_with(&[Job::Hang]).await;
        let admin = raft.admin();
        let report = async || {
            let outbox = admin.outboxes().await.expect("served").remove(0);
            let age_minutes = gauge(&admin, "raft_oldest_job_age_seconds") / 60;
            assert_eq!((outbox.name, admin.oldest_job_age().as_secs() / 60), ("jobs", age_minutes));
            (outbox.is_paused, outbox.pending, outbox.dropped, outbox.oldest, age_minutes)
        };
        let unknown = admin.set_outbox_paused("mail", true).await;
        assert!(matches!(&unknown, Err(OutboxError::UnknownOutbox { known, .. }) if *known == ["jobs"]), "{unknown:?}");
        admin.set_outbox_paused("jobs", true).await.expect("served");
        let attempts = spawn_worker(&raft, DeliveryOptions::default(), work);
        Clock::start().sleep(2 * SLOW).await;
        let second = raft.call(Job::Succeed).await.expect("served");
        assert_eq!(attempts_after(3 * SLOW, &attempts).await.len(), 0);
        assert_eq!(report().await, (true, 2, 0, Some(ids[0]), 2));

        admin.drop_outbox_message("jobs", ids[0], None).await.expect("it is pending");
        assert!(matches!(
            admin.drop_outbox_message("jobs", ids[0], None).await,
            Err(OutboxError::UnknownMessage { .. })
        ));
        assert_eq!(report().await, (true, 1, 1, Some(second), 1));

        admin.set_outbox_paused("jobs", false).await.expect("served");
        assert_eq!(attempts_after(3 * SLOW, &attempts).await, [1]);
        assert_eq!(report().await, (false, 0, 1, None, 0));
    });
}

#[test]
fn drop_spares_a_message_with_another_origin() {
    in_virtual_time(async {
        let (raft, ids) = node_with(&[Job::Hang]).await;
        let (sender, origins) = mpsc::channel();
        let attempts = spawn_worker(&raft, DeliveryOptions::default(), move |delivery| {
            sender.send(delivery.origin).expect("the test listens");
            work(delivery)
        });
        assert_eq!(attempts_after(SLOW / 6, &attempts).await, [1]);
        let admin = raft.admin();
        let origin = origins.try_recv().expect("delivered");
        let foreign = admin.drop_outbox_message("jobs", ids[0], Some(origin + 1)).await;
        assert!(matches!(foreign, Err(OutboxError::UnknownMessage { .. })), "{foreign:?}");
        admin.drop_outbox_message("jobs", ids[0], Some(origin)).await.expect("it is pending");
    });
}

/// Starts three nodes, of which the first has this role and has begun a slow job. Also returns its further attempts.
async fn nodes_with_busy(role: Role) -> (Vec<RaftHandle<Jobs>>, mpsc::Receiver<u32>) {
    let network = LocalNetwork::default();
    let starts = [1, 2, 3].map(|id| host_on_this_thread(&network, id, 3).stop_grace(SLOW).start(Jobs::default()));
    let mut nodes = try_join_all(starts).await.expect("they start");
    nodes[0].with_timeout(SLOW).call(Job::SucceedSlowly).await.expect("served");
    nodes.sort_by_key(|node| node.status().role != role);
    let attempts = spawn_worker(&nodes[0], DeliveryOptions::default().claim_for(10 * SLOW), work);
    assert_eq!(attempts_after(SLOW / 10, &attempts).await, [1]);
    (nodes, attempts)
}

#[test]
fn stopping_node_counts_as_absent_and_refuses_to_lead() {
    for role in [Role::Leader, Role::Follower] {
        in_virtual_time(async {
            let (nodes, _attempts) = nodes_with_busy(role).await;
            let [stopping, other] = [0, 1].map(|at| nodes[at].status().node_id);
            let admin = nodes[1].admin();
            admin.can_stop(other).await.expect("all run");
            let stop = actix::spawn(nodes[0].shutdown());
            Clock::start().sleep(SLOW / 10).await;
            let refusal = admin.can_stop(other).await.expect_err("one node would be left").to_string();
            assert!(refusal.contains(&format!("node {stopping} would be down")), "{refusal}");
            admin.can_stop(stopping).await.expect("two nodes are left");
            admin.transfer_leadership(stopping).await.expect_err("it refuses");
            assert!(nodes[0].admin().is_stopping() && !stop.is_finished());
        });
    }
}

#[test]
fn removed_node_claims_no_further_message() {
    in_virtual_time(async {
        let (nodes, attempts) = nodes_with_busy(Role::Follower).await;
        nodes[1].call(Job::Succeed).await.expect("served");
        // The job ends while the leader still listens to the removed node.
        Clock::start().sleep(SLOW * 9 / 10 - SLOW / 60).await;
        let others = raft_actor::DesiredMembership::of_voters([1, 2].map(|at| nodes[at].status().node_id));
        nodes[1].admin().change_membership(others).await.expect("served");
        assert_eq!(attempts_after(SLOW, &attempts).await.len(), 0);
        let status = await_status(&nodes[1], |_| true).await;
        assert_eq!((status.pending, status.ready), (1, 1));
    });
}

/// A host whose jobs have their results at once. It counts how many of these it has to forget.
#[derive(Clone, Default)]
struct KeepsResults(Arc<Workers>, Arc<AtomicU32>);

impl DeliveryHost for KeepsResults {
    fn workers(&self) -> &Workers {
        &self.0
    }

    fn job_of(&self, _: &dyn std::any::Any) -> Option<Arc<dyn HostedJob>> {
        Some(Arc::new(self.clone()))
    }
}

impl HostedJob for KeepsResults {
    fn name(&self) -> String {
        String::new()
    }

    fn until_result(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn forget_result(&self) {
        self.1.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn result_is_forgotten_when_its_job_ends_elsewhere() {
    in_virtual_time(async {
        let (raft, ids) = node_with(&[Job::Hang]).await;
        let host = KeepsResults::default();
        let client = LosesFirstReport(raft.clone(), Arc::default(), Arc::new(host.clone()));
        let attempts = spawn_worker(&client, DeliveryOptions::default().renew_up_to(10 * SLOW), work);
        assert_eq!((attempts_after(SLOW, &attempts).await, host.1.load(Ordering::Relaxed)), (vec![1], 0));
        raft.call(OutboxStep::<Job>::drop_message(ids[0])).await.expect("served");
        assert_eq!((attempts_after(SLOW, &attempts).await, host.1.load(Ordering::Relaxed)), (vec![], 1));
    });
}
