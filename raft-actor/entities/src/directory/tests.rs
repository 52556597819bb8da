//! The plans, carried out at once.

use super::plan::{Health, HostStatus, Planner};
use super::*;
use crate::protocol::EntityOptions;

struct Cluster {
    directory: Directory,
    members: BTreeMap<NodeId, HostStatus>,
    options: EntityOptions,
    room: room::Room,
}

impl Cluster {
    fn of(shards: u32, zones: &[Option<&str>]) -> Self {
        let mut cluster = Self {
            directory: Directory::default(),
            members: BTreeMap::new(),
            options: EntityOptions::new(shards),
            room: Default::default(),
        };
        (1..).zip(zones).for_each(|(host, zone)| cluster.add(host, *zone));
        cluster
    }

    fn apply(&mut self, command: DirectoryCommand) {
        self.directory.apply(command);
    }

    /// Adds a host, or gives it a new disk.
    fn add(&mut self, host: u64, zone: Option<&str>) {
        self.set_health(host, Health::Alive);
        let record = HostRecord { disk: DirectoryId(self.directory.revision), zone: zone.map(Into::into) };
        self.apply(DirectoryCommand::Register(host.into(), record));
    }

    fn set_health(&mut self, host: u64, health: Health) {
        self.members.insert(
            host.into(),
            HostStatus { health, address: host.to_string(), priority: raft_actor::ELECTION_PRIORITY_MAX },
        );
    }

    fn plan(&mut self) -> bool {
        let plan = Planner::new(&self.directory, &self.members, &self.options, &self.room).plan();
        plan.map(|plan| self.apply(DirectoryCommand::Plan(plan))).is_some()
    }

    /// Carries out all moves, and returns how many copies of shards they have made.
    fn settle(&mut self) -> usize {
        let mut copies = 0;
        for _ in 0..1_000 {
            if !self.plan() && self.directory.is_balanced {
                return copies;
            }
            let mut arrivals = Vec::new();
            for (shard, placement) in
                (0..).zip(self.directory.shards.clone()).filter(|(_, placement)| placement.target.is_some())
            {
                arrivals.extend(
                    placement.planned().difference(&placement.members).filter(|_| placement.is_founded()).copied(),
                );
                self.apply(DirectoryCommand::Report { shard, epoch: placement.epoch, report: Report::Settled });
            }
            assert!(
                arrivals.iter().all(|host| arrivals.iter().filter(|other| *other == host).count() <= 2),
                "{arrivals:?}"
            );
            copies += arrivals.len();
        }
        panic!("the moves do not end");
    }

    fn count(&self, counts: impl Fn(&Placement, NodeId) -> bool) -> Vec<usize> {
        self.members
            .keys()
            .map(|host| self.directory.shards.iter().filter(|placement| counts(placement, *host)).count())
            .collect()
    }
}

#[test]
fn new_host_gets_its_share_with_the_fewest_moves() {
    let mut cluster = Cluster::of(64, &[None]);
    cluster.settle();
    for host in 2..=12 {
        cluster.add(host, None);
        let copies = cluster.settle();
        let loads = cluster.count(Placement::names);
        assert_eq!(Some(&copies), loads.last());
        for counts in [loads, cluster.count(|placement, host| placement.leader == host)] {
            assert!(counts.iter().all(|a| counts.iter().all(|b| *a <= b + 1)), "{counts:?}");
        }
    }
}

#[test]
fn zones_come_before_even_loads() {
    let mut cluster = Cluster::of(12, &["a", "a", "a", "b", "b"].map(Some));
    cluster.settle();
    cluster.add(6, Some("c"));
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [4, 4, 4, 6, 6, 12]);
    let (voters, _) = Planner::new(&cluster.directory, &cluster.members, &cluster.options, &cluster.room)
        .directory_members(&[1, 2, 3, 4, 5].map(NodeId::from), 3.into());
    assert_eq!(voters, [1, 3, 4, 5, 6].map(NodeId::from).into());
}

#[test]
fn shards_leave_a_dead_host_but_not_a_silent_one() {
    let mut cluster = Cluster::of(20, &[None; 5]);
    cluster.settle();
    cluster.set_health(2, Health::Silent);
    assert_eq!(cluster.settle(), 0);
    cluster.set_health(2, Health::Dead);
    assert!((12..=14).contains(&cluster.settle()));
    assert_eq!(cluster.count(Placement::names), [15, 0, 15, 15, 15]);
}

#[test]
fn drain_waits_while_it_would_cost_the_majority() {
    let mut cluster = Cluster::of(4, &[None; 3]);
    cluster.settle();
    cluster.set_health(2, Health::Dead);
    cluster.apply(DirectoryCommand::SetDraining(3.into(), true));
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [4, 4, 4]);
    cluster.set_health(2, Health::Alive);
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [4, 4, 0]);
}

#[test]
fn new_disk_is_removed_before_it_is_added_again() {
    let mut cluster = Cluster::of(4, &[None; 3]);
    cluster.settle();
    cluster.add(3, None);
    cluster.plan();
    assert_eq!(cluster.count(|placement, host| placement.planned().contains(&host)), [4, 4, 0]);
    assert_eq!(cluster.settle(), 4);
}

#[test]
fn failed_founding_takes_another_group_and_ignores_late_reports() {
    let mut cluster = Cluster::of(1, &[None; 4]);
    cluster.plan();
    cluster.set_health(1, Health::Silent);
    cluster.plan();
    cluster.apply(DirectoryCommand::Report { shard: 0, epoch: 0, report: Report::Settled });
    let placement = &cluster.directory.shards[0];
    assert_eq!(
        (placement.group.get(), placement.is_founded(), shard_of_group(placement.group)),
        (10_002, false, Some(0))
    );
}

#[test]
fn unregistered_host_delays_the_balance_until_it_is_dead() {
    let mut cluster = Cluster::of(3, &[None; 3]);
    cluster.settle();
    for health in [Health::Late, Health::Silent, Health::Dead] {
        cluster.set_health(4, health);
        cluster.apply(DirectoryCommand::Review);
        cluster.plan();
        assert_eq!(cluster.directory.is_balanced, health == Health::Dead, "{health:?}");
    }
}

/// The shard may have removed host 3 before it learned that the move was called off.
#[test]
fn move_that_is_called_off_does_not_wait_for_a_dead_host() {
    let mut cluster = Cluster::of(1, &[None; 4]);
    cluster.settle();
    let mut target_after = |host, health, is_draining| {
        cluster.set_health(host, health);
        cluster.apply(DirectoryCommand::SetDraining(host.into(), is_draining));
        cluster.plan();
        assert!(!cluster.plan(), "the plan is stable");
        cluster.directory.shards[0].target.iter().flatten().map(|host| host.get()).collect::<Vec<_>>()
    };
    assert_eq!(target_after(3, Health::Alive, true), [1, 2, 4]);
    assert_eq!(target_after(4, Health::Alive, true), [1, 2, 3]);
    assert_eq!(target_after(3, Health::Silent, false), [1, 2, 3]);
    assert_eq!(target_after(3, Health::Dead, false), [1, 2]);
}

#[test]
fn no_zone_gets_half_of_the_voters_of_the_directory() {
    for (zones, expected) in
        [("abca", "abc"), ("aaabc", "abc"), ("aabbc", "aabbc"), ("abcd", "abcd"), ("aaaaaa", "aaaaa")]
    {
        let zones = Vec::from_iter(zones.matches(char::is_alphabetic).map(Some));
        let cluster = Cluster::of(4, &zones);
        let planner = Planner::new(&cluster.directory, &cluster.members, &cluster.options, &cluster.room);
        for before in [vec![1.into()], Vec::from_iter(cluster.members.keys().copied())] {
            let (voters, learners) = planner.directory_members(&before, 1.into());
            assert_eq!(String::from_iter(voters.iter().filter_map(|host| zones[host.get() as usize - 1])), expected);
            assert_eq!(voters.len() + learners.len(), zones.len());
        }
    }
}

#[test]
fn shards_with_one_copy_are_copied_and_not_moved() {
    let mut cluster = Cluster::of(40, &[None]);
    cluster.settle();
    (2..=6).for_each(|host| cluster.add(host, None));
    while cluster.directory.shards.iter().any(|placement| placement.members.len() < 3) {
        cluster.plan();
        let moving = Vec::from_iter(
            (0..).zip(cluster.directory.shards.clone()).filter(|(_, placement)| placement.target.is_some()),
        );
        assert!(moving.iter().all(|(_, placement)| placement.members.is_subset(placement.planned())), "{moving:?}");
        // The first moves are slow, so their hosts stay busy.
        let (shard, placement) = moving.last().unwrap();
        cluster.apply(DirectoryCommand::Report { shard: *shard, epoch: placement.epoch, report: Report::Settled });
    }
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [20; 6]);
}

#[test]
fn directory_does_not_shrink_to_a_silent_voter() {
    let mut cluster = Cluster::of(4, &["a", "a", "a", "b", "c"].map(Some));
    cluster.set_health(1, Health::Silent);
    let planner = Planner::new(&cluster.directory, &cluster.members, &cluster.options, &cluster.room);
    assert_eq!(planner.directory_members(&[1, 2, 3, 4, 5].map(NodeId::from), 4.into()).0.len(), 5);
}

impl Cluster {
    fn voters_after(&self, present: &[u64]) -> Hosts {
        let present = Vec::from_iter(present.iter().copied().map(NodeId::from));
        Planner::new(&self.directory, &self.members, &self.options, &self.room)
            .directory_members(&present, present[0])
            .0
    }
}

/// Tries every set of hosts that may fail, and shares no code with the rule.
#[test]
fn directory_survives_every_failure_that_all_shards_survive() {
    for zones in ["abc", "abca", "abcab", "aaabc", "abcabc", "abcabcabc", "aabb", "aaaaaaa", "abcdefg"] {
        for (shards, replicas) in [(1, 3), (2, 3), (3, 3), (16, 3), (16, 5), (4, 7)] {
            let mut cluster = Cluster::of(shards, &Vec::from_iter(zones.matches(char::is_alphabetic).map(Some)));
            cluster.options.replicas = replicas;
            cluster.settle();
            let voters = cluster.voters_after(&[1]);
            assert_eq!(
                cluster.voters_after(&Vec::from_iter(voters.iter().map(|host| host.get()))),
                voters,
                "they stay"
            );
            for failed in 0..1 << zones.len() {
                let survives = |hosts: &Hosts| {
                    2 * hosts.iter().filter(|host| failed >> (host.get() - 1) & 1 == 0).count() > hosts.len()
                };
                let all_survive = cluster.directory.shards.iter().all(|placement| survives(&placement.members));
                assert!(
                    survives(&voters) || !all_survive,
                    "{zones}, {shards} x {replicas}: {voters:?} without {failed:b}"
                );
            }
        }
    }
}

#[test]
fn directory_does_not_shrink_to_four_voters_of_which_one_is_down() {
    for health in [Health::Silent, Health::Dead] {
        let mut cluster = Cluster::of(8, &[None; 5]);
        cluster.settle();
        cluster.apply(DirectoryCommand::SetDraining(5.into(), true));
        cluster.settle();
        cluster.set_health(3, health);
        assert_eq!(cluster.voters_after(&[1, 2, 3, 4, 5]), [1, 2, 4].map(NodeId::from).into(), "{health:?}");
    }
}

#[test]
fn drained_host_keeps_its_vote_until_a_learner_can_take_it() {
    let mut cluster = Cluster::of(4, &[None; 4]);
    cluster.settle();
    cluster.apply(DirectoryCommand::SetDraining(3.into(), true));
    cluster.settle();
    for (health, voters) in [
        (Health::Late, &[1, 2, 3][..]),
        (Health::Silent, &[1, 2, 3]),
        (Health::Alive, &[1, 2, 4]),
        (Health::Dead, &[1, 2]),
    ] {
        cluster.set_health(4, health);
        assert_eq!(
            Vec::from_iter(cluster.voters_after(&[1, 2, 3]).iter().map(|host| host.get())),
            voters,
            "{health:?}"
        );
    }
}

#[test]
fn only_spare_host_replaces_a_dead_member_before_a_leaving_one() {
    let mut cluster = Cluster::of(1, &[None; 5]);
    cluster.settle();
    cluster.set_health(2, Health::Dead);
    cluster.set_health(5, Health::Silent);
    cluster.apply(DirectoryCommand::SetDraining(3.into(), true));
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [1, 0, 1, 1, 0]);
}

/// Tries every combination of drained and absent hosts.
#[test]
fn directory_keeps_three_voters_while_three_hosts_last() {
    for drained in 0..1 << 5 {
        let mut cluster = Cluster::of(2, &[None; 5]);
        cluster.settle();
        let (leaving, staying): (Vec<u64>, _) = (1..=5).partition(|host| drained >> (host - 1) & 1 == 1);
        leaving.iter().for_each(|host| cluster.apply(DirectoryCommand::SetDraining((*host).into(), true)));
        cluster.settle();
        for healths in 0..1 << 8 {
            // Host 1 leads, so it is alive.
            let health =
                |host: u64| [Health::Alive, Health::Late, Health::Silent, Health::Dead][healths >> (10 - 2 * host) & 3];
            (1..=5).for_each(|host| cluster.set_health(host, health(host)));
            let lasting = staying.iter().filter(|host| health(**host) != Health::Dead).count();
            for last_voter in 3..=5 {
                let voters = cluster.voters_after(&Vec::from_iter(1..=last_voter));
                let living = voters.iter().filter(|host| health(host.get()) != Health::Dead).count();
                let living_before = (1..=last_voter).filter(|host| health(*host) != Health::Dead).count();
                assert!(
                    voters.len() >= lasting.min(3) && living >= lasting.min(living_before).min(3),
                    "{voters:?} without {leaving:?} of {:?}",
                    cluster.members
                );
            }
        }
    }
}

#[test]
fn shard_is_not_founded_alone_while_another_host_may_come() {
    let mut cluster = Cluster::of(1, &[None]);
    cluster.set_health(2, Health::Silent);
    assert!(!cluster.plan());
    cluster.add(2, None);
    cluster.plan();
    assert_eq!(cluster.count(Placement::names), [1, 1]);
}

#[test]
fn shard_goes_only_to_a_host_with_room() {
    let mut cluster = Cluster::of(1, &[None; 5]);
    cluster.settle();
    cluster.set_health(3, Health::Dead);
    cluster.room = room::Room {
        free_bytes: [(4.into(), 0), (5.into(), 120)].into(),
        shard_bytes: vec![40],
        is_rolling_out: false,
    };
    assert_eq!(cluster.settle(), 0);
    cluster.room.free_bytes.insert(5.into(), 121);
    cluster.settle();
    assert_eq!(cluster.count(Placement::names), [1, 1, 0, 0, 1]);
}

#[test]
fn operators_wish_lasts_or_is_refused() {
    use foresight::{Wish, plan_wish};
    let mut cluster = Cluster::of(12, &["a", "b", "c", "a"].map(Some));
    cluster.settle();
    let from = cluster.directory.shards[0].members.iter().copied().find(|host| [1, 4].contains(&host.get())).unwrap();
    let to = NodeId::from(5 - from.get());
    let mut grant = |wish: Wish| {
        let plan = plan_wish(&cluster.directory, &cluster.members, &cluster.options, &cluster.room, (0, wish))?;
        cluster.apply(DirectoryCommand::Plan(plan));
        cluster.settle();
        assert!(wish.is_met_by(&cluster.directory.shards[0]), "{wish:?}");
        Some((cluster.count(Placement::names), cluster.count(|placement, host| placement.leader == host)))
    };
    assert_eq!(grant(Wish::Move { from: 2.into(), to }), None, "two members would share a zone");
    for wish in [Wish::Move { from, to }, Wish::Leader(2.into()), Wish::Leader(3.into()), Wish::Leader(to)] {
        assert!(grant(wish).is_none_or(|counts| counts == (vec![6, 12, 12, 6], vec![3; 4])), "{wish:?}");
    }
    assert_eq!(cluster.directory.shards[0].leader, to);
}

#[test]
fn low_priority_host_leads_only_on_request() {
    use foresight::{Wish, plan_wish};
    let mut cluster = Cluster::of(16, &[None; 3]);
    let led = |cluster: &Cluster| cluster.count(|placement, host| placement.leader == host);
    cluster.settle();
    assert_eq!(led(&cluster), [6, 5, 5]);
    cluster.members.get_mut(&3.into()).unwrap().priority = 0;
    cluster.settle();
    assert_eq!(led(&cluster), [8, 8, 0]);
    for (host, led_by_third) in [(3, 1), (2, 0)] {
        let wish = (0, Wish::Leader(host.into()));
        let plan = plan_wish(&cluster.directory, &cluster.members, &cluster.options, &cluster.room, wish).unwrap();
        cluster.apply(DirectoryCommand::Plan(plan));
        cluster.settle();
        assert_eq!((cluster.directory.shards[0].leader, led(&cluster)[2]), (host.into(), led_by_third));
    }
}

#[test]
fn later_transfer_keeps_the_earlier_ones() {
    use foresight::{Wish, plan_wish};
    let mut cluster = Cluster::of(16, &[None; 3]);
    cluster.settle();
    let chosen: Vec<usize> =
        (0..16).filter(|shard| cluster.directory.shards[*shard].leader != 1.into()).take(5).collect();
    for shard in &chosen {
        let wish = (*shard, Wish::Leader(1.into()));
        let plan = plan_wish(&cluster.directory, &cluster.members, &cluster.options, &cluster.room, wish).unwrap();
        cluster.apply(DirectoryCommand::Plan(plan));
        cluster.settle();
    }
    assert!(chosen.iter().all(|shard| cluster.directory.shards[*shard].leader == 1.into()));
    assert!(cluster.count(|placement, host| placement.leader == host).iter().all(|led| (5..=6).contains(led)));
}
