//! A further run for some seeds: hosts leave, lose their disks and return, while groups come and go and disks are full.
//!
//! The seed chooses each operation, its hosts, and the restarts in between. A check begins only when all members run and
//! reach each other, so a majority is healthy during all of it:
//!
//! - `waiting_host_is_added`: a host that waits gets its vote, and each leader counts it.
//! - `new_group_has_all_members`: each member of a new group can lead it, and counts all others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor::DesiredMembership;
use raft_actor::consensus::{DiskSpace, GroupId, NodeId, Settings};
use raft_simulator::{Failure, FaultKind, RareSituationCounts, Report, Sim, SimCluster, SimRng, Violation};

use super::run_config::RunConfig;
use crate::counter::Counter;

/// Probability that a seed has such a run, in parts per million.
const CHOSEN_PARTS: u32 = 600_000;
const HOSTS: u64 = 5;
/// The host that founds the cluster. It keeps its disk, because its options would not let it join again.
const FOUNDER: NodeId = NodeId::new(1);
/// Number of operations in a run.
const OPERATIONS: u64 = 4;
/// Maximum time until a group has the members that it should have, or until one of them leads.
const ENDS_WITHIN: Duration = Duration::from_secs(60);
/// Time after which the operator repeats a request.
const REPEAT_AFTER: Duration = Duration::from_millis(500);
/// The size of a disk that no run fills.
const LARGE_BYTES: u64 = 1 << 30;

const IS_ADDED: &str = "waiting_host_is_added";
const HAS_ALL_MEMBERS: &str = "new_group_has_all_members";

/// Returns whether this run is followed by one with returning hosts. That needs wiped disks and changes of the members
/// among its faults.
pub(super) fn runs_for_seed(run: &RunConfig) -> bool {
    let has_faults = run.faults.contains(FaultKind::WipedDisk) && run.faults.contains(FaultKind::MembershipChange);
    has_faults && SimRng::new(run.seed ^ u64::from_be_bytes(*b"returns?")).happens(CHOSEN_PARTS)
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"returns "));
    let settings = Settings {
        election_timeout_ms_min: *chance.pick(&[500, 1000]),
        heartbeat_ms: 150,
        snapshot_entries: *chance.pick(&[0, 0, 8]),
        log_tail_entries: *chance.pick(&[0, 20]),
        rest_after_ms: *chance.pick(&[0, 100]),
        ..Settings::default()
    };
    // Leaders add the waiting hosts of a single group. An operator looks after several.
    let has_groups = chance.happens(500_000);
    let cluster = SimCluster::<Counter>::of(1).joiners(HOSTS - 1).settings(settings);
    let cluster = if has_groups { cluster.groups(2) } else { cluster.add_nodes(true) };
    let mut seen = RareSituationCounts::default();
    let mut report = if traced { cluster.traced() } else { cluster }.run_script(seed, |sim| {
        let hosts = Hosts { sim, chance, groups: BTreeMap::new(), seen: &mut seen };
        if has_groups { hosts.run_with_groups() } else { hosts.run_with_one_group() }
    })?;
    report.situations.add(&seen);
    Ok(report)
}

/// A cluster, and the voters that each of its groups should have.
struct Hosts<'a> {
    sim: &'a mut Sim<Counter>,
    chance: SimRng,
    groups: BTreeMap<GroupId, BTreeSet<NodeId>>,
    seen: &'a mut RareSituationCounts,
}

type CheckResult = Result<(), Violation>;

impl Hosts<'_> {
    fn run_with_one_group(mut self) -> CheckResult {
        let group = GroupId::new(1);
        let mut voters: BTreeSet<NodeId> = (1..=3).map(NodeId::from).collect();
        self.resize_disks(&self.sim.ids(), LARGE_BYTES);
        self.sim.ids().into_iter().filter(|id| !voters.contains(id)).for_each(|id| self.sim.crash(id));
        self.await_voters(&voters, false)?;
        self.check_all_take_part(group, &voters, IS_ADDED)?;
        for _ in 0..OPERATIONS {
            let spare = self.sim.ids().into_iter().find(|id| !voters.contains(id));
            match spare.filter(|_| self.chance.happens(400_000)) {
                Some(spare) => self.add_to_full_disks(&mut voters, spare)?,
                None => self.remove_and_return(&voters)?,
            }
            self.check_all_take_part(group, &voters, IS_ADDED)?;
        }
        Ok(())
    }

    /// A voter is removed and runs on while others restart. Then it returns with an empty disk.
    fn remove_and_return(&mut self, voters: &BTreeSet<NodeId>) -> CheckResult {
        let removed = self.any_but_founder(voters);
        let rest = voters - &BTreeSet::from([removed]);
        self.await_voters(&rest, true)?;
        let restarts = self.restart_some(&rest)?;
        self.sim.wipe(removed);
        self.pause()?;
        self.sim.start(removed);
        self.seen.removed_node_returned_after_restarts += u64::from(restarts > 0);
        self.await_voters(voters, false)
    }

    /// Other files take all space of the voters, also any that they free. The operator adds a host, and then starts it.
    fn add_to_full_disks(&mut self, voters: &mut BTreeSet<NodeId>, new: NodeId) -> CheckResult {
        let full: Vec<NodeId> = voters.iter().copied().collect();
        self.resize_disks(&full, 0);
        let is_short =
            |sim: &Sim<Counter>, id| sim.status(id).is_some_and(|status| status.disk_room != DiskSpace::Enough);
        self.sim.expect("the voters notice their full disks", |sim| full.iter().all(|id| is_short(sim, *id)))?;
        voters.insert(new);
        let leader = self.sim.await_leader()?;
        self.sim.change_membership(leader, membership(voters));
        self.pause()?;
        self.sim.start(new);
        self.seen.host_added_to_full_disks += 1;
        self.await_voters(voters, true)?;
        self.resize_disks(&full, LARGE_BYTES);
        Ok(())
    }

    fn run_with_groups(mut self) -> CheckResult {
        for group in [1, 2].map(GroupId::new) {
            let count = *self.chance.pick(&[3, 3, 5]);
            let voters = self.some_hosts([FOUNDER].into(), count);
            self.sim.select_group(group);
            self.enter_group(group, &voters);
            self.await_voters(&voters, true)?;
            self.check_all_take_part(group, &voters, IS_ADDED)?;
        }
        for _ in 0..OPERATIONS {
            let ids = self.sim.ids().into_iter().collect();
            self.restart_some(&ids)?;
            if self.groups.len() > 1 && self.chance.happens(300_000) {
                self.destroy_any_group();
            }
            let host = self.any_but_founder(&ids);
            self.replace_host(host)?;
        }
        Ok(())
    }

    /// A host loses its disk, and becomes a first member of a new group, before or after its old groups add it again.
    /// Another member of the new group may be away meanwhile.
    fn replace_host(&mut self, host: NodeId) -> CheckResult {
        let old: Vec<_> = self.groups.clone().into_iter().filter(|(_, voters)| voters.contains(&host)).collect();
        let can_be_away = |id: &NodeId| *id != host && old.iter().all(|(_, of)| !of.contains(id) || of.len() == 5);
        let may_be_away: Vec<NodeId> = self.sim.ids().into_iter().filter(can_be_away).collect();
        let away = (!may_be_away.is_empty() && self.chance.happens(600_000)).then(|| *self.chance.pick(&may_be_away));
        away.into_iter().for_each(|away| self.sim.crash(away));
        self.sim.wipe(host);
        self.pause()?;
        self.sim.start(host);
        let is_added_first = self.chance.happens(700_000);
        if is_added_first {
            self.add_again(host, &old)?;
        }
        self.pause()?;
        let members = self.some_hosts([host].into_iter().chain(away).collect(), 3);
        let group = self.sim.create_group(members.clone());
        self.sim.select_group(group);
        self.enter_group(group, &members);
        away.into_iter().for_each(|away| self.sim.start(away));
        self.seen.replaced_host_in_new_group += 1;
        self.seen.new_group_on_outdated_host += u64::from(away.is_some());
        self.check_all_take_part(group, &members, HAS_ALL_MEMBERS)?;
        if !is_added_first {
            self.add_again(host, &old)?;
        }
        old.iter().try_for_each(|(group, voters)| self.check_all_take_part(*group, voters, IS_ADDED))
    }

    /// Removes a host from these groups and adds it again.
    fn add_again(&mut self, host: NodeId, groups: &[(GroupId, BTreeSet<NodeId>)]) -> CheckResult {
        for (group, voters) in groups {
            self.sim.select_group(*group);
            let rest = voters - &BTreeSet::from([host]);
            self.await_voters(&rest, true)?;
            self.await_voters(voters, true)?;
        }
        Ok(())
    }

    /// Records the selected group, and takes it off the hosts that are not to be its members.
    fn enter_group(&mut self, group: GroupId, voters: &BTreeSet<NodeId>) {
        self.sim.ids().into_iter().filter(|id| !voters.contains(id)).for_each(|id| self.sim.destroy_group(id));
        self.groups.insert(group, voters.clone());
    }

    fn destroy_any_group(&mut self) {
        let group = *self.chance.pick(&self.groups.keys().copied().collect::<Vec<_>>());
        self.groups.remove(&group);
        self.sim.select_group(group);
        self.sim.ids().into_iter().for_each(|id| self.sim.destroy_group(id));
    }

    /// Restarts some of these hosts, one after the other. Returns how many.
    fn restart_some(&mut self, hosts: &BTreeSet<NodeId>) -> Result<usize, Violation> {
        let chosen: Vec<NodeId> = hosts.iter().copied().filter(|_| self.chance.happens(600_000)).collect();
        for id in &chosen {
            self.sim.crash(*id);
            self.sim.start(*id);
            self.pause()?;
        }
        Ok(chosen.len())
    }

    /// Waits until the selected group has committed these voters. If `is_asked`, an operator keeps asking for them.
    fn await_voters(&mut self, voters: &BTreeSet<NodeId>, is_asked: bool) -> CheckResult {
        let request = |sim: &mut Sim<Counter>, leader| {
            if is_asked {
                sim.change_membership(leader, membership(voters));
            }
        };
        let has_them = |sim: &Sim<Counter>, leader: NodeId| {
            sim.status(leader).is_some_and(|status| {
                let is_settled = status.changing_to.is_none() && status.commit_index == status.last_log_index;
                is_settled && status.voters.iter().eq(voters)
            })
        };
        self.repeat_until((IS_ADDED, &format!("the voters become {voters:?}")), request, has_them)
    }

    /// Lets each voter of a group lead, and checks that it counts the acknowledgements of all others.
    fn check_all_take_part(
        &mut self,
        group: GroupId,
        voters: &BTreeSet<NodeId>,
        invariant: &'static str,
    ) -> CheckResult {
        self.sim.select_group(group);
        for &voter in voters {
            let request = |sim: &mut Sim<Counter>, leader| {
                sim.transfer_leadership(leader, Some(voter));
            };
            let counts_all = |sim: &Sim<Counter>, leader| {
                sim.status(voter).filter(|_| leader == voter).is_some_and(|status| {
                    let is_counted =
                        |id| status.peers.get(id).is_some_and(|peer| peer.match_index == status.last_log_index);
                    voters.iter().filter(|id| **id != voter).all(is_counted)
                })
            };
            let claim = format!("n{voter} leads group {group} and counts all of {voters:?}");
            self.repeat_until((invariant, &claim), request, counts_all)?;
        }
        Ok(())
    }

    /// Repeats a request to the leader of the selected group until a claim holds for that leader.
    fn repeat_until(
        &mut self,
        (invariant, claim): (&'static str, &str),
        request: impl Fn(&mut Sim<Counter>, NodeId),
        holds: impl Fn(&Sim<Counter>, NodeId) -> bool,
    ) -> CheckResult {
        let end = self.sim.now() + ENDS_WITHIN;
        while self.sim.now() < end {
            if let Some(leader) = self.sim.leader() {
                request(self.sim, leader);
            }
            if self.sim.run_until(REPEAT_AFTER, |sim| sim.leader().is_some_and(|leader| holds(sim, leader)))? {
                return Ok(());
            }
        }
        let leader = self.sim.leader().and_then(|leader| self.sim.status(leader));
        let found = leader.as_ref().map(|leader| (leader.node_id, &leader.voters, &leader.changing_to, &leader.peers));
        let what = format!("it does not hold within {}s that {claim}. The leader has {found:?}", ENDS_WITHIN.as_secs());
        Err(Violation { invariant, node: None, what })
    }

    fn pause(&mut self) -> CheckResult {
        self.sim.run_for(Duration::from_millis(*self.chance.pick(&[0, 20, 400, 2_500])))
    }

    fn resize_disks(&mut self, hosts: &[NodeId], bytes: u64) {
        hosts.iter().for_each(|id| self.sim.set_disk_size(*id, Some(bytes)));
    }

    /// Adds random hosts to a set until it has this many.
    fn some_hosts(&mut self, mut hosts: BTreeSet<NodeId>, count: usize) -> BTreeSet<NodeId> {
        while hosts.len() < count {
            hosts.insert(NodeId::from(self.chance.between(1..=HOSTS)));
        }
        hosts
    }

    fn any_but_founder(&mut self, hosts: &BTreeSet<NodeId>) -> NodeId {
        *self.chance.pick(&hosts.iter().copied().filter(|id| *id != FOUNDER).collect::<Vec<_>>())
    }
}

fn membership(voters: &BTreeSet<NodeId>) -> DesiredMembership {
    let wanted = DesiredMembership::of_voters(voters.iter().copied());
    voters.iter().fold(wanted, |wanted, id| wanted.address(*id, format!("sim:{id}")))
}
