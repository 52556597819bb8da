//! Lets hosts die for good amid the requests, however many shards that costs their majorities, and salvages what is left.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::TryStreamExt;
use raft_actor::NodeId;
use raft_simulator::Violation;

use super::placement_checks::require;
use super::run::{Backup, Run};
use crate::api::backup::file::BackupCheck;
use crate::host::health::view::ShardProblem;
use crate::protocol::AdminError;

/// What the death of the hosts has done to the shards, by the logs of their members.
#[derive(Debug, Default)]
struct Damage {
    /// The shards without a majority that have a member left.
    leaderless: Vec<u32>,
    /// Those of them whose members that are left may lack committed entries.
    shortened: Vec<u32>,
    gone: Vec<u32>,
}

impl Run<'_> {
    pub(super) fn salvage_after_incident(&mut self) -> Result<Backup, Violation> {
        let (survivors, damage) = self.lose_hosts()?;
        self.check_incident_is_shown(&survivors, &damage)?;
        if self.hosts.between(0..=1) == 0 {
            // After a restart, a member without a leader has applied nothing but its snapshot.
            survivors.iter().for_each(|host| self.world.crash(*host));
            survivors.iter().for_each(|host| self.world.start(*host));
            self.pause(Duration::from_secs(2))?;
        }
        let began = self.world.now();
        let records: Vec<_> =
            self.complete_on(&survivors, "salvage_ends", async |host| host.admin.salvage().await?.try_collect().await)?;
        let mut check = BackupCheck::default();
        let invariant = "salvage_reports_the_loss";
        let summary = records.iter().try_for_each(|record| check.push(record)).and_then(|()| check.finish());
        let summary = summary.map_err(|error| Violation { invariant, node: None, what: error.to_string() })?;
        let mut report = summary.salvage.unwrap_or_default();
        let is_whole = damage.shortened.is_empty() && damage.gone.is_empty();
        let is_right = (&report.shards_possibly_old, &report.shards_lost) == (&damage.leaderless, &damage.gone)
            && (report.doubts.iter().all(|doubt| doubt.lost + doubt.unsent == 0) || !is_whole);
        require(is_right, invariant, || format!("the damage is {damage:?}, and the report {report:?}"))?;
        let seen = self.world.situations_mut();
        seen.entity_salvage_lost_entries += u64::from(!damage.shortened.is_empty());
        seen.entity_salvage_had_doubts += u64::from(report.messages_in_doubt > 0);
        report.shards_possibly_old = damage.shortened;
        Ok(Backup { began, cut_duration: Duration::ZERO, records, salvage: Some(report) })
    }

    /// Returns the hosts that are left. One of them may have fallen behind before.
    fn lose_hosts(&mut self) -> Result<(BTreeSet<NodeId>, Damage), Violation> {
        let mut survivors = self.operator.lasting();
        let doomed = self.hosts.between(survivors.len() as u64 / 2..=survivors.len() as u64 - 1);
        let victims: Vec<_> =
            (0..doomed).filter_map(|_| survivors.take(&self.hosts.pick(survivors.clone())?)).collect();
        self.hosts.serving.replace(self.operator.lasting());
        self.pause(Duration::from_millis(self.hosts.between(300..=1_000)))?;
        let mut behind = self.hosts.pick(survivors.clone());
        if behind.is_some() && self.hosts.between(0..=2) == 0 {
            behind = None;
        }
        if let Some(host) = behind {
            self.world.isolate(host);
            self.pause(Duration::from_millis(self.hosts.between(300..=1_200)))?;
        }
        let mut damage = Damage::default();
        for (group, voters) in &self.placement.voters {
            let shard = crate::directory::shard_of_group(*group).unwrap_or(0);
            let members = self.world.observe_group(*group).running;
            let committed = members.iter().map(|member| member.commit).max();
            // The later entries of a member that was cut off may be those of an earlier leader.
            let left = members.iter().filter(|member| survivors.contains(&member.node));
            let kept = left.map(|member| if Some(member.node) == behind { member.commit } else { member.last }).max();
            match voters.intersection(&survivors).count() {
                0 => damage.gone.push(shard),
                left if 2 * left <= voters.len() => {
                    damage.leaderless.push(shard);
                    damage.shortened.extend((kept < committed).then_some(shard));
                }
                _ => {}
            }
        }
        [&mut damage.leaderless, &mut damage.shortened, &mut damage.gone]
            .into_iter()
            .for_each(|shards| shards.sort_unstable());
        for host in victims {
            self.world.note(host, "dies for good");
            self.operator.switch_off(self.world, host, None);
        }
        self.world.heal_network();
        self.hosts.serving.replace(survivors.clone());
        self.pause(Duration::from_secs(4))?;
        Ok((survivors, damage))
    }

    /// Checks that the view shows just the shards without a majority, and the messages that wait for them. No host is to blame.
    fn check_incident_is_shown(&mut self, survivors: &BTreeSet<NodeId>, damage: &Damage) -> Result<(), Violation> {
        let Some(asked) = self.hosts.pick(survivors.clone()) else { return Ok(()) };
        let is_down = |shard: &u32| damage.leaderless.contains(shard) || damage.gone.contains(shard);
        let (view, is_ready) = self.view_of(asked)?;
        let is_right = view.shards.iter().all(|shard| !(is_down(&shard.shard) && shard.available));
        require(is_right, "view_shows_outage", || format!("the damage is {damage:?}, but n{asked} sees {view:?}"))?;
        // A host that is alone, or reaches no shard, cannot tell that it is not cut off.
        let may_be_cut_off = survivors.len() == 1 || view.shards.iter().all(|shard| !shard.available);
        require(is_ready || may_be_cut_off, "common_failure_makes_no_host_unready", || {
            format!("n{asked} sees {view:?}")
        })?;

        let (serving, down): (Vec<u32>, Vec<u32>) = (0..self.plan.options.shards).partition(|shard| !is_down(shard));
        let hosts = Rc::clone(&self.hosts);
        let waits = self.hosts.between(0..=2) == 0;
        let (blocked, view) = self.complete_on(&[asked].into(), "messages_are_listed", async move |host| {
            let mut blocked = Vec::new();
            if waits {
                for shard in serving {
                    let queued = host.admin.messages(shard).await?.groups;
                    blocked.extend(
                        queued.iter().any(|group| group.to_shard.is_some_and(|to| down.contains(&to))).then_some(shard),
                    );
                }
            }
            if !blocked.is_empty() {
                hosts.serving.take();
                host.admin.router.sleep(33 * host.admin.router.election_timeout()).await;
            }
            Ok::<_, AdminError>((blocked, host.admin.view().await?))
        })?;
        for shard in blocked.iter().map(|shard| &view.shards[*shard as usize]) {
            self.world.situations_mut().entity_old_message_shown += 1;
            require(shard.problems.contains(&ShardProblem::OldMessage), "view_shows_old_message", || {
                format!("n{asked} sees {shard:?}")
            })?;
        }
        Ok(())
    }
}
