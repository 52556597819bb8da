//! Gives a shard the members and the leader that the directory has planned, and the directory's version of commands.
//!
//! The work follows from the directory and the shard's status alone. So any member can take it over, and a change that a former
//! leader makes too late is corrected like any other difference.

use std::error::Error;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{Either, select};
use raft_actor::consensus::{PeerState, Time};
use raft_actor::internal::HostExtension;
use raft_actor::{DesiredMembership, NodeId, Role, Status};

use super::any_shard::ShardMember;
use super::restore::Steps;
use crate::directory::{Directory, Placement, Report};
use crate::protocol::{Layout, Reply, RestoreStep, ShardAnswer, ShardCommand, ShardQuery, ShardSummary, Stage};
use crate::shard::old_rules::OldRule;

// All these times are in election timeouts.
/// How long a follower leaves a move to its leader, whose host may not hear the directory.
const FOLLOWER_WAITS: u32 = 10;
/// How long one request for a change waits. The change goes on afterwards.
const CHANGE_TIMEOUT: u32 = 30;
/// How long a member leads before it hands over. A leader that shuts down has stopped by then.
const HAND_OVER_AFTER: u32 = 2;
/// That time doubles with each attempt up to this limit, because a slow leader gives the leadership back.
const HAND_OVER_AFTER_MAX: u32 = 256;
/// How long another member has to lead before the attempts are forgotten.
const FORGET_ATTEMPTS_AFTER: u32 = 60;
/// How long a shard leaves the next step of a restore to the host that runs it.
const RESTORE_WAITS: u32 = 10;

/// Tells for how long a value has been the same.
struct Unchanged<V>(V, Time);

impl<V: PartialEq> Unchanged<V> {
    fn duration(&mut self, value: V, now: Time) -> Duration {
        if value != self.0 {
            *self = Self(value, now);
        }
        now.since(self.1)
    }
}

pub(super) async fn run(member: &ShardMember) {
    let ShardMember { shard, raft, router, elected, signals, .. } = member;
    let unit = router.election_timeout();
    let group = raft.group();
    let mut hand_over_after = HAND_OVER_AFTER;
    let mut epoch = Unchanged(0, router.now());
    let mut leader = Unchanged(None, router.now());
    let mut undecided = Unchanged(false, router.now());
    let mut planned_leader = None;
    loop {
        HostExtension::pass_on_versions(&router.directory.raft.admin(), raft);
        let is_undecided = signals.is_undecided.load(Ordering::Relaxed);
        if undecided.duration(is_undecided, router.now()) >= unit * RESTORE_WAITS
            && is_undecided
            && raft.status().role == Role::Leader
            && let Err(error) =
                Box::pin(Steps { router, timeout: unit * RESTORE_WAITS }.decide_without_operator(*shard)).await
        {
            crate::log::warn!(shard, %error, "a shard cannot find out what has become of an interrupted restore");
        }
        let elected = pin!(elected.notified());
        let directory = router.directory.latest();
        let status = raft.status();
        if let Some(placement) =
            directory.shard(*shard).filter(|placement| placement.group == group && placement.is_prepared())
        {
            let planned_for = epoch.duration(placement.epoch, router.now());
            let led_for = leader.duration(status.leader_id, router.now());
            if planned_leader.replace(placement.leader) != Some(placement.leader) {
                hand_over_after = HAND_OVER_AFTER;
            }
            let leads = status.role == Role::Leader;
            let is_moving = placement.target.is_some();
            let is_as_planned = status.voters.iter().eq(placement.planned())
                && status.learners.is_empty()
                && status.changing_to.is_none();
            if (leads && (is_moving || !is_as_planned)) || (is_moving && planned_for >= unit * FOLLOWER_WAITS) {
                let is_outdated = router.directory.wait_for(|latest| !is_current(latest, *shard, placement));
                if let Either::Right((Err(error), _)) =
                    select(pin!(is_outdated), Box::pin(change_members(member, placement))).await
                    && leads
                    && planned_for >= unit * CHANGE_TIMEOUT
                {
                    epoch.1 = router.now();
                    crate::log::warn!(
                        node = %router.node,
                        shard,
                        to = ?placement.planned(),
                        %error,
                        "a shard has not finished its move yet"
                    );
                }
            } else if leads && led_for >= unit * hand_over_after && can_take_over(&status, placement.leader, unit) {
                hand_over_after = (2 * hand_over_after).min(HAND_OVER_AFTER_MAX);
                leader.1 = router.now();
                if let Err(error) = raft.transfer_leadership(placement.leader).await {
                    crate::log::debug!(shard, %error, "the planned leader has not taken over");
                }
            } else if status.leader_id == Some(placement.leader) && led_for >= unit * FORGET_ATTEMPTS_AFTER {
                hand_over_after = HAND_OVER_AFTER;
            }
        }
        let replanned = router.directory.wait_for(|latest| latest.shard(*shard) != directory.shard(*shard));
        router.within(unit, select(elected, pin!(replanned))).await;
    }
}

fn is_current(directory: &Directory, shard: u32, placement: &Placement) -> bool {
    directory.shard(shard).is_some_and(|latest| latest.epoch == placement.epoch)
}

async fn change_members(member: &ShardMember, placement: &Placement) -> Result<(), Box<dyn Error>> {
    let timeout = member.router.election_timeout() * CHANGE_TIMEOUT;
    let directory = &member.router.directory;
    let raft = member.raft.with_timeout(timeout);
    if placement.is_founded() {
        // Read the members before the plan. If the plan still holds then, they are not the result of a later one.
        raft.read_barrier().await?;
        let status = raft.status();
        if !is_current(&*directory.linearizable().await?, member.shard, placement) {
            return Ok(());
        }
        let (voters, learners) = status.members_after_change();
        let former = DesiredMembership::of_voters(voters.to_vec()).learners(learners.to_vec());
        let mut wanted = DesiredMembership::of_voters(placement.planned().clone());
        wanted.addresses = directory.raft.status().addresses.clone();
        wanted.addresses.retain(|host, _| placement.planned().contains(host));
        raft.replace_membership(former, wanted).await?;
    } else {
        member.router.within(timeout, found(member, timeout)).await.ok_or("its first entries are not committed")??;
    }
    directory.report(member.shard, placement.epoch, Report::Settled).await?;
    Ok(())
}

/// Writes all that has to come before the first call: the cluster's versions, the layout, and how entities begin.
async fn found(member: &ShardMember, timeout: Duration) -> Result<(), Box<dyn Error>> {
    let ShardMember { raft, state, router, .. } = member;
    let cluster = router.directory.raft.status();
    let directory = router.directory.latest();
    HostExtension::pass_on_versions(&router.directory.raft.admin(), raft);
    raft.watch()
        .wait_for(|own| own.commands_version >= cluster.commands_version && own.revision >= cluster.revision)
        .await?;
    // A shard that has run no command gets its first build in charge without a check of the members' states.
    let lacks_charge = |own: &Status| {
        !OldRule::NoBuildInCharge.holds_at(own.revision)
            && own.builds.as_ref().is_some_and(|its| its.in_charge.is_none())
    };
    for _ in 0..50 {
        if !lacks_charge(&raft.status()) {
            break;
        }
        router.sleep(router.election_timeout() / 50).await;
    }
    let layout = Layout { shards: directory.shard_count(), queue_bytes_max: router.options.queue_bytes_max };
    state.write(ShardCommand::Found(layout), timeout).await?;
    while let Reply(Ok(ShardAnswer::Summary(ShardSummary {
        lacks_initial_entities: true, stage: Stage::Unused, ..
    }))) = state.read_local(ShardQuery::Summary).await?
    {
        router.sleep(router.election_timeout() / 50).await;
    }
    if directory.awaits_restore {
        // Every real restore has a higher number.
        state.write(ShardCommand::Restore(1, RestoreStep::Begin), timeout).await?;
    }
    Ok(())
}

/// Outside of a rollout, another executable is that of the same build for another architecture.
fn may_be_standby(status: &Status, member: NodeId) -> bool {
    let Some(builds) = &status.builds else { return false };
    builds.in_charge.is_some() && builds.waits_for.is_some() && builds.members.get(&member) != Some(&builds.own)
}

fn can_take_over(status: &Status, member: NodeId, election_timeout: Duration) -> bool {
    let Some(peer) = status.peers.get(&member) else { return false };
    let answers = status.rests || peer.last_contact.is_some_and(|silence| silence < election_timeout / 2);
    answers
        && peer.state == PeerState::Replicate
        && !peer.damaged
        && !may_be_standby(status, member)
        && status.precedence(member).is_willing
        && status.slow.iter().all(|slow| slow.node_id != member)
}
