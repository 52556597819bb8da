//! Lets workers finish before their members shut down.
//!
//! The members hand over first, so that other hosts take the next jobs. They go on as followers, through which the workers report.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::{Either, join, join_all, select};
use raft_actor_core::{GroupId, Role};

use super::actor::HostActor;
use crate::client::Workers;
use crate::handle::{DirectRequest, RaftAdmin, StopReason};

/// How often a member that leads tries to hand over. A transfer can fail, and the member is elected again if no other one is.
const HAND_OVER_EVERY: Duration = Duration::from_secs(1);

/// Shuts one of several groups down when its closed workers have finished.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct StopGroup(pub(super) GroupId);

impl Handler<StopGroup> for HostActor {
    type Result = ();

    fn handle(&mut self, StopGroup(group): StopGroup, ctx: &mut Context<Self>) {
        let Some(member) = self.resources.groups.admins().into_iter().find(|it| it.group() == group) else { return };
        let Some(node) = self.groups.get(&group).map(|running| running.node.clone()) else { return };
        let stop =
            move |_: &mut Self, _: &mut _| node.do_send(crate::node::StopMember { reason: StopReason::ShutDown });
        self.after_workers(vec![Arc::clone(&member.node.workers)], vec![member], Box::new(stop), ctx);
    }
}

impl HostActor {
    /// Shuts the host down when its workers have finished.
    pub(super) fn stop_as_planned(&mut self, ctx: &mut Context<Self>) {
        let members = self.resources.groups.admins();
        let all = members.iter().map(|member| &member.node.workers).chain(&self.workers_of_extension);
        let busy = Vec::from_iter(all.filter(|workers| workers.close()).cloned());
        if busy.is_empty() {
            return self.end(StopReason::ShutDown, ctx);
        }
        self.after_workers(busy, members, Box::new(|host, ctx| host.end(StopReason::ShutDown, ctx)), ctx);
    }

    /// The handles in `members` keep these running meanwhile.
    fn after_workers(
        &self,
        busy: Vec<Arc<Workers>>,
        members: Vec<RaftAdmin>,
        stop: super::actor::HostTask,
        ctx: &mut Context<Self>,
    ) {
        crate::log::info!(node = %self.resources.node, "this node hands over, and stops when its workers have finished their jobs");
        for member in &members {
            member.node.workers.mark_stopping();
            member.node.requests.do_send(DirectRequest::AnnounceStop);
        }
        let clock = self.resources.clock.clone();
        let finished = async move {
            let finished = futures_util::FutureExt::shared(join_all(busy.iter().map(|workers| workers.finish(&clock))));
            let hand_over = async {
                loop {
                    let leaders = members.iter().filter(|member| member.status().role == Role::Leader);
                    join_all(leaders.map(|leader| leader.with_timeout(HAND_OVER_EVERY).transfer_leadership(None)))
                        .await;
                    if let Either::Left(_) = select(finished.clone(), pin!(clock.sleep(HAND_OVER_EVERY))).await {
                        return;
                    }
                }
            };
            join(finished.clone(), hand_over).await;
            members
        };
        ctx.spawn(finished.into_actor(self).map(|_members, host, ctx| stop(host, ctx)));
    }
}
