//! Views, verdicts and answers for reports that the tests write.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::transport::DirectoryId;
use raft_actor::{GroupId, LogIndex, NodeId};

use super::survey::Findings;
use super::view::{ClusterView, HostProblem, ShardProblem};
use crate::api::admin::hosts::{check_removal, check_stop};
use crate::directory::{Directory, HostRecord, Placement};
use crate::protocol::{
    AdminError, EntityOptions, Halt, HostReport, Hosts, LeaderReport, MemberReport, ShardSummary, Share,
};
use crate::routing::host_requests::NoAnswer;

const SECOND: Duration = Duration::from_secs(1);

fn group(shard: usize) -> GroupId {
    GroupId::new(shard as u64 + 2)
}

/// A healthy cluster. Each host is in the zone of its letter, and the first member of each shard leads it.
fn cluster(zones: &str, shards: &[&[u64]]) -> Findings {
    let mut directory = Directory { is_balanced: true, ..Directory::default() };
    let mut answers = BTreeMap::new();
    for (host, zone) in (1..).zip(zones.chars()) {
        let disk = DirectoryId(host);
        let zone = zone.is_alphabetic().then(|| zone.to_string());
        directory.hosts.insert(host.into(), HostRecord { disk, zone });
        let report = HostReport { disk: Some(disk), is_current: true, share: Share::Held, ..HostReport::default() };
        answers.insert(NodeId::from(host), report);
    }
    for (shard, hosts) in shards.iter().enumerate() {
        let members: Hosts = hosts.iter().copied().map(NodeId::from).collect();
        let index = LogIndex::new(9);
        let summary = Some(ShardSummary { waiting_messages: 1, ..ShardSummary::default() });
        let leader = LeaderReport {
            voter_sets: vec![members.clone()],
            in_step: members.clone(),
            settled: index,
            summary,
            ..LeaderReport::default()
        };
        for host in &members {
            let leader = (host.get() == hosts[0]).then(|| leader.clone());
            let member = MemberReport { applied: index, last: index, leader, ..MemberReport::default() };
            answers.get_mut(host).unwrap().members.insert(group(shard), member);
        }
        let (founders, prepared, lost) = Default::default();
        let placement = Placement {
            is_leader_pinned: false,
            group: group(shard),
            epoch: 0,
            members,
            target: None,
            founders,
            prepared,
            lost,
            leader: hosts[0].into(),
        };
        directory.shards.push_back(placement);
    }
    let (directory_voters, directory_leader, relays) = Default::default();
    let answers = answers.into_iter().map(|(host, report)| (host, Ok(report))).collect();
    Findings {
        precedences: BTreeMap::new(),
        asked: 1.into(),
        directory: Arc::new(directory),
        directory_voters,
        directory_leader,
        answers,
        relays,
    }
}

impl Findings {
    fn view(&self) -> ClusterView {
        super::judge::judge(self, &EntityOptions::new(1), SECOND)
    }

    fn problems(&self) -> Vec<Option<ShardProblem>> {
        self.view().shards.iter().map(|shard| shard.problems.first().copied()).collect()
    }

    fn host(&mut self, host: u64) -> &mut HostReport {
        self.answers.get_mut(&host.into()).unwrap().as_mut().unwrap()
    }

    fn member(&mut self, host: u64, shard: usize) -> &mut MemberReport {
        self.host(host).members.get_mut(&group(shard)).unwrap()
    }

    fn silence(&mut self, host: u64) {
        self.answers.insert(host.into(), Err(NoAnswer::Silent));
    }

    fn unready(&self, host: u64) -> Option<&'static str> {
        let findings = Self { asked: host.into(), ..self.clone() };
        super::readiness::judge_host(&findings, &findings.view(), |_| false).err().map(|fault| fault.error)
    }

    fn can_stop(&self, host: u64) -> bool {
        check_stop(self, &self.view(), host.into()).is_ok()
    }
}

#[test]
fn shard_that_nobody_reports_is_unavailable() {
    let mut findings = cluster("......", &[&[1, 2, 3], &[4, 5, 6]]);
    assert_eq!(findings.problems(), [None, None]);
    (4..=6).for_each(|host| findings.host(host).members.clear());
    assert_eq!(findings.problems(), [None, Some(ShardProblem::Lost)]);
    findings.silence(6);
    assert_eq!(findings.problems(), [None, Some(ShardProblem::NoLeader)]);
    assert!(findings.view().shards[1].is_down && !findings.view().shards[1].available);
    assert!(findings.can_stop(1) && !findings.can_stop(4));
    assert!(
        matches!(check_removal(&findings, &findings.view(), &[6.into()]), Err(AdminError::ShardsUnavailable { shards }) if shards == [1])
    );
}

#[test]
fn missing_member_shows_on_a_host_that_does_not_hold_the_shard() {
    let mut findings = cluster("....", &[&[2, 3, 4]]);
    findings.silence(4);
    assert_eq!(
        (findings.problems(), &findings.view().shards[0].missing[..]),
        (vec![Some(ShardProblem::MemberMissing)], &[4.into()][..])
    );
    assert_eq!([1, 2, 3, 4].map(|host| findings.can_stop(host)), [true, false, false, true]);
}

#[test]
fn stopping_host_counts_for_no_majority() {
    let mut findings = cluster("....", &[&[2, 3, 4]]);
    findings.host(4).is_stopping = true;
    assert_eq!([1, 2, 3, 4].map(|host| findings.can_stop(host)), [true, false, false, true]);
}

#[test]
fn ages_and_stalls_show_at_their_limits() {
    for (below, expected) in [
        (SECOND, [None; 3]),
        (Duration::ZERO, [ShardProblem::Stalled, ShardProblem::OldMessage, ShardProblem::OldMove].map(Some)),
    ] {
        let mut findings = cluster("...", &[&[1, 2, 3][..]; 3]);
        findings.member(1, 0).stuck_for = 5 * SECOND - below;
        // The leader has restarted, and a follower remembers the age.
        findings.member(2, 1).oldest_message = Some((30 * SECOND - below, 0));
        Arc::make_mut(&mut findings.directory).shards[2].target = Some([1.into(), 2.into()].into());
        findings.host(3).moves.insert(2, 600 * SECOND - below);
        assert_eq!(findings.problems(), expected);
    }
}

#[test]
fn follower_that_is_behind_gives_no_age() {
    let mut findings = cluster("...", &[&[1, 2, 3]]);
    findings.member(2, 0).oldest_message = Some((99 * SECOND, 0));
    findings.member(2, 0).applied = LogIndex::new(8);
    assert_eq!(findings.view().shards[0].oldest_message_age, None);
}

#[test]
fn zones_count_against_those_that_exist() {
    let has_too_few = |zones| cluster(zones, &[&[1, 2, 3]]).problems() == [Some(ShardProblem::TooFewZones)];
    assert_eq!(["...", "aaa", "aab", "abc", "aabc", "ab."].map(has_too_few), [false, false, false, false, true, true]);
    assert_eq!(cluster("..", &[&[1, 2]]).problems(), [Some(ShardProblem::TooFewHosts)]);
}

#[test]
fn failure_that_all_hosts_have_makes_none_unready() {
    let mut findings = cluster("...", &[&[1, 2, 3], &[2, 1, 3]]);
    for (host, expected) in [(3, Some("member_failed")), (2, Some("member_failed")), (1, None)] {
        findings.member(host, 0).failure = Some("a panic".to_owned());
        assert_eq!(findings.unready(3), expected);
    }
    assert_eq!(findings.problems(), [Some(ShardProblem::Stopped), None]);
    assert!(findings.can_stop(3), "a restart with a corrected build costs nothing");
    for (host, expected) in [(3, Some("disk_full")), (2, Some("disk_full")), (1, None)] {
        findings.host(host).is_disk_low = true;
        findings.host(host).is_disk_full = true;
        assert_eq!(findings.unready(3), expected);
    }
}

#[test]
fn unready_host_does_not_quote_the_panic_of_its_member() {
    let mut findings = cluster("...", &[&[2, 1, 3]]);
    findings.member(1, 0).failure = Some("stored-4111".to_owned());
    let fault = super::readiness::judge_host(&findings, &findings.view(), |_| false).expect_err("it has failed alone");
    assert!(fault.error == "member_failed" && !fault.detail.contains("stored-4111"), "{fault}");
}

#[test]
fn host_that_reaches_no_other_is_unready_unless_their_processes_have_ended() {
    let mut findings = cluster("...", &[&[2, 1, 3]]);
    (2..=3).for_each(|host| findings.silence(host));
    assert_eq!(findings.unready(1), Some("cut_off"));
    assert_eq!(super::readiness::judge_host(&findings, &findings.view(), |_| true), Ok(()));
}

#[test]
fn zone_that_is_cut_off_is_unready() {
    let mut findings = cluster("abcabc", &[&[1, 2, 3], &[4, 5, 6]]);
    [1, 2, 4, 5].into_iter().for_each(|host| findings.silence(host));
    assert_eq!([3, 6].map(|host| findings.unready(host)), [Some("cut_off"); 2]);
    findings.asked = 3.into();
    let verdict = super::readiness::judge_host(&findings, &findings.view(), |host| host != 2.into());
    assert_eq!(verdict, Ok(()), "it reaches most of the hosts that may still run");
}

#[test]
fn member_on_a_disk_that_hangs_does_not_count() {
    let mut findings = cluster("...", &[&[1, 2, 3]]);
    findings.host(2).disk_hangs = true;
    assert_eq!(
        (findings.problems(), findings.view().hosts[1].problem),
        (vec![Some(ShardProblem::MemberMissing)], Some(HostProblem::DiskHangs))
    );
    assert_eq!((findings.can_stop(2), findings.can_stop(3), findings.unready(2)), (true, false, Some("disk")));
}

#[test]
fn new_disk_is_unready_until_all_shards_are_rebuilt() {
    // The shard has dropped the lost member, and the next plan has not been made yet.
    for (zones, members) in [("...", &[1, 2][..]), ("....", &[1, 2])] {
        let mut findings = cluster(zones, &[members]);
        let new = zones.len() as u64;
        Arc::make_mut(&mut findings.directory).is_balanced = false;
        findings.host(new).share = Share::New;
        assert_eq!([1, new].map(|host| findings.unready(host)), [None, Some("rebuilding")], "{zones}");
        assert_eq!(findings.view().hosts.last().unwrap().problem, Some(HostProblem::Rebuilding));
        findings.host(new).share = Share::Held;
        assert_eq!(findings.unready(new), None, "a rebuild after another host's death is not its fault");
    }
}

/// While a shard changes its leader, no host can show that it has caught up.
#[test]
fn election_in_one_shard_makes_no_restarted_host_ready() {
    let mut findings = cluster("...", &[&[1, 2], &[1, 2, 3]]);
    Arc::make_mut(&mut findings.directory).is_balanced = false;
    findings.host(3).share = Share::Restarted;
    findings.member(1, 1).leader = None;
    assert!(findings.view().hosts.iter().all(|host| host.lacks_share));
    assert_eq!([1, 2, 3].map(|host| findings.unready(host)), [None, None, Some("rebuilding")]);

    findings.host(1).share = Share::Restarted;
    findings.host(2).share = Share::Restarted;
    assert_eq!(findings.unready(3), None, "no host would be left");
}

#[test]
fn removal_that_leaves_too_few_hosts_is_refused() {
    let remaining = |findings: &Findings, host: u64| match check_removal(findings, &findings.view(), &[host.into()]) {
        Err(AdminError::TooFewHosts { remaining, .. }) => Some(remaining),
        outcome => outcome.map(|()| None).unwrap(),
    };
    assert_eq!(remaining(&cluster("...", &[&[1, 2, 3]]), 3), Some(2));
    let mut findings = cluster("....", &[&[1, 2, 3]]);
    assert_eq!(remaining(&findings, 3), None);
    findings.silence(4);
    assert_eq!([3, 4, 9].map(|host| remaining(&findings, host)), [Some(2), None, None]);
    findings.silence(1);
    findings.member(2, 0).leader = cluster("...", &[&[2, 1, 3]]).member(2, 0).leader.take();
    assert_eq!(
        [1, 4].map(|host| remaining(&findings, host)),
        [Some(2), None],
        "no host could take the shard of host 1"
    );
}

impl MemberReport {
    fn halt_by(&mut self, halt: Halt) {
        self.cannot_apply = true;
        self.has_wrong_state = halt != Halt::UnknownCommand;
        self.has_panicked = halt == Halt::Panicked;
        self.awaits_repair = halt == Halt::AwaitsRepair;
        self.applied = LogIndex::new(5);
        self.leader = None;
    }
}

#[test]
fn halted_member_counts_for_the_majority_but_not_as_a_leader() {
    let failed = Some("member_failed");
    for (halt, while_running, after_a_start) in [
        (Halt::Panicked, None, None),
        (Halt::AwaitsRepair, None, Some("rebuilding")),
        (Halt::UnknownCommand, None, failed),
        (Halt::WrongState, failed, failed),
    ] {
        let mut findings = cluster("...", &[&[3, 1, 2]]);
        (1..=2).for_each(|host| findings.member(host, 0).halt_by(halt));
        assert_eq!([1, 2, 3].map(|host| findings.can_stop(host)), [true, true, false], "{halt:?}");
        assert_eq!([1, 2, 3].map(|host| findings.unready(host)), [while_running, while_running, None], "{halt:?}");
        assert_eq!(findings.problems(), [Some(ShardProblem::MemberMissing)]);
        assert_eq!(findings.view().hosts[0].problem, Some(HostProblem::MemberFailed));
        findings.host(1).share = Share::Restarted;
        assert_eq!(findings.unready(1), after_a_start, "{halt:?}");
        findings.silence(1);
        assert!(!findings.can_stop(2), "{halt:?}");
    }
}

#[test]
fn hosts_of_a_shard_that_has_halted_everywhere_stop_one_at_a_time() {
    for halt in [Halt::Panicked, Halt::UnknownCommand, Halt::WrongState] {
        let mut findings = cluster("...", &[&[1, 2, 3]]);
        (1..=3).for_each(|host| findings.member(host, 0).halt_by(halt));
        assert_eq!([1, 2, 3].map(|host| findings.can_stop(host)), [true; 3]);
        assert_eq!([1, 2, 3].map(|host| findings.unready(host)), [Some("member_failed"); 3], "nothing serves");
        findings.member(1, 0).cannot_apply = false;
        assert!(!findings.can_stop(2), "host 1 needs votes");
        findings.silence(1);
        assert!(!findings.can_stop(2));
    }
}
