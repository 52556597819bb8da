//! Adds and removes the hosts of a cluster of entities, and shows where its shards are.

use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

use raft_actor::internal::ErrorCode;
use raft_actor::web::bodies::{GroupRow, MembershipRequest};
use raft_actor_server::http::bodies::{MoveAnswer, MoveRequest};
use raft_actor_server::internal::Peer;
use serde_json::json;

use super::errors::{Failure, refused};
use super::members;
use super::membership::{Change, ProbeResult, change_membership, probe_member};
use super::node_client::NodeClient;
use super::printer::Printer;
use super::progress::ProgressLine;
use super::received::Received;
use super::reports::{Groups, Status};
use super::tables::format_ids;

/// The group whose members are the hosts.
const DIRECTORY: u64 = 1;
/// How often the progress of moves is shown.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Returns where the shards are, without waking them.
fn places(node: &NodeClient) -> Result<Received<Groups>, Failure> {
    node.clone().for_group(None).get("/raft/groups?consistency=stale")
}

/// Returns whether the node is a host of entities.
pub(super) fn exist(node: &NodeClient) -> Result<bool, Failure> {
    Ok(node.clone().for_group(None).status()?.group.is_some() && places(node)?.directory.is_some())
}

/// Fails unless the node is a host of entities.
pub(super) fn require(node: &NodeClient) -> Result<(), Failure> {
    if exist(node)? {
        Ok(())
    } else {
        Err(Failure::WrongOptions("that node runs no entities, so it has no shards; correct --node"))
    }
}

pub(super) fn none_known() -> Failure {
    let detail = "this host knows no shards yet; ask a member of the cluster with --node".to_owned();
    refused(ErrorCode::NoLeader, detail)
}

/// Prints where the entities with this key are, whether or not they exist.
pub(super) fn locate(node: &NodeClient, out: Printer, key: &str) -> Result<(), Failure> {
    require(node)?;
    let listing = node.get::<Groups>("/raft/groups")?;
    if listing.groups.is_empty() {
        return Err(none_known());
    }
    let shard = raft_actor_entities::shard_of(key, listing.groups.len() as u32);
    let GroupRow { group, leader_id, voters, .. } = &listing.groups[shard as usize].raft;
    let leader = leader_id.map_or("No leader answers".to_owned(), |id| format!("Host {id} leads it"));
    let hosts = format_ids(voters).map_or("no host yet".to_owned(), |ids| format!("host {ids}"));
    out.print(
        || format!("{key:?} belongs to shard {shard} (group {group}), on {hosts}. {leader}."),
        [json!({ "shard": shard, "group": group, "leader_id": leader_id, "voters": voters })],
    )
}

/// Moves a shard to another host
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example, for a shard with many calls:\n  raftctl move 7 --from 2 --to 4\nAnother shard moves back if the hosts would otherwise be uneven."
)]
pub(super) struct MoveOptions {
    /// The number of the shard, as raftctl groups shows it
    shard: u32,
    /// The host that gives it up
    #[arg(long, value_name = "ID")]
    from: u64,
    /// The host that gets it
    #[arg(long, value_name = "ID")]
    to: u64,
}

pub(super) fn move_shard(node: &NodeClient, out: Printer, options: &MoveOptions) -> Result<(), Failure> {
    require(node)?;
    let request = MoveRequest::new(options.shard, options.from.into(), options.to.into());
    let answer = node.post("/raft/move", &request)?;
    let MoveAnswer { shard, from, to, .. } = *answer;
    out.print(|| format!("shard {shard} is on host {to}, and not on host {from}"), [answer.json()])
}

/// Adds a host, also one that has lost its disk, and waits until it has its share.
pub(super) fn add_host(
    node: &NodeClient,
    out: Printer,
    peer: &Peer,
    learner: bool,
    is_forced: bool,
) -> Result<(), Failure> {
    let host = node.clone().for_group(None);
    // Only the leader of the directory knows whether a host answers.
    let leader = host.one_of(host.status()?.leader_id.as_slice()).unwrap_or_else(|_| host.clone());
    let is_silent = probe_member(&leader, peer.id)? == ProbeResult::Nothing;
    let (before, mut answer) =
        change_hosts(node, out, is_forced, |status| members::add_request(status, peer, learner))?;
    let was_member = [false, true].iter().any(|learner| members::has_member(&before, peer, *learner));
    let has_moved = !was_member && before.voters.contains(&peer.id);
    if has_moved || (was_member && is_silent) {
        match probe_member(&leader, peer.id)? {
            // The host that was asked has waited for an answer of this one.
            ProbeResult::Member | ProbeResult::Unknown => {}
            // The new disk has shown up only at the new address.
            ProbeResult::OtherDisk => {
                (_, answer) = change_hosts(node, out, is_forced, |status| members::add_request(status, peer, learner))?
            }
            ProbeResult::Nothing if has_moved => return Err(Failure::MovedMemberIsSilent { id: peer.id }),
            ProbeResult::Nothing => return Err(Failure::MemberIsSilent { id: peer.id }),
        }
    }
    let answer = answer.with("changed", !was_member || members::has_other_disk(&before, peer.id));
    let text = || {
        let Ok(listing) = host.get("/raft/groups").or_else(|_| places(node)) else {
            return format!("host {} is a member", peer.id);
        };
        let is_healthy = listing.hosts.iter().flatten().all(|host| host.answers);
        let verdict = if is_healthy {
            "has its share"
        } else {
            "is a member. The shards of a silent host move when that is dead or removed"
        };
        let lines = [format!("host {} {verdict}", peer.id), format_shares(&listing)];
        Vec::from_iter(lines.into_iter().chain(super::shard_table::describe_problems(&listing))).join("\n")
    };
    out.print(text, [answer.json()])
}

/// Adds the first hosts together, so that no shard moves once for each of them.
pub(super) fn add_first_hosts(node: &NodeClient, out: Printer, founder: u64, peers: &[Peer]) -> Result<(), Failure> {
    change_hosts(node, out, false, |status| {
        // With `--auto`, further hosts may have joined, and must stay.
        let mut hosts = &status.voters | &status.learners;
        hosts.extend(peers.iter().map(|peer| peer.id).chain([founder]));
        let mut request = MembershipRequest::default();
        request.voters = hosts.into_iter().map(Into::into).collect();
        request.peers = peers.iter().map(|peer| (peer.id.to_string(), peer.address.clone())).collect();
        Ok(request)
    })
    .map(drop)
}

/// Moves all shards away from a host, and removes it.
pub(super) fn remove_host(node: &NodeClient, out: Printer, id: u64, is_forced: bool) -> Result<(), Failure> {
    let (_, answer) = change_hosts(node, out, is_forced, |status| members::remove_request(status, id))?;
    let are_few = answer.voters.len() < 3;
    let warning = if are_few { "\nFewer than three hosts remain, so the cluster survives no failure." } else { "" };
    out.print(|| format!("host {id} is drained and removed; stop its process{warning}"), [answer.json()])
}

/// Like [`change_membership`], and shows the moves meanwhile.
fn change_hosts(
    node: &NodeClient,
    out: Printer,
    is_forced: bool,
    next: impl Fn(&Status) -> Result<MembershipRequest, Failure>,
) -> Result<Change, Failure> {
    if node.group().is_some_and(|group| group != DIRECTORY) {
        return Err(Failure::WrongOptions(
            "the cluster chooses the members of each shard; leave out --group, to add or remove a whole host",
        ));
    }
    thread::scope(|scope| {
        let (_is_running, has_ended) = sync_channel::<()>(0);
        scope.spawn(move || {
            let progress = ProgressLine::new("moved", 0, !out.json);
            while has_ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // A line that wraps could not be replaced.
                progress.show(|| format!("{:.79}", present_shares(node)));
            }
        });
        change_membership(node, is_forced, next)
    })
}

pub(super) fn present_shares(node: &NodeClient) -> String {
    places(node).map(|listing| format_shares(&listing)).unwrap_or_default()
}

/// Returns a line such as `16 shards, 2 moving: 16 on host 1, 9 on host 2`.
pub(super) fn format_shares(listing: &Groups) -> String {
    let shards = &listing.groups;
    let mut shares = BTreeMap::new();
    for host in shards.iter().flat_map(|shard| &shard.raft.voters) {
        *shares.entry(host).or_insert(0) += 1;
    }
    if shares.is_empty() {
        return "this host knows no shards yet".to_owned();
    }
    let moving = shards.iter().filter(|shard| shard.moving_to.is_some()).count();
    let draining = format_ids(&listing.draining).map(|ids| format!(", draining host {ids}")).unwrap_or_default();
    let shares: Vec<_> = shares.iter().map(|(host, share)| format!("{share} on host {host}")).collect();
    format!("{} shards, {moving} moving{draining}: {}", shards.len(), shares.join(", "))
}
