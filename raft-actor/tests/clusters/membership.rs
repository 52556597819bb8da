//! Changes of the membership while the cluster serves requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::{
    DesiredMembership, InvalidMembership, LocalCluster, MembershipError, NodeId, RaftAdmin, RaftHandle, ReadError,
    Role, Settings, Status, TransferError, WriteError,
};
use tokio::sync::watch;

use crate::support::LONG_TIMEOUT;

async fn cluster(nodes: u64) -> LocalCluster<Counter> {
    let settings = Settings { election_timeout_ms_min: 500, heartbeat_ms: 50, ..Settings::default() };
    LocalCluster::<Counter>::builder(nodes).settings(settings).durable().start(Counter::default).await.expect("starts")
}

/// Returns a membership with these voters and learners. New members have the address that a local cluster gives them.
fn membership(voters: &[u64], learners: &[u64]) -> DesiredMembership {
    let members = voters.iter().chain(learners);
    let all = DesiredMembership::of_voters(voters.iter().copied()).learners(learners.iter().copied());
    members.fold(all, |membership, id| membership.address(*id, format!("local:{id}")))
}

fn ids(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().map(|id| NodeId::from(*id)).collect()
}

fn admin_with_long_timeout(raft: &RaftHandle<Counter>) -> RaftAdmin {
    raft.admin().with_timeout(LONG_TIMEOUT)
}

/// Asks a node for this membership, and waits for the outcome with a long timeout.
async fn change_members(raft: &RaftHandle<Counter>, wanted: DesiredMembership) -> Result<(), MembershipError> {
    admin_with_long_timeout(raft).change_membership(wanted).await.map(|_| ())
}

/// Waits until a node's own log contains this membership, committed.
async fn wait_for_membership(raft: &RaftHandle<Counter>, voters: &[u64], learners: &[u64]) -> Arc<Status> {
    let voters = ids(voters);
    let learners = ids(learners);
    let is_so = |status: &Status| status.voters == voters && status.learners == learners;
    raft.watch().wait_for(is_so).await.expect("it runs")
}

#[tokio::test]
async fn joiner_catches_up_as_learner_then_votes() {
    let mut cluster = cluster(3).await;
    let before = cluster.node(1).write_many((0..200).map(|_| 1)).await;
    assert!(before.iter().all(Result::is_ok), "a majority runs");
    cluster.join(4).await.expect("starts");
    assert_eq!(cluster.node(4).status().role, Role::Learner, "it belongs to nothing yet");

    let leader = admin_with_long_timeout(cluster.leader().await);
    leader.change_membership(membership(&[1, 2, 3], &[4])).await.expect("a learner needs nobody's consent");
    let learner = cluster.node(4);
    let all_applied = |status: &Status| status.last_applied.get() > 200;
    let status = learner.watch().wait_for(all_applied).await.expect("it runs");
    assert_eq!((status.role, status.first_log_index.get()), (Role::Learner, 1));
    assert_eq!(learner.read_local(()).await.expect("needs nobody"), 200);
    assert_eq!((&status.voters, &status.learners), (&ids(&[1, 2, 3]), &ids(&[4])));
    assert_eq!(learner.write(1).await.expect("it forwards"), 201);

    let at = leader.change_membership(membership(&[1, 2, 3, 4], &[])).await.expect("it has caught up");
    leader.watch().wait_for(|status| status.commit_index >= at.index).await.expect("it runs");
    wait_for_membership(cluster.node(4), &[1, 2, 3, 4], &[]).await;
    // A majority of four is three. So with one founder stopped, the cluster needs the vote of the new node, and its
    // copy of the log.
    let leader = cluster.leader().await.status().node_id;
    cluster.stop(leader).await;
    let written = cluster.node(4).with_timeout(LONG_TIMEOUT).write(1).await;
    assert_eq!(written.expect("nobody is elected without its vote, nothing committed without its log"), 202);
    cluster.shutdown().await;
}

#[tokio::test]
async fn membership_change_is_idempotent_at_any_node() {
    let mut cluster = cluster(3).await;
    cluster.join(4).await.expect("starts");
    let leader = cluster.leader().await.status().node_id;
    let follower = cluster.ids().into_iter().find(|id| *id != leader && id.get() < 4).expect("there are three");
    let wanted = membership(&[1, 2, 3, 4], &[]);
    let follower = admin_with_long_timeout(cluster.node(follower));
    let leader = admin_with_long_timeout(cluster.node(leader));
    let at_once = [&follower, &leader, &follower].map(|node| node.change_membership(wanted.clone()));
    let [first, second, third] = at_once;
    let first = first.await.expect("the follower passes it on");
    assert_eq!(second.await.expect("it is the same one"), first);
    assert_eq!(third.await.expect("it is the same one"), first);
    let joined = admin_with_long_timeout(cluster.node(4));
    assert_eq!(joined.change_membership(wanted).await.expect("it is so already"), first);
    cluster.shutdown().await;
}

/// Two operators look at the membership, and each adds a node at the same time.
#[tokio::test]
async fn change_based_on_stale_membership_is_refused() {
    let mut cluster = cluster(3).await;
    for id in 4..=5 {
        cluster.join(id).await.expect("starts");
    }
    let seen = DesiredMembership::of_voters([1, 2, 3]);
    let node = admin_with_long_timeout(cluster.node(1));
    let first = membership(&[1, 2, 3], &[4]);
    let at = node.replace_membership(seen.clone(), first.clone()).await.expect("it is as it was seen");
    for id in 1..=3 {
        let node = admin_with_long_timeout(cluster.node(id));
        let late = node.replace_membership(seen.clone(), membership(&[1, 2, 3], &[5])).await;
        assert!(matches!(late, Err(MembershipError::Outdated { .. })), "{late:?}");
        let again = node.replace_membership(seen.clone(), first.clone()).await;
        assert_eq!(again.expect("to ask twice for the same does no harm"), at);
    }
    let both = node.replace_membership(first, membership(&[1, 2, 3], &[4, 5])).await;
    both.expect("whoever has looked again is heard");
    wait_for_membership(cluster.node(1), &[1, 2, 3], &[4, 5]).await;
    cluster.shutdown().await;
}

/// The number of a client's writes by their outcome.
struct WriteCounts {
    acknowledged: u64,
    unknown: u64,
}

/// Writes one command after another, at each of the nodes in turn, until `stop` is set.
async fn keep_writing(
    nodes: Vec<RaftHandle<Counter>>,
    stop: Arc<AtomicBool>,
    written: watch::Sender<u64>,
) -> WriteCounts {
    let mut client = WriteCounts { acknowledged: 0, unknown: 0 };
    let mut nodes = nodes.into_iter().cycle();
    while !stop.load(Ordering::SeqCst) {
        let node = nodes.next().expect("there are some").with_timeout(Duration::from_millis(300));
        match node.write(1).await {
            Ok(_) => {
                client.acknowledged += 1;
                written.send_modify(|written| *written += 1);
            }
            Err(error) if error.maybe_applied() => client.unknown += 1,
            Err(_) => {}
        }
    }
    client
}

/// Waits until this number of further writes has been acknowledged.
async fn wait_for_writes(written: &watch::Sender<u64>, more: u64) {
    let goal = *written.borrow() + more;
    written.subscribe().wait_for(|written| *written >= goal).await.expect("the sender is here");
}

#[tokio::test]
async fn replacing_all_members_under_load_loses_nothing() {
    let mut cluster = cluster(3).await;
    for id in 4..=6 {
        cluster.join(id).await.expect("starts");
    }
    let stop = Arc::<AtomicBool>::default();
    let written = watch::Sender::new(0);
    let nodes: Vec<_> = cluster.running().cloned().collect();
    let clients: Vec<_> = (0..4)
        .map(|client| {
            let mut nodes = nodes.clone();
            nodes.rotate_left(client);
            tokio::spawn(keep_writing(nodes, Arc::clone(&stop), written.clone()))
        })
        .collect();
    wait_for_writes(&written, 20).await;
    change_members(cluster.node(1), membership(&[4, 5, 6], &[])).await.expect("they are there");
    for id in 4..=6 {
        wait_for_membership(cluster.node(id), &[4, 5, 6], &[]).await;
    }
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    wait_for_writes(&written, 20).await;
    stop.store(true, Ordering::SeqCst);
    let mut acknowledged = 0;
    let mut unknown = 0;
    for client in clients {
        let client = client.await.expect("no client fails");
        acknowledged += client.acknowledged;
        unknown += client.unknown;
    }
    let sum = cluster.node(5).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority of the new ones runs");
    assert!((acknowledged..=acknowledged + unknown).contains(&sum), "{acknowledged} + {unknown} became {sum}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn leader_removes_itself_and_another_one_leads() {
    let cluster = cluster(3).await;
    let old = cluster.leader().await.status().node_id;
    cluster.node(old).write(1).await.expect("a majority runs");
    let others: Vec<u64> = (1..=3).filter(|id| *id != old.get()).collect();
    change_members(cluster.node(old), membership(&others, &[])).await.expect("it finishes it before it goes");
    let removed = cluster.node(old).watch().wait_for(|status| status.role != Role::Leader).await.expect("it runs on");
    assert_eq!((removed.role, &removed.voters), (Role::Learner, &ids(&others)), "and says that it is out");
    for other in &others {
        let written = cluster.node(*other).with_timeout(LONG_TIMEOUT).write(1).await;
        assert!(written.is_ok(), "{written:?}");
    }
    let leader = cluster.node(others[0]).status().leader_id.expect("it has just been written to");
    assert!(others.contains(&leader.get()));
    cluster.shutdown().await;
}

#[tokio::test]
async fn removed_node_keeps_running_and_reports_removal() {
    let cluster = cluster(3).await;
    let leader = cluster.leader().await.status().node_id;
    let removed = cluster.ids().into_iter().find(|id| *id != leader).expect("there are three");
    let others: Vec<u64> = (1..=3).filter(|id| *id != removed.get()).collect();
    // A node that is removed before it has applied an entry of its leader knows no state, and refuses local reads.
    cluster.node(removed).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
    // A node can also be asked to remove itself.
    change_members(cluster.node(removed), membership(&others, &[])).await.expect("a majority runs");
    let status = wait_for_membership(cluster.node(removed), &others, &[]).await;
    assert_eq!(status.role, Role::Learner);
    assert_eq!(cluster.node(removed).read_local(()).await.expect("needs nobody"), 0);
    let written = cluster.node(removed).with_timeout(LONG_TIMEOUT).write(1).await;
    assert_eq!(written.expect("it still knows whom to ask"), 1);
    cluster.shutdown().await;
}

/// Follows the advice that a node with a wiped disk gives when it is refused.
#[tokio::test]
async fn wiped_node_rejoins_after_remove_and_add() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = LocalCluster::<Counter>::builder(3).data_dir(place.path()).start(Counter::default);
    let mut cluster = cluster.await.expect("starts");
    cluster.join(4).await.expect("starts");
    let all = membership(&[1, 2, 3, 4], &[]);
    change_members(cluster.node(1), all.clone()).await.expect("it is there");
    cluster.stop(4).await;
    std::fs::remove_dir_all(place.path().join("4")).expect("it was there");
    cluster.join(4).await.expect("starts with nothing");
    let admin = admin_with_long_timeout(cluster.node(1));
    let hasty = admin.with_timeout(Duration::from_millis(200)).change_membership(all.clone()).await;
    hasty.expect("nothing changes by that");
    assert_eq!(cluster.node(4).status().last_log_index.get(), 0, "nobody talks to it");

    admin.change_membership(membership(&[1, 2, 3], &[])).await.expect("three of four run");
    admin.change_membership(all).await.expect("it catches up with its new disk");
    let leader = cluster.leader().await.status().node_id;
    let other = (1..=3).map(NodeId::from).find(|id| *id != leader).expect("there are three");
    cluster.stop(other).await;
    let written = cluster.node(4).with_timeout(LONG_TIMEOUT).write(1).await;
    assert_eq!(written.expect("three of four are a majority, it among them"), 1);
    cluster.shutdown().await;
}

/// Nodes 2 and 3 get new disks, one after the other. Node 3 then replays a log whose first configurations name the old
/// disks of both, and its leader is node 2.
#[tokio::test]
async fn successive_disk_replacements_both_catch_up() {
    let place = tempfile::tempdir().expect("a directory");
    // Small batches, so that the log is sent in many parts. The configurations with the old disks then apply for a
    // while.
    let settings = Settings { append_batch_bytes_max: 64, ..Settings::default() };
    let cluster = LocalCluster::<Counter>::builder(3).data_dir(place.path()).settings(settings);
    let mut cluster = cluster.start(Counter::default).await.expect("starts");
    cluster.join(4).await.expect("starts");
    let all = membership(&[1, 2, 3, 4], &[]);
    change_members(cluster.node(1), all.clone()).await.expect("from here on all disks are recorded");
    let written = cluster.node(1).with_timeout(LONG_TIMEOUT).write_many((0..200).map(|_| 1)).await;
    assert!(written.iter().all(Result::is_ok), "a majority runs");
    for wiped in [2, 3] {
        cluster.stop(wiped).await;
        std::fs::remove_dir_all(place.path().join(wiped.to_string())).expect("it was there");
        let others: Vec<u64> = (1..=4).filter(|id| *id != wiped).collect();
        change_members(cluster.node(1), membership(&others, &[])).await.expect("three of four run");
        cluster.join(wiped).await.expect("starts with nothing");
        change_members(cluster.node(1), all.clone()).await.expect("it catches up with its new disk");
        // On a busy machine, the transfer may need more than one attempt.
        let node = admin_with_long_timeout(cluster.node(1));
        let leads = async { while node.transfer_leadership(NodeId::from(wiped)).await.is_err() {} };
        #[expect(clippy::disallowed_methods, reason = "this test runs in real time")]
        let led = tokio::time::timeout(LONG_TIMEOUT, leads);
        led.await.expect("it has a vote and leads");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn invalid_change_is_refused_at_any_node() {
    let cluster = cluster(3).await;
    cluster.node(1).write(1).await.expect("a majority runs");
    for id in 1..=3 {
        let refused = |wanted| admin_with_long_timeout(cluster.node(id)).change_membership(wanted);
        let nobody = refused(DesiredMembership::default()).await;
        assert!(matches!(nobody, Err(MembershipError::Invalid(InvalidMembership::NoVoters))), "{nobody:?}");
        let nowhere = refused(DesiredMembership::of_voters([1, 2, 9])).await;
        let unknown = NodeId::from(9);
        let lacks_address =
            matches!(nowhere, Err(MembershipError::Invalid(InvalidMembership::NoAddress { id })) if id == unknown);
        assert!(lacks_address, "{nowhere:?}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn stalled_promotion_keeps_voters_and_can_cancel() {
    let cluster = cluster(3).await;
    cluster.node(1).write(1).await.expect("a majority runs");
    let wanted = membership(&[1, 2, 3, 4], &[]); // there is no node 4
    for id in 1..=3 {
        let told = cluster.node(id).with_timeout(Duration::from_millis(300)).change_membership(wanted.clone()).await;
        let waits_for_4 =
            matches!(&told, Err(MembershipError::NotCaughtUp { waiting_for, .. }) if *waiting_for == ids(&[4]));
        assert!(waits_for_4, "{told:?}");
        assert_eq!(cluster.node(id).status().voters, ids(&[1, 2, 3]));
    }
    let node = admin_with_long_timeout(cluster.node(1));
    let waiting = node.change_membership(wanted);
    node.change_membership(membership(&[1, 2, 3], &[])).await.expect("it can be withdrawn");
    let told = waiting.await;
    assert!(matches!(told, Err(MembershipError::Superseded { .. })), "{told:?}");
    assert_eq!(wait_for_membership(cluster.node(3), &[1, 2, 3], &[]).await.learners, []);
    cluster.shutdown().await;
}

/// The entry of the change is only in the log of the old leader, and the new leader overwrites it.
#[tokio::test]
async fn uncommitted_change_of_deposed_leader_fails() {
    let cluster = cluster(3).await;
    let old = cluster.leader().await.status().node_id;
    cluster.node(old).write(1).await.expect("a majority runs");
    cluster.network().isolate(old);
    let others: Vec<u64> = (1..=3).filter(|id| *id != old.get()).collect();
    let asked = admin_with_long_timeout(cluster.node(old)).change_membership(membership(&[old.get()], &others));
    let written = cluster.node(others[0]).with_timeout(LONG_TIMEOUT).write(1).await;
    assert!(written.is_ok(), "two of three elect a leader: {written:?}");
    cluster.network().rejoin(old);
    let told = asked.await.expect_err("another entry stands in its place");
    assert!(!told.maybe_applied(), "{told}");
    wait_for_membership(cluster.node(old), &[1, 2, 3], &[]).await;
    cluster.shutdown().await;
}

#[tokio::test]
async fn change_waits_for_leader_or_reports_none() {
    let mut cluster = cluster(3).await;
    cluster.node(1).write(1).await.expect("a majority runs");
    cluster.stop(2).await;
    cluster.stop(3).await;
    cluster.node(1).watch().wait_for(|status| status.leader_id.is_none()).await.expect("it runs");
    let hasty = cluster.node(1).with_timeout(Duration::from_millis(100));
    let told = hasty.change_membership(membership(&[1, 2], &[])).await;
    assert!(matches!(told, Err(MembershipError::NoLeader { .. })), "{told:?}");
    let patient = admin_with_long_timeout(cluster.node(1)).change_membership(membership(&[1, 2], &[]));
    cluster.restart(2).await.expect("its directory is free and whole");
    patient.await.expect("as soon as somebody leads");
    cluster.shutdown().await;
}

#[tokio::test]
async fn restart_takes_members_from_log() {
    let mut cluster = cluster(3).await;
    for id in [4, 5] {
        cluster.join(id).await.expect("starts");
    }
    change_members(cluster.node(1), membership(&[3, 4, 5], &[1])).await.expect("they are there");
    let expected = cluster.node(3).with_timeout(LONG_TIMEOUT).write(7).await.expect("a majority runs");
    for id in [3, 4, 5, 1] {
        wait_for_membership(cluster.node(id), &[3, 4, 5], &[1]).await;
    }
    for id in cluster.ids() {
        cluster.stop(id).await;
    }
    for id in [1, 4, 5] {
        cluster.restart(id).await.expect("its directory is free and whole");
    }
    let voters = ids(&[4, 5]);
    let sum = cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("4 and 5 are a majority of 3, 4 and 5");
    assert_eq!(sum, expected);
    // Node 1 may lead for a moment: when it restarted, it could not know that the change to a learner was committed.
    let is_led = |status: &Status| status.leader_id.is_some_and(|leader| voters.contains(&leader));
    let status = cluster.node(1).watch().wait_for(is_led).await.expect("it runs");
    assert_eq!((status.role, &status.voters, &status.learners), (Role::Learner, &ids(&[3, 4, 5]), &ids(&[1])));
    cluster.shutdown().await;
}

#[tokio::test]
async fn pending_change_fails_when_node_stops() {
    let cluster = cluster(3).await;
    cluster.node(1).write(1).await.expect("a majority runs");
    let asked =
        cluster.running().map(|node| admin_with_long_timeout(node).change_membership(membership(&[1, 2, 3, 4], &[])));
    let asked: Vec<_> = asked.collect();
    for id in 1..=3 {
        cluster.node(id).shutdown().await;
    }
    for told in asked {
        let told = told.await;
        assert!(matches!(told, Err(MembershipError::NodeStopped { .. } | MembershipError::Unknown { .. })), "{told:?}");
    }
}

/// A removed node receives no more entries, so it can never answer a linearizable read. After its last known leader has
/// stopped, it hears of no other one. The deadline is an hour, so the test fails if it has to wait for that.
#[actix_rt::test]
async fn removed_node_refuses_every_request_at_once() {
    let cluster = cluster(3).await;
    cluster.node(1).change_membership(membership(&[1, 2], &[])).await.expect("changed");
    let removed = cluster.node(3).with_timeout(Duration::from_secs(3_600));
    wait_for_membership(&removed, &[1, 2], &[]).await;
    // Write something else, which the removed node does not receive. A linearizable read has to see it.
    cluster.node(1).write(1).await.expect("a majority runs");
    for outcome in [removed.read(()).await, removed.read_lease(()).await] {
        assert!(matches!(outcome, Err(ReadError::NoLeader { is_member: false, .. })), "{outcome:?}");
    }
    for node in [1, 2] {
        cluster.node(node).shutdown().await;
    }
    let admin = removed.admin();
    // Until the removed node notices that the leader has stopped, its requests may have reached the leader.
    loop {
        match removed.change_membership(membership(&[1, 2, 3], &[])).await.expect_err("nobody leads") {
            MembershipError::NoLeader { is_member: false, .. } => break,
            error => assert!(error.maybe_applied(), "{error}"),
        }
    }
    let handed_over = admin.transfer_leadership(Some(1.into())).await.expect_err("nobody leads");
    assert!(matches!(handed_over, TransferError::NoLeader { is_member: false, .. }), "{handed_over}");
    let written = removed.write(1).await.expect_err("nobody leads");
    assert!(matches!(written, WriteError::NoLeader { is_member: false, .. }), "{written}");
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn node_that_is_removed_amid_writes_learns_of_it() {
    let cluster = cluster(3).await;
    // A slow node may never receive the new members. It then learns of its removal by asking.
    let is_unaware = |status: &Status| status.voters.len() == 3 && !status.was_removed;
    let writes = async || {
        while is_unaware(&cluster.node(3).status()) {
            drop(cluster.node(1).write(1).await);
        }
    };
    let removal = async {
        change_members(cluster.node(1), membership(&[1, 2], &[])).await.expect("changed");
        raft_test_support::wait::wait_until(|| cluster.node(3).status().was_removed).await;
    };
    tokio::join!(removal, writes(), writes(), writes());
    cluster.shutdown().await;
}

/// A removed node does not hear of the next leader. So it must not keep its callers waiting until their deadlines.
#[actix_rt::test]
async fn removed_leaderless_node_fails_waiting_callers() {
    let cluster = cluster(3).await;
    cluster.node(1).change_membership(membership(&[1, 2], &[])).await.expect("changed");
    let removed = cluster.node(3).with_timeout(Duration::from_secs(3_600));
    wait_for_membership(&removed, &[1, 2], &[]).await;
    removed.write(1).await.expect("it knows who leads, and passes on what it is asked");
    for node in [1, 2] {
        cluster.node(node).shutdown().await;
    }
    // The first writes may have reached the leader before it stopped. A later one certainly has not, and its error says
    // so.
    let mut tries = 0;
    while !matches!(removed.write(1).await.expect_err("nobody leads"), WriteError::NoLeader { .. }) {
        tries += 1;
        assert!(tries < 1_000, "it does not come to an end");
    }
    cluster.shutdown().await;
}
