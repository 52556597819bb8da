//! Checks amid the faults that each view shows the shards that cannot serve.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::{GroupId, LogIndex, Role, Term};
use raft_simulator::Violation;
use raft_simulator::internal::programs::World;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::hosts::Hosts;
use super::placement_checks::require;
use crate::host::health::view::ClusterView;
use crate::protocol::AdminError;

/// How long a shard has to lack a leader before each view has to show it.
const NO_LEADER_SHOWN_AFTER: Duration = Duration::from_secs(1);
/// How long a shard has to be stuck before each view has to show it. That is 20 election timeouts or more.
const STUCK_SHOWN_AFTER: Duration = Duration::from_secs(10);
const VIEW_INTERVAL: Duration = Duration::from_millis(700);

/// Why a shard cannot serve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// Nobody has led a later term than this one, not even between two looks.
    NoLeader(Term),
    /// Each leader has further entries, and none has applied more than this.
    Stuck(LogIndex),
}

#[derive(Default)]
pub(super) struct ViewChecks {
    /// The outage of each shard that has one, and since when it has lasted.
    outages: BTreeMap<GroupId, (Outage, Duration)>,
    /// The view that is being made, and when it began.
    asked: Option<(oneshot::Receiver<Result<ClusterView, AdminError>>, Duration)>,
    next_at: Duration,
}

fn outage_of(world: &World, group: GroupId) -> Option<Outage> {
    let seen = world.observe_group(group);
    let leaders = seen.running.iter().filter(|member| member.role == Role::Leader);
    match leaders.clone().map(|leader| leader.applied).max() {
        None => Some(Outage::NoLeader(seen.led_through)),
        Some(applied) => leaders.clone().all(|leader| leader.applied < leader.last).then_some(Outage::Stuck(applied)),
    }
}

impl ViewChecks {
    /// Lets one host after another make a view, amid the faults. It has to show each outage that has lasted throughout.
    pub(super) fn follow(
        &mut self,
        world: &mut World,
        hosts: &Hosts,
        groups: impl Iterator<Item = GroupId>,
    ) -> Result<(), Violation> {
        let now = world.now();
        let before = std::mem::take(&mut self.outages);
        for (group, outage) in groups.filter_map(|group| Some((group, outage_of(world, group)?))) {
            let lasting = before.get(&group).filter(|(earlier, _)| *earlier == outage);
            self.outages.insert(group, lasting.copied().unwrap_or((outage, now)));
        }
        match self.asked.as_mut().map(|(view, began)| (view.try_recv(), *began)) {
            Some((Err(TryRecvError::Empty), _)) => return Ok(()),
            Some((Ok(Ok(view)), began)) => self.check(world, &view, began)?,
            Some((Ok(Err(_)) | Err(TryRecvError::Closed), _)) | None => {}
        }
        self.asked = (now >= self.next_at).then(|| {
            self.next_at = now + VIEW_INTERVAL;
            (hosts.spawn(world, &world.ids().into_iter().collect(), async |host| host.admin.view().await), now)
        });
        Ok(())
    }

    fn check(&self, world: &mut World, view: &ClusterView, began: Duration) -> Result<(), Violation> {
        for shard in &view.shards {
            let is_due = |(outage, since): &&(Outage, Duration)| {
                *since + if let Outage::NoLeader(_) = outage { NO_LEADER_SHOWN_AFTER } else { STUCK_SHOWN_AFTER }
                    <= began
            };
            if let Some((_, since)) = self.outages.get(&shard.group).filter(is_due) {
                world.situations_mut().entity_outage_shown += 1;
                require(!shard.available, "view_shows_outage", || {
                    format!("n{} sees {shard:?}, which cannot serve since {since:?}", view.node_id)
                })?;
            }
        }
        Ok(())
    }
}
