//! Shared parts of the scenarios: a state machine that remembers every command, and frequent steps.

use std::time::Duration;

use raft_actor::consensus::{
    AppendEntries, AppendEntriesReply, LogPosition, Message, NodeId, RequestVoteReply, Role, Settings,
};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::{ApplyContext, DesiredMembership, StateMachine, View};
use raft_simulator::{InterceptAction, ObservedState, Outcome, Report, ScriptRequestId, Sim, SimCluster, Violation};
use serde::{Deserialize, Serialize};

/// Remembers every command in the order in which it was applied.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Journal(Vec<String>);

impl StateMachine for Journal {
    type Command = String;
    type Response = usize;
    type Query = ();
    type Answer = Vec<String>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, line: String) -> usize {
        self.0.push(line);
        self.0.len()
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.0.clone()
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

pub(crate) type Script = Sim<Journal>;
pub(crate) type ScriptResult = Result<(), Violation>;

/// The minimum election timeout of these clusters.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(300);

pub(crate) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

pub(crate) fn settings() -> Settings {
    Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() }
}

/// Runs a script with this number of servers, none of which has run yet.
pub(crate) fn run_script(nodes: u64, script: impl FnOnce(&mut Script) -> ScriptResult + Send) -> Report {
    run_script_on(&cluster_of(nodes, 0), script)
}

pub(crate) fn run_script_on(
    cluster: &SimCluster<Journal>,
    script: impl FnOnce(&mut Script) -> ScriptResult + Send,
) -> Report {
    cluster.run_script(7, script).unwrap_or_else(|failure| panic!("{failure}"))
}

/// Runs a script with this number of servers, after server 1 was elected, has put its build in charge, and all have applied its log.
pub(crate) fn run_led_by_1(nodes: u64, script: impl FnOnce(&mut Script) -> ScriptResult + Send) -> Report {
    run_led_by_1_on(&cluster_of(nodes, 0), script)
}

pub(crate) fn run_led_by_1_on(
    cluster: &SimCluster<Journal>,
    script: impl FnOnce(&mut Script) -> ScriptResult + Send,
) -> Report {
    run_script_on(cluster, |sim| {
        elect(sim, 1)?;
        await_first_switch(sim)?;
        await_converged(sim)?;
        script(sim)
    })
}

/// Waits until a build is in charge, unless the cluster allows mixed builds. So that entry does not come amid a script.
pub(crate) fn await_first_switch<S: StateMachine>(sim: &mut Sim<S>) -> ScriptResult {
    sim.run_for(ms(1))?;
    sim.expect("a build is in charge", |sim| {
        let leader = sim.leader().and_then(|leader| sim.status(leader));
        leader.is_some_and(|status| status.builds.as_ref().is_none_or(|builds| builds.in_charge.is_some()))
    })?;
    // Each member takes a snapshot after a switch.
    sim.run_for(ms(20))
}

/// Makes `id` begin an election, before any other server does. It repeats its pre-vote until the others have not heard
/// from a leader for long enough to grant it.
pub(crate) fn campaign(sim: &mut Script, id: u64) -> ScriptResult {
    sim.expect(&format!("n{id} runs"), |sim| sim.observed_state(id).is_some())?;
    let before = sim.observed_state(id).map(|seen| seen.term);
    for _ in 0..1_000 {
        sim.jump_clock(id, TIMEOUT * 2);
        sim.run_for(ms(2))?;
        if sim.observed_state(id).map(|seen| seen.term) > before {
            return Ok(());
        }
    }
    sim.require(false, &format!("n{id} begins an election"))
}

/// Makes `id` campaign until it is elected.
pub(crate) fn elect(sim: &mut Script, id: u64) -> ScriptResult {
    for _ in 0..20 {
        campaign(sim, id)?;
        if sim.run_until(ms(20), |sim| sim.leader() == Some(id.into()))? {
            return Ok(());
        }
    }
    sim.require(false, &format!("n{id} is elected"))
}

/// Makes `id` the leader, and waits until all running members are up-to-date.
pub(crate) fn elect_and_converge(sim: &mut Script, id: u64) -> ScriptResult {
    elect(sim, id)?;
    await_converged(sim)
}

/// Waits until all running members have applied the whole log.
pub(crate) fn await_converged(sim: &mut Script) -> ScriptResult {
    sim.expect("all members have applied the whole log", |sim| {
        let Some(leader) = sim.leader().and_then(|leader| sim.status(leader)) else { return false };
        let is_member =
            |seen: &ObservedState| leader.voters.contains(&seen.node) || leader.learners.contains(&seen.node);
        let seen: Vec<ObservedState> = sim.running().into_iter().filter(is_member).collect();
        seen.iter().all(|one| (one.last, one.applied) == (one.commit, one.commit) && one.commit == seen[0].commit)
    })
}

/// Writes a line of text, and waits for the acknowledgement.
pub(crate) fn write(sim: &mut Script, node: u64, line: &str) -> ScriptResult {
    let ticket = begin_write(sim, node, line);
    sim.expect(&format!("{line:?} is acknowledged by n{node}"), |sim| is_applied(sim, ticket))
}

#[track_caller]
pub(crate) fn begin_write(sim: &mut Script, node: u64, line: &str) -> ScriptRequestId {
    sim.write(node, line.to_owned()).expect("the server runs")
}

pub(crate) fn is_applied(sim: &Script, ticket: ScriptRequestId) -> bool {
    matches!(sim.outcome(ticket), Some(Outcome::Applied(_)))
}

/// Returns all lines that were written, with a linearizable read.
pub(crate) fn read(sim: &mut Script, node: u64) -> Result<Vec<String>, Violation> {
    let mut ticket = sim.read(node, ());
    sim.expect(&format!("n{node} answers a read"), |sim| match ticket.map(|ticket| sim.outcome(ticket)) {
        Some(Some(Outcome::Answered(_))) => true,
        Some(None) => false,
        // The read has failed, or was never sent. Send it again.
        Some(Some(_)) | None => {
            ticket = sim.read(node, ());
            false
        }
    })?;
    Ok(read_result(sim, ticket.expect("it was answered")).expect("it was answered"))
}

/// Returns the answer to a read.
pub(crate) fn read_result(sim: &Script, ticket: ScriptRequestId) -> Option<Vec<String>> {
    match sim.outcome(ticket) {
        Some(Outcome::Answered(lines)) => Some(lines.clone()),
        _ => None,
    }
}

/// Returns the term of each entry in the durable log of a server, and 0 for each entry that a snapshot has replaced.
pub(crate) fn durable_terms(sim: &Script, node: u64) -> Vec<u64> {
    let disk = sim.durable(node).expect("the log is intact");
    let mut terms = Vec::new();
    for record in disk.state(1.into()).entries() {
        terms.resize(record.position.index.get() as usize - 1, 0);
        terms.push(record.position.term.get());
    }
    terms
}

pub(crate) fn is_link(envelope: &Envelope, from: u64, to: u64) -> bool {
    (envelope.from, envelope.to) == (NodeId::from(from), NodeId::from(to))
}

pub(crate) fn as_append(envelope: &Envelope) -> Option<&AppendEntries> {
    match &envelope.body {
        Body::Raft(Message::AppendEntries(message)) => Some(message),
        _ => None,
    }
}

pub(crate) fn as_append_reply(envelope: &Envelope) -> Option<&AppendEntriesReply> {
    match &envelope.body {
        Body::Raft(Message::AppendEntriesReply(message)) => Some(message),
        _ => None,
    }
}

/// Returns whether the message is a vote request.
pub(crate) fn is_vote_request(envelope: &Envelope) -> bool {
    matches!(envelope.body, Body::Raft(Message::RequestVote(_)))
}

/// Returns the reply if it grants a vote.
pub(crate) fn as_vote(envelope: &Envelope) -> Option<&RequestVoteReply> {
    match &envelope.body {
        Body::Raft(Message::RequestVoteReply(message)) if message.granted => Some(message),
        _ => None,
    }
}

/// Configures a cluster with this number of founders, and of servers that wait to be added.
pub(crate) fn cluster_of(founders: u64, joiners: u64) -> SimCluster<Journal> {
    SimCluster::of(founders).joiners(joiners).settings(settings())
}

/// Configures a cluster whose servers take snapshots often. The log keeps no entries that a snapshot covers.
pub(crate) fn snapshotting_cluster(founders: u64) -> SimCluster<Journal> {
    let settings = Settings { snapshot_entries: 10, log_tail_entries: 0, log_tail_bytes_max: 0, ..settings() };
    SimCluster::of(founders).settings(settings)
}

/// Returns a membership with these voters and the addresses of all servers.
pub(crate) fn of_voters(voters: &[u64]) -> DesiredMembership {
    let membership = DesiredMembership::of_voters(voters.iter().copied());
    (1..=5_u64).fold(membership, |membership, id| membership.address(id, format!("sim:{id}")))
}

/// Returns the voters that a server reports.
pub(crate) fn voters_at(sim: &Script, node: u64) -> Vec<u64> {
    sim.status(node).map(|status| status.voters.iter().map(|id| id.get()).collect()).unwrap_or_default()
}

/// Cuts the link between two servers in both directions.
pub(crate) fn cut_both_directions(sim: &mut Script, a: u64, b: u64) {
    sim.cut(a, b);
    sim.cut(b, a);
}

/// Writes enough that later records also contain the term and the vote of each server.
pub(crate) fn write_long_lines(sim: &mut Script) -> ScriptResult {
    for number in 0..20 {
        write(sim, 1, &format!("line {number} {}", "long ".repeat(200)))?;
    }
    sim.run_for(ms(500))
}

/// Writes "line 0", "line 1" and so on, one after another.
pub(crate) fn write_many(sim: &mut Script, node: u64, count: u64) -> ScriptResult {
    (0..count).try_for_each(|number| write(sim, node, &format!("line {number}")))
}

/// Crashes the process of a server, and starts it again at once.
pub(crate) fn restart<S: StateMachine>(sim: &mut Sim<S>, node: u64) {
    sim.crash(node);
    sim.start(node);
}

/// Gives `transit` to the messages that are `chosen`. All others arrive.
pub(crate) fn intercept_if(
    sim: &mut Script,
    transit: InterceptAction,
    mut chosen: impl FnMut(&Envelope) -> bool + 'static,
) {
    sim.intercept(move |sent| if chosen(sent) { transit } else { InterceptAction::Arrives });
}

/// Drops the replies to the AppendEntries of this server.
pub(crate) fn drop_acks_to(sim: &mut Script, node: u64) {
    intercept_if(sim, InterceptAction::Lost, move |sent| as_append_reply(sent).is_some() && sent.to == node.into());
}

/// Returns whether the message is an AppendEntries with an entry whose position is `wanted`.
pub(crate) fn carries_entry(envelope: &Envelope, wanted: impl Fn(LogPosition) -> bool) -> bool {
    as_append(envelope).is_some_and(|message| message.entries.iter().any(|entry| wanted(entry.position)))
}

/// Returns the state of a server that runs.
#[track_caller]
pub(crate) fn state_of(sim: &Script, node: impl Into<NodeId>) -> ObservedState {
    sim.observed_state(node).expect("it runs")
}

/// Returns whether a server runs and has this role.
pub(crate) fn has_role(sim: &Script, node: u64, role: Role) -> bool {
    sim.observed_state(node).is_some_and(|seen| seen.role == role)
}

/// Requires that a linearizable read returns exactly these lines.
pub(crate) fn require_lines(sim: &mut Script, node: u64, wanted: &[&str], claim: &str) -> ScriptResult {
    let lines = read(sim, node)?;
    sim.require(lines == wanted, &format!("{claim}: {lines:?}"))
}

/// Waits for the end of a request, and requires this outcome.
pub(crate) fn await_outcome(
    sim: &mut Script,
    ticket: ScriptRequestId,
    wanted: Outcome<&usize, &Vec<String>>,
) -> ScriptResult {
    sim.expect("the request ends", |sim| sim.is_done(ticket))?;
    let outcome = sim.outcome(ticket);
    sim.require(outcome.as_ref() == Some(&wanted), &format!("its outcome {outcome:?} is {wanted:?}"))
}

/// Requires that the reason for the last exit of a server contains all these parts.
pub(crate) fn require_exit_reason(sim: &Script, node: u64, parts: &[&str], claim: &str) -> ScriptResult {
    let reason = sim.exit_reason(node).unwrap_or_default();
    sim.require(parts.iter().all(|part| reason.contains(part)), &format!("{claim}: {reason}"))
}

/// Sends `count` requests, with a pause after each.
pub(crate) fn send_paced(
    sim: &mut Script,
    count: u64,
    pause: Duration,
    send: fn(&mut Script, u64) -> ScriptRequestId,
) -> Result<Vec<ScriptRequestId>, Violation> {
    let send_one = |number| {
        let ticket = send(sim, number);
        sim.run_for(pause).map(|()| ticket)
    };
    (0..count).map(send_one).collect()
}
