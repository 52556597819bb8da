//! Reads that a leader answers by its lease, and events that could make such an answer old.

use raft_actor::consensus::{Message, Role};
use raft_actor::envelope::{Body, Envelope};
use raft_simulator::{InterceptAction, ScriptRequestId, SimCluster, Violation};

use crate::support::*;

/// Configures a cluster whose clocks are wrong by at most 10 % of an election timeout.
fn lease_cluster() -> SimCluster<Journal> {
    SimCluster::of(3).settings(settings()).lease_reads(10)
}

/// Waits until there is a leader and all members are up-to-date, without changing any clock.
fn await_stable_leader(sim: &mut Script) -> Result<u64, Violation> {
    let leader = sim.await_leader()?.get();
    write(sim, leader, "old")?;
    await_converged(sim)?;
    Ok(leader)
}

fn read_lease(sim: &mut Script, node: u64) -> ScriptRequestId {
    sim.read_lease(node, ()).expect("it runs")
}

/// Returns whether a new read is answered without contacting other servers.
fn is_answered_at_once(sim: &mut Script, node: u64) -> Result<bool, Violation> {
    let ticket = read_lease(sim, node);
    sim.run_for(ms(1))?;
    Ok(read_result(sim, ticket).is_some())
}

fn followers_of(leader: u64) -> [u64; 2] {
    [leader % 3 + 1, (leader + 1) % 3 + 1]
}

/// A leader that is cut off answers reads while its lease lasts. After that, another server could be elected, so it
/// contacts the others and gets no reply.
#[test]
fn isolated_leader_reads_only_during_lease() {
    run_script_on(&lease_cluster(), |sim| {
        let leader = await_stable_leader(sim)?;
        sim.run_for(ms(100))?;
        sim.isolate(leader);
        // The leader last renewed its lease at most 50 ms before it was cut off.
        sim.run_for(ms(150))?;
        let is_answered = is_answered_at_once(sim, leader)?;
        sim.require(is_answered, "its lease lasts for 240 ms")?;
        sim.run_for(ms(90))?;
        let ticket = read_lease(sim, leader);
        sim.run_for(ms(1))?;
        sim.require(!sim.is_done(ticket), "it contacts the others")?;
        let [one, _] = followers_of(leader);
        sim.expect("another server leads", |sim| sim.leader().is_some_and(|now| now.get() != leader))?;
        write(sim, one, "new")?;
        sim.expect("the read ends", |sim| sim.is_done(ticket))?;
        sim.require(read_result(sim, ticket).is_none(), "the read has no answer")
    });
}

/// A leader that was paused must not rely on its expired lease when it continues (etcd #20418).
#[test]
fn paused_leader_does_not_use_expired_lease() {
    run_script_on(&lease_cluster(), |sim| {
        let leader = await_stable_leader(sim)?;
        sim.pause(leader);
        // This read waits in the queue of the paused leader, which processes it first when it continues.
        let mut tickets = vec![read_lease(sim, leader)];
        sim.expect("another server leads", |sim| {
            sim.running().iter().any(|seen| seen.node.get() != leader && seen.role == Role::Leader)
        })?;
        let [one, _] = followers_of(leader);
        write(sim, one, "new")?;
        tickets.push(read_lease(sim, leader));
        sim.resume(leader);
        tickets.push(read_lease(sim, leader));
        sim.expect("all requests end", |sim| tickets.iter().all(|ticket| sim.is_done(*ticket)))?;
        let is_fresh = |ticket: &ScriptRequestId| read_result(sim, *ticket).is_none_or(|lines| lines == ["old", "new"]);
        sim.require(tickets[1..].iter().all(is_fresh), "no answer is older than the read")
    });
}

/// While the leader's thread is paused, a client's thread reads the view of the state that the leader has published.
/// The client's thread notices by itself that the lease has ended.
#[test]
fn view_serves_lease_reads_only_during_lease() {
    run_script_on(&lease_cluster(), |sim| {
        // The simulator lets a server publish read views only after every other start. Server 1 does so after its
        // first.
        let leader = await_stable_leader(sim)?;
        if leader != 1 {
            assert!(sim.transfer_leadership(leader, Some(1.into())), "it runs");
            sim.expect("n1 leads", |sim| sim.leader() == Some(1.into()))?;
        }
        write(sim, 1, "new")?;
        // Views are published from the first read on.
        read_lease(sim, 1);
        sim.run_for(ms(100))?;
        sim.pause(1);
        let is_answered = is_answered_at_once(sim, 1)?;
        sim.require(is_answered, "no other thread is needed")?;
        sim.run_for(ms(240))?;
        let is_answered = is_answered_at_once(sim, 1)?;
        sim.require(!is_answered, "the lease is over")?;
        sim.resume(1);
        Ok(())
    });
}

/// A follower that hears the leader has promised to elect no other server for a while. It must keep this promise after
/// a restart, and refuse its vote to a server that does not hear the leader.
#[test]
fn restarted_server_does_not_break_lease() {
    run_script_on(&lease_cluster(), |sim| {
        let leader = await_stable_leader(sim)?;
        let [bound, cut_off] = followers_of(leader);
        cut_both_directions(sim, leader, cut_off);
        // The server that does not hear the leader has enough time to campaign, and is refused.
        sim.run_for(TIMEOUT * 3)?;
        let term = state_of(sim, leader).term;
        for _ in 0..20 {
            restart(sim, bound);
            sim.run_for(ms(37))?;
            // The leader may or may not answer this read by its lease. The simulator's checker ensures that no server
            // leads in a later term.
            is_answered_at_once(sim, leader)?;
        }
        sim.run_for(TIMEOUT)?;
        let is_answered = is_answered_at_once(sim, leader)?;
        sim.require(is_answered, "a server that is no longer restarted counts again")?;
        sim.require(sim.observed_state(leader).is_some_and(|seen| seen.term == term), "there was no election")
    });
}

fn is_timeout_now(sent: &Envelope) -> bool {
    matches!(sent.body, Body::Raft(Message::TimeoutNow(_)))
}

/// A transfer fails, and the leader continues. Then TimeoutNow arrives late. Its receiver is elected at once, although
/// all servers have heard the leader.
#[test]
fn late_timeout_now_does_not_break_lease() {
    run_script_on(&lease_cluster(), |sim| {
        let leader = await_stable_leader(sim)?;
        let [target, _] = followers_of(leader);
        intercept_if(sim, InterceptAction::Held, is_timeout_now);
        assert!(sim.transfer_leadership(leader, Some(target.into())), "it runs");
        sim.run_for(TIMEOUT + ms(50))?;
        sim.require(sim.leader() == Some(leader.into()), "the transfer has failed")?;
        write(sim, leader, "the leader accepts commands again")?;
        // From here on, the leader receives no messages, so it does not notice the election of another server.
        intercept_if(sim, InterceptAction::Lost, move |sent| {
            is_link(sent, target, leader) || is_link(sent, followers_of(leader)[1], leader)
        });
        sim.send_held();
        sim.expect("the target leads", |sim| has_role(sim, target, Role::Leader))?;
        sim.require(has_role(sim, leader, Role::Leader), "the old leader still believes that it leads")?;
        let is_answered = is_answered_at_once(sim, leader)?;
        sim.require(!is_answered, "the old leader answers nothing by its lease")
    });
}

/// If a clock exceeds the allowed error, leases are no longer safe. Here, server 2 believes much too early that it may
/// vote for another server. The checker uses true time, so it detects that at the first vote, long before a client
/// reads old data.
#[test]
fn excess_clock_drift_breaks_lease_and_is_caught() {
    let script = |sim: &mut Script| -> ScriptResult {
        elect_and_converge(sim, 1)?;
        write(sim, 1, "old")?;
        await_converged(sim)?;
        sim.run_for(TIMEOUT * 2)?;
        sim.isolate(1);
        for id in [2, 3] {
            // Make these servers believe that an election timeout has passed.
            sim.jump_clock(id, TIMEOUT);
        }
        campaign(sim, 2)?;
        sim.run_for(ms(5))?;
        is_answered_at_once(sim, 1)?;
        Ok(())
    };
    // The number of pre-vote rounds that server 2 needs is random. In some runs, the lease has expired by then, so try
    // several seeds.
    let failure = (7..40).find_map(|seed| lease_cluster().run_script(seed, script).err());
    let failure = failure.expect("n2 is elected while n1 has a lease");
    assert_eq!(failure.violation.invariant, "words_are_kept");
}

/// Lease reads are switched on while clients read. From then on, a leader that is cut off answers by its lease.
#[test]
fn lease_reads_can_be_enabled_at_run_time() {
    use raft_actor::{DesiredMembership, LeaseReadSettings, LeaseReadsChange};
    run_script(3, |sim| {
        elect(sim, 1)?;
        await_converged(sim)?;
        let asks = |sim: &mut Script| -> Result<bool, Violation> {
            sim.isolate(1);
            let is_answered = is_answered_at_once(sim, 1)?;
            sim.heal_network();
            sim.run_for(ms(100))?;
            Ok(!is_answered)
        };
        let has_to_ask = asks(sim)?;
        sim.require(has_to_ask, "lease reads are off")?;
        let lease_reads = LeaseReadSettings { election_timeout_ms_min: 300, drift_percent_max: 10 };
        let on = DesiredMembership::of_voters([1, 2, 3]).lease_reads(LeaseReadsChange::On(lease_reads));
        assert!(sim.change_membership(2, on), "it runs");
        sim.run_for(ms(200))?;
        let has_to_ask = asks(sim)?;
        sim.require(!has_to_ask, "it answers by its lease")?;
        assert!(
            sim.change_membership(3, DesiredMembership::of_voters([1, 2, 3]).lease_reads(LeaseReadsChange::Off)),
            "it runs"
        );
        sim.run_for(ms(200))?;
        let has_to_ask = asks(sim)?;
        sim.require(has_to_ask, "it contacts the others again")
    });
}
