//! Lets an operator move a shard, or choose its leader, for example because it has more calls than the others.

use raft_actor::NodeId;

use super::EntityAdmin;
use crate::directory::DirectoryCommand;
use crate::directory::foresight::{Wish, plan_wish};
use crate::host::health::survey::Findings;
use crate::host::health::view::ClusterView;
use crate::protocol::AdminError;

impl EntityAdmin {
    /// Moves a shard's member to another host, and waits until it has arrived. Another shard moves back if the hosts would otherwise be
    /// uneven. The shard stays until hosts come or go.
    ///
    /// # Errors
    /// [`AdminError::CannotPlace`] if the cluster would undo the move, or other shards move. After [`AdminError::StillMoving`], the move goes on.
    pub async fn move_shard(
        &self,
        shard: u32,
        from: impl Into<NodeId>,
        to: impl Into<NodeId>,
    ) -> Result<(), AdminError> {
        self.place(shard, Wish::Move { from: from.into(), to: to.into() }).await
    }

    /// Lets one of a shard's hosts lead it, and waits until it does. That host hands over another shard if it would otherwise lead too many.
    ///
    /// # Errors
    /// Those of [`move_shard`](Self::move_shard).
    pub async fn choose_leader(&self, shard: u32, host: impl Into<NodeId>) -> Result<(), AdminError> {
        self.place(shard, Wish::Leader(host.into())).await
    }

    async fn place(&self, shard: u32, wish: Wish) -> Result<(), AdminError> {
        let placing = Box::pin(async {
            let router = &self.router;
            let mut is_planned = false;
            loop {
                let findings = self.survey().await?;
                let view = findings.judge(router);
                let (Some(placement), Some(seen)) = (findings.directory.shard(shard), view.shards.get(shard as usize))
                else {
                    return Err(cannot(format!("there is no shard {shard}; raftctl groups lists them")));
                };
                if wish.is_met_by(placement) {
                    is_planned = true;
                    let has_leader = if let Wish::Leader(host) = wish {
                        seen.leader_id == Some(host)
                    } else {
                        seen.leader_id.is_some()
                    };
                    if has_leader && placement.target.is_none() {
                        return Ok(());
                    }
                } else if is_planned {
                    return Err(cannot(format!(
                        "the cluster has made another plan for shard {shard}, because a host has changed"
                    )));
                } else {
                    check_wish(&findings, &view, shard, wish).map_err(cannot)?;
                    let plan = plan_wish(
                        &findings.directory,
                        &findings.statuses(),
                        &router.options,
                        &findings.room(),
                        (shard as usize, wish),
                    );
                    let undone = || cannot("the cluster would undo that, to keep its zones or its balance".to_owned());
                    // The plan is ignored if the directory has changed since. The next round finds that out.
                    let revision = self.write(DirectoryCommand::Plan(plan.ok_or_else(undone)?)).await?;
                    router.directory.wait_for(|latest| latest.revision >= revision).await;
                }
                router.sleep(router.election_timeout() / 5).await;
            }
        });
        self.router.within(self.timeout, placing).await.unwrap_or(Err(AdminError::StillMoving {}))
    }
}

fn cannot(reason: String) -> AdminError {
    AdminError::CannotPlace { reason }
}

fn check_wish(findings: &Findings, view: &ClusterView, shard: u32, wish: Wish) -> Result<(), String> {
    let (Wish::Move { to, .. } | Wish::Leader(to)) = wish;
    let seen = &view.shards[shard as usize];
    let target = view.hosts.iter().find(|host| host.id == to);
    let target = target.ok_or(format!("host {to} is no member of the cluster"))?;
    Err(match wish {
        Wish::Move { from: host, .. } | Wish::Leader(host) if !seen.voters.contains(&host) => {
            format!("host {host} does not hold shard {shard}; raftctl groups lists its hosts")
        }
        Wish::Move { .. } if seen.voters.contains(&to) => format!("host {to} holds shard {shard} already"),
        _ if !findings.directory.hosts.contains_key(&to) => format!("host {to} was added, but has not joined yet"),
        _ if target.draining => format!("host {to} is being removed"),
        _ if target.problem.is_some() => {
            format!("host {to} has a problem: {}", target.detail.as_deref().unwrap_or_default())
        }
        _ if !seen.available || !seen.missing.is_empty() => {
            format!("shard {shard} has a problem: {}", seen.detail.as_deref().unwrap_or_default())
        }
        _ if !view.is_settled => "other shards are moving; repeat this when they have arrived".to_owned(),
        Wish::Move { .. } if !findings.room().fits(shard as usize, to, 0) => {
            format!("host {to} has no room for shard {shard}")
        }
        Wish::Move { .. } | Wish::Leader(_) => return Ok(()),
    })
}
