//! Changes the members and the leader of a group.

use std::cell::Cell;
use std::thread;
use std::time::{Duration, Instant};

use raft_actor::internal::ErrorCode;
use raft_actor::web::bodies::{
    AddressAnswer, AddressRequest, MembershipAnswer, MembershipRequest, TransferAnswer, TransferRequest,
};
use raft_actor_server::internal::Peer;
use serde_json::json;

use super::command_line::CommandLine;
use super::errors::{Failure, incomplete};
use super::members;
use super::node_client::NodeClient;
use super::printer::{Printer, warn};
use super::received::Received;
use super::reports::Status;
use super::tables::{format_cell, format_ids};

/// How long to wait before asking for the status again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait until the leader has heard from a member. A node needs less to notice that a member hangs.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the leader waits for an answer at the address of a new member.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// The status before a change of the members, and the answer to it.
pub(super) type Change = (Received<Status>, Received<MembershipAnswer>);

pub(super) fn transfer(node: &NodeClient, out: Printer, id: u64) -> Result<(), Failure> {
    let mut request = TransferRequest::default();
    request.to = Some(id.into());
    let answer: Received<TransferAnswer> = node.post("/raft/transfer", &request)?;
    let what = answer.shard.map_or(format!("(term {})", format_cell(answer.term)), |shard| format!("shard {shard}"));
    out.print_line(|| format!("node {} leads {what}", answer.leader_id), [answer.json()])
}

pub(super) fn remove_member(node: &NodeClient, out: Printer, id: u64, is_forced: bool) -> Result<(), Failure> {
    let (_, answer) = change_membership(node, is_forced, |status| members::remove_request(status, id))?;
    out.print_line(|| format_membership(&answer), [answer.json()])
}

/// Adds a node. If the node already is a member, reports that, because people try to add a node again if it does not
/// work. If the disk of a member was replaced, removes the member first: its number belongs to the old disk.
pub(super) fn add_member(
    node: &NodeClient,
    out: Printer,
    peer: &Peer,
    learner: bool,
    is_forced: bool,
) -> Result<(), Failure> {
    // A removal calls off only a change that was sent for a node without a vote.
    let may_call_off = Cell::new(false);
    let request = |status: &Status| {
        may_call_off.set(!status.voters.contains(&peer.id));
        members::add_request(status, peer, learner)
    };
    let add = || match change_membership(node, is_forced, request) {
        Err(Failure::Refused { error, detail }) if error == ErrorCode::Timeout.name() && may_call_off.get() => {
            Err(Failure::NotAddedYet { remove: remove_command(node, peer.id), detail })
        }
        outcome => outcome,
    };
    let replace =
        || change_membership(node, is_forced, |status| members::remove_request(status, peer.id)).and_then(|_| add());
    let contact = probe_member(&leader_or(node)?, peer.id)?;
    let (before, mut answer) = if contact == ProbeResult::OtherDisk { replace() } else { add() }?;
    let is_new = !members::has_member(&before, peer, learner);
    if !is_new && contact == ProbeResult::Nothing {
        return Err(Failure::MemberIsSilent { id: peer.id });
    }
    let unchecked = || {
        incomplete(format!(
            "node {} is a member, but only the leader knows whether it answers. Ask that one with --node",
            peer.id
        ))
    };
    if !is_new && contact == ProbeResult::Unknown {
        return Err(unchecked());
    }
    // A promotion shows that the disk votes. A new address of a voter does not.
    if is_new && !learner && before.voters.contains(&peer.id) {
        match probe_member(&leader_or(node)?, peer.id)? {
            ProbeResult::Member => {}
            ProbeResult::OtherDisk => (_, answer) = replace()?,
            ProbeResult::Nothing => return Err(Failure::MovedMemberIsSilent { id: peer.id }),
            ProbeResult::Unknown => return Err(unchecked()),
        }
    }
    let answer = answer.with("changed", is_new);
    let sentence = || {
        if is_new {
            return format_membership(&answer);
        }
        let Peer { id, address } = peer;
        let role = if learner { "learner" } else { "voter" };
        format!(
            "nothing was changed: node {id} is a {role} at {address} already. If it does not work, its log says why"
        )
    };
    out.print_line(sentence, [answer.json()])
}

/// Fails if the leader finds something else than the node at its address. The cluster would not notice that while the node connects by
/// itself, and would lose that member at a later restart. Only warns if the leader finds nothing, because the node may start later.
pub(super) fn check_address(node: &NodeClient, peer: &Peer, is_forced: bool) -> Result<(), Failure> {
    let Peer { id, address } = peer;
    // A follower may not know yet that the other member was removed.
    if members::member_at_address(&*node.status()?, peer).is_some()
        && let Some(other) = members::member_at_address(&node.latest_status_if_any()?.0, peer)
    {
        return Err(Failure::AddressInUse {
            id: *id,
            other,
            address: address.clone(),
            remove: remove_command(node, other),
        });
    }
    let leader = leader_or(node)?;
    let timeout_ms = ADDRESS_TIMEOUT.min(node.time_left() / 4).as_millis().max(1);
    let request = json!(AddressRequest::new((*id).into(), address.clone())).to_string();
    let answer = leader.post_text::<AddressAnswer>(&format!("/raft/check-address?timeout_ms={timeout_ms}"), &request);
    let reason = match answer {
        Ok(answer) if answer.confirmed => return Ok(()),
        Ok(answer) => answer.detail.clone().unwrap_or_default(),
        Err(failure) if failure.code() == Some(ErrorCode::BadMembership) && !is_forced => return Err(failure),
        // The change itself reports a missing right, or a node that is gone.
        Err(Failure::Refused { detail, .. }) => detail,
        Err(failure) => failure.to_string(),
    };
    warn(format!(
        "warning: could not confirm that node {id} listens at {address} ({reason}). Going on with that address"
    ));
    Ok(())
}

fn remove_command(node: &NodeClient, id: u64) -> String {
    node.address_command(CommandLine::raftctl("remove").operand(id)).to_string()
}

/// Returns a client for the leader of the node's group, or for that node if the leader cannot be reached from here.
fn leader_or(node: &NodeClient) -> Result<NodeClient, Failure> {
    let status = node.status()?;
    Ok(node.one_of(status.leader_id.as_slice()).map_or_else(|_| node.clone(), |leader| leader.for_group(status.group)))
}

/// Which node, if any, answers under the id of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The member itself answers, as far as the queried node knows. Also used if there is no such member.
    Member,
    /// A node with the same id but another disk answers, and waits to be added. The member is gone.
    OtherDisk,
    /// No node answers the leader under this id.
    Nothing,
    /// The queried node is a follower, so it does not know.
    Unknown,
}

/// Finds out which node answers under the member id `id`. If none does, waits a moment for one. Only the leader knows
/// whether a member answers.
pub(super) fn probe_member(node: &NodeClient, id: u64) -> Result<ProbeResult, Failure> {
    let begun = Instant::now();
    let timeout = CONTACT_TIMEOUT.min(node.time_left());
    loop {
        let status = node.status()?;
        if members::has_other_disk(&status, id) {
            return Ok(ProbeResult::OtherDisk);
        }
        let is_over = begun.elapsed() >= timeout;
        let is_other = status.leader_id != Some(id) && status.node_id != id;
        let is_other_voter = is_other && status.voters.contains(&id);
        match members::is_in_contact(&status, id, begun.elapsed()) {
            Some(true) => return Ok(ProbeResult::Member),
            Some(false) if is_over => return Ok(ProbeResult::Nothing),
            None if is_over && members::uncounted_reason(&status, id).is_some() => return Ok(ProbeResult::Nothing),
            // Any node hears of a new disk, but that takes a moment.
            None if is_over || !is_other_voter => {
                let is_other_member = is_other && status.addresses.contains_key(&id);
                // A group is quiescent only while the hosts of its members show that they are alive.
                let is_known = !is_other_member || status.is_leader() || status.rests;
                return Ok(if is_known { ProbeResult::Member } else { ProbeResult::Unknown });
            }
            Some(false) | None => thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Applies a change to the present membership. If another change is in progress or was made meanwhile, waits and tries
/// again. Returns the status before the change, and the answer.
pub(super) fn change_membership(
    node: &NodeClient,
    is_forced: bool,
    next: impl Fn(&Status) -> Result<MembershipRequest, Failure>,
) -> Result<Change, Failure> {
    let is_anothers =
        |failure: &Failure| matches!(failure.code(), Some(ErrorCode::Outdated | ErrorCode::ChangeInProgress));
    loop {
        let before = node.latest_status()?;
        let mut body = next(&before)?;
        body.force = is_forced;
        match node.post("/raft/membership", &body) {
            // Try again only if there is enough time to wait and to ask for the status again.
            Err(failure) if is_anothers(&failure) && node.time_left() > 2 * POLL_INTERVAL => {
                thread::sleep(POLL_INTERVAL);
            }
            answer => return Ok((before, answer?)),
        }
    }
}

fn format_membership(MembershipAnswer { voters, learners, index, .. }: &MembershipAnswer) -> String {
    let [voters, learners] = [voters, learners].map(|ids| format_ids(ids).unwrap_or_else(|| "none".to_owned()));
    format!("voters {voters}, learners {learners} (committed as entry {index})")
}
