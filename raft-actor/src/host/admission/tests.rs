//! Tests of which hosts may connect, and which get a vote.

use super::*;

mod foundings;
mod groups;
mod remembered_disks;

const CLUSTER: &str = "c";
const GROUP: GroupId = GroupId::new(1);
/// What a new host presents when it connects: no configuration records its data directory.
const NOTHING: MembershipClaims = MembershipClaims {
    configured: BTreeMap::new(),
    incarnation: ClusterIncarnationId(0),
    joining: BTreeSet::new(),
    labels: BTreeMap::new(),
    program: None,
    ancestry: Some(FoundingWithPeers { founding: Founding::Pending, peers: BTreeMap::new() }),
    carrier: true,
    executable: None,
};

impl AdmissionGate {
    fn verdict(&self, other: &Hello, credentials: &MembershipClaims) -> Result<(), Refusal> {
        self.admit(other, credentials, None).0
    }

    /// Meets another host in both directions. Returns whether this has completed the founding.
    fn is_confirmed_by(&self, by: &Hello) -> bool {
        let admitted = self.admit(by, &NOTHING, None).1;
        self.on_admitted_by(by).update_groups || admitted.update_groups
    }

    fn may_vote(&self) -> bool {
        self.voting_permission(GROUP).is_granted
    }

    fn accepts(&self, peer: NodeId, sender: SenderRole) -> (bool, BTreeSet<NodeId>) {
        let (takes, orders) = self.accepts_message_from(peer, sender);
        (takes, orders.disconnect.into_keys().collect())
    }

    /// Returns what the credentials say about the groups.
    fn claims(&self) -> MembershipClaims {
        MembershipClaims { ancestry: NOTHING.ancestry, ..self.credentials() }
    }
}

fn pending_origin() -> DiskOrigin {
    DiskOrigin { founding: Founding::Pending, ..DiskOrigin::default() }
}

fn founders(count: u64) -> BTreeSet<NodeId> {
    (1..=count).map(NodeId::from).collect()
}

/// Returns what one of three founders says about itself when it connects, with this data directory.
fn hello(node: u64, directory: u64) -> Hello {
    Hello {
        node: NodeId::from(node),
        cluster: CLUSTER.to_owned(),
        incarnation: incarnation(CLUSTER, &founders(3), None),
        directory: DirectoryId(directory),
        address: format!("local:{node}"),
    }
}

fn identity() -> Identity {
    let hello = hello(1, 11);
    Identity::new(hello.node, CLUSTER, hello.incarnation, hello.directory)
}

/// Returns the `AdmissionGate`, which admits other hosts, of node 1 of three. Its identity is in memory.
fn new_gate() -> AdmissionGate {
    AdmissionGate::new(hello(1, 11), founders(3), (identity(), DiskOrigin::default()), None)
}

/// Returns the `AdmissionGate`, which admits other hosts, of node 1 of three. Its identity is in this directory.
fn new_gate_in(path: &std::path::Path) -> AdmissionGate {
    let mut directory = DataDirectory::open(path).expect("opens");
    let identity = directory.identity().cloned().unwrap_or_else(|| {
        let identity = identity();
        directory.store(&identity).expect("stores");
        identity
    });
    AdmissionGate::new(hello(1, 11), founders(3), (identity, directory.origin().clone()), Some(directory))
}

#[test]
fn founder_votes_after_all_others_confirm_it() {
    let gate = new_gate();
    assert!(!gate.is_confirmed_by(&hello(2, 22)));
    assert_eq!(gate.waiting_for(), [3]);
    assert!(!gate.is_confirmed_by(&hello(2, 22)), "twice the same is not two");
    assert!(!gate.is_confirmed_by(&hello(9, 99)), "no founder");
    assert!(!gate.may_vote());
    assert!(gate.is_confirmed_by(&hello(3, 33)));
    assert!(gate.may_vote() && gate.waiting_for().is_empty());
    assert!(!gate.is_confirmed_by(&hello(3, 33)), "that was news once");
}

/// A known node connects again with the same id and an empty disk.
#[test]
fn wiped_disk_is_refused_and_confirms_nothing() {
    let gate = new_gate();
    gate.verdict(&hello(2, 22), &NOTHING).expect("the first time");
    gate.verdict(&hello(2, 22), &NOTHING).expect("again");
    let refusal = gate.verdict(&hello(2, 23), &NOTHING).expect_err("another directory");
    assert_eq!(refusal, Refusal::Wiped { node: NodeId::from(2), known: DirectoryId(22) });
    assert!(!gate.is_confirmed_by(&hello(3, 33)));
    assert!(!gate.is_confirmed_by(&hello(2, 23)));
    assert!(!gate.may_vote());
    assert!(gate.is_confirmed_by(&hello(2, 22)), "the disk we know still counts");
}

#[test]
fn foreign_hosts_are_refused_with_reason() {
    let gate = new_gate();
    let other = |change: fn(&mut Hello)| {
        let mut hello = hello(2, 22);
        change(&mut hello);
        gate.verdict(&hello, &NOTHING)
    };
    assert!(matches!(other(|hello| hello.cluster = "d".to_owned()), Err(Refusal::Cluster { ours }) if ours == CLUSTER));
    assert_eq!(other(|hello| hello.incarnation = ClusterIncarnationId(7)), Err(Refusal::Incarnation));
    assert!(matches!(other(|hello| hello.node = NodeId::from(1)), Err(Refusal::Identity { .. })));
    assert_eq!(other(|_| ()), Ok(()), "none of them was recorded");
}

#[test]
fn host_of_an_old_release_is_refused_with_the_way_on() {
    let gate = new_gate();
    let old = [MembershipClaims { carrier: false, ..NOTHING }, MembershipClaims { ancestry: None, ..NOTHING }];
    for claims in old.into_iter().chain([MembershipClaims::default()]) {
        assert_eq!(gate.verdict(&hello(2, 22), &claims), Err(Refusal::TooOld));
    }
    assert!(gate.known_directories().is_empty());
    assert!(Refusal::TooOld.to_string().contains("Upgrade all nodes to 0.1.6 first, or stop all nodes"));
}

#[test]
fn joiner_without_founding_is_admitted() {
    let joining = Hello { incarnation: ClusterIncarnationId::default(), ..hello(4, 44) };
    assert_eq!(new_gate().verdict(&joining, &NOTHING), Ok(()));
}

#[test]
fn host_without_log_reports_its_wait_reason() {
    let gate = new_gate();
    gate.on_members_changed(&members_with_disks(0, &[], &[]));
    assert_eq!(gate.claims(), MembershipClaims { joining: [GROUP].into(), ..NOTHING });
    gate.on_members_changed(&members_with_disks(5, &[2, 3], &[]));
    assert_eq!(gate.claims(), NOTHING, "it may have been removed again, which must last");
}

#[test]
fn different_initial_members_give_other_founding() {
    assert_ne!(incarnation(CLUSTER, &founders(3), None), incarnation(CLUSTER, &founders(4), None));
    assert_ne!(incarnation(CLUSTER, &founders(3), None), incarnation("d", &founders(3), None));
    let lease_reads = |drift_percent_max| Some(LeaseReadSettings { election_timeout_ms_min: 1000, drift_percent_max });
    assert_ne!(incarnation(CLUSTER, &founders(3), None), incarnation(CLUSTER, &founders(3), lease_reads(10)));
    assert_ne!(incarnation(CLUSTER, &founders(3), lease_reads(5)), incarnation(CLUSTER, &founders(3), lease_reads(10)));
    assert_ne!(incarnation("", &BTreeSet::new(), None), ClusterIncarnationId::default());
}

#[test]
fn peer_table_is_bounded_and_admits_known_peers() {
    let gate = new_gate();
    for node in 2..2 + PEERS_MAX as u64 {
        gate.verdict(&hello(node, node), &NOTHING).expect("there is room");
    }
    assert_eq!(gate.verdict(&hello(9999, 1), &NOTHING), Err(Refusal::Busy));
    assert_eq!(gate.verdict(&hello(2, 2), &NOTHING), Ok(()));
}

#[test]
fn admissions_and_confirmations_survive_restart() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = new_gate_in(place.path());
    gate.verdict(&hello(2, 22), &NOTHING).expect("the first time");
    gate.is_confirmed_by(&hello(2, 22));
    drop(gate);
    let gate = new_gate_in(place.path());
    assert!(matches!(gate.verdict(&hello(2, 23), &NOTHING), Err(Refusal::Wiped { .. })));
    assert_eq!(gate.waiting_for(), [2, 3], "earlier confirmations must be repeated until all have confirmed");
    gate.is_confirmed_by(&hello(3, 33));
    assert!(gate.is_confirmed_by(&hello(2, 22)));
    drop(gate);
    assert!(new_gate_in(place.path()).may_vote());
}

#[test]
fn unrecorded_confirmation_is_retried() {
    let place = tempfile::tempdir().expect("a directory");
    let path = place.path().join("data");
    let gate = new_gate_in(&path);
    gate.is_confirmed_by(&hello(2, 22));
    let away = place.path().join("away");
    std::fs::rename(&path, &away).expect("moves");
    assert!(!gate.is_confirmed_by(&hello(3, 33)), "nothing can be recorded");
    assert!(!gate.may_vote());
    assert_eq!(gate.verdict(&hello(3, 33), &NOTHING), Err(Refusal::Busy));
    assert!(!gate.known_directories().contains_key(&3.into()), "what could not be recorded was not recorded");
    std::fs::rename(&away, &path).expect("moves back");
    assert!(gate.is_confirmed_by(&hello(3, 33)));
}

#[test]
fn closed_gate_releases_its_directory() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = new_gate_in(place.path());
    assert!(matches!(DataDirectory::open(place.path()), Err(LogError::Locked { .. })));
    gate.close();
    DataDirectory::open(place.path()).expect("it is free");
    assert_eq!(gate.verdict(&hello(2, 22), &NOTHING), Err(Refusal::Busy), "it could not be remembered any more");
}

fn members(committed: u64, left: &[u64], members: &[u64]) -> MembersChanged {
    let ids = |ids: &[u64]| ids.iter().map(|id| NodeId::from(*id)).collect();
    MembersChanged {
        group: GROUP,
        committed: LogIndex::new(committed),
        left: ids(left),
        members: ids(members),
        latest: LogIndex::new(committed),
        voters: ids(members),
        learners: BTreeSet::new(),
        placed: ids(members),
        directories: BTreeMap::new(),
        addresses: BTreeMap::new(),
        is_damaged: false,
    }
}

/// If a node returns with a wiped disk, the error message advises the operator to remove it and to add it again.
#[test]
fn readded_wiped_node_is_bound_to_new_disk() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = new_gate_in(place.path());
    gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    assert!(matches!(gate.verdict(&hello(3, 34), &NOTHING), Err(Refusal::Wiped { .. })));
    gate.on_members_changed(&members(5, &[3], &[1, 2]));
    gate.verdict(&hello(3, 33), &NOTHING).expect("the old one may still run");
    gate.verdict(&hello(3, 34), &NOTHING).expect("its votes do not count as long as it is no member");
    gate.on_members_changed(&members(7, &[], &[1, 2, 3]));
    gate.verdict(&hello(3, 34), &NOTHING).expect("the disk that it had when it was added");
    assert!(matches!(gate.verdict(&hello(3, 33), &NOTHING), Err(Refusal::Wiped { .. })));
    drop(gate);
    let gate = new_gate_in(place.path());
    assert_eq!(gate.configuration_index(GROUP), LogIndex::new(7));
    gate.load_groups(&[members(7, &[], &[1, 2, 3])]);
    let is_refused = matches!(gate.verdict(&hello(3, 33), &NOTHING), Err(Refusal::Wiped { .. }));
    assert!(is_refused, "it is remembered over a restart");
}

#[test]
fn quickly_readded_member_is_recorded_again() {
    let gate = new_gate();
    gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    gate.on_members_changed(&members(7, &[3], &[1, 2, 3]));
    gate.verdict(&hello(3, 34), &NOTHING).expect("with the disk that it was added with");
    assert!(matches!(gate.verdict(&hello(3, 33), &NOTHING), Err(Refusal::Wiped { .. })));
}

/// This host forgets the directory of a host that leaves its group. If that host is then added to another group, it has
/// to introduce itself again. Otherwise the other group would never learn its directory, and could not add voters any
/// more.
#[test]
fn host_changing_groups_introduces_itself_again() {
    let gate = new_gate();
    let other = MembersChanged { group: GroupId::new(2), ..members(3, &[], &[1, 2, 3]) };
    gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    assert_eq!(gate.on_members_changed(&members(5, &[3], &[1, 2])), [].into());
    assert!(!gate.known_directories().contains_key(&3.into()));
    assert_eq!(gate.on_members_changed(&other), [3.into()].into(), "its connection is that of before");
    assert_eq!(gate.on_members_changed(&other), [].into(), "once");
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    assert!(gate.known_directories().contains_key(&3.into()));
}

#[test]
fn host_remaining_in_one_group_stays_known() {
    let gate = new_gate();
    let other = |left: &[u64], of: &[u64]| MembersChanged { group: GroupId::new(2), ..members(3, left, of) };
    gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
    gate.on_members_changed(&other(&[], &[1, 2, 3]));
    gate.verdict(&hello(3, 33), &NOTHING).expect("a member");
    gate.on_members_changed(&members(5, &[3], &[1, 2]));
    let is_refused = matches!(gate.verdict(&hello(3, 34), &NOTHING), Err(Refusal::Wiped { .. }));
    assert!(is_refused, "its votes count in the other group");
    gate.on_members_changed(&other(&[3], &[1, 2]));
    gate.verdict(&hello(3, 34), &NOTHING).expect("its votes do not count any more");
}

/// Like [`members`], with the directories that the latest configuration records.
fn members_with_disks(committed: u64, of: &[u64], directories: &[(u64, u64)]) -> MembersChanged {
    let directories = directories.iter().map(|(id, directory)| (NodeId::from(*id), DirectoryId(*directory)));
    MembersChanged { directories: directories.collect(), ..members(committed, &[], of) }
}

/// A member was seen with two disks. A host that has met the wrong one, or neither, learns the right one from the
/// configuration.
#[test]
fn recorded_disk_wins_over_observed_disk() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = new_gate_in(place.path());
    gate.on_members_changed(&members(1, &[], &[1, 2, 3, 4]));
    gate.verdict(&hello(2, 22), &NOTHING).expect("a member");
    gate.verdict(&hello(3, 34), &NOTHING).expect("whichever comes first");
    let recorded = members_with_disks(5, &[1, 2, 3, 4], &[(1, 11), (2, 22), (3, 33), (4, 44)]);
    assert_eq!(gate.on_members_changed(&recorded), [3.into()].into(), "the one that is connected is another one");
    let lets_in_those_only = |gate: AdmissionGate| {
        let wiped = |node: u64, known| Err(Refusal::Wiped { node: NodeId::from(node), known: DirectoryId(known) });
        assert_eq!(gate.verdict(&hello(3, 34), &NOTHING), wiped(3, 33));
        assert_eq!(gate.verdict(&hello(4, 45), &NOTHING), wiped(4, 44), "this host has not met it");
        gate.verdict(&hello(3, 33), &NOTHING).expect("the one that counts");
        gate.verdict(&hello(4, 44), &NOTHING).expect("the one that counts");
    };
    lets_in_those_only(gate);
    let restarted = new_gate_in(place.path());
    restarted.load_groups(&[recorded]);
    lets_in_those_only(restarted);
}

#[test]
fn group_gets_observed_disks_not_recorded_ones() {
    let gate = new_gate();
    gate.on_members_changed(&members(1, &[], &[1, 2, 3]));
    gate.verdict(&hello(3, 34), &NOTHING).expect("whichever comes first");
    gate.verdict(&hello(9, 99), &NOTHING).expect("a stranger");
    gate.on_members_changed(&members_with_disks(5, &[1, 2, 3], &[(2, 22), (3, 33)]));
    let met = |gate: &AdmissionGate| {
        gate.known_directories().into_iter().map(|(id, met)| (id.get(), met.0)).collect::<Vec<_>>()
    };
    assert_eq!(met(&gate), [(2, 22), (3, 34), (9, 99)]);
    gate.verdict(&hello(3, 33), &NOTHING).expect("the one that counts");
    assert_eq!(met(&gate), [(2, 22), (3, 33), (9, 99)]);
}

/// A founder may vote once all others have confirmed its directory. It then knows the directories of all founders.
#[test]
fn founder_that_confirms_this_host_counts_as_known() {
    let gate = new_gate();
    gate.load_groups(&[members(1, &[], &[1, 2, 3])]);
    gate.is_confirmed_by(&hello(2, 22));
    assert!(gate.is_confirmed_by(&hello(3, 33)));
    assert_eq!(gate.known_directories().len(), 2);
    assert!(matches!(gate.verdict(&hello(2, 23), &NOTHING), Err(Refusal::Wiped { .. })));
}

/// Returns the credentials of a host whose log names its directory in the configuration at `index`.
fn credentials_with_disk(index: u64) -> MembershipClaims {
    MembershipClaims { configured: [(GROUP, LogIndex::new(index))].into(), ..NOTHING }
}

/// While this host was away, or before it joined, another member's disk was replaced, and that member was removed and
/// added again.
#[test]
fn stale_log_does_not_block_member_with_new_disk() {
    let place = tempfile::tempdir().expect("a directory");
    let gate = new_gate_in(place.path());
    let old = |index| members_with_disks(index, &[1, 2, 3], &[(2, 22), (3, 33)]);
    gate.on_members_changed(&old(5));
    let wiped = Err(Refusal::Wiped { node: NodeId::from(2), known: DirectoryId(22) });
    assert_eq!(gate.verdict(&hello(2, 23), &NOTHING), wiped, "it may just be wiped");
    assert_eq!(gate.verdict(&hello(2, 23), &credentials_with_disk(5)), wiped, "no later than what we know");
    assert_eq!(gate.verdict(&hello(2, 23), &credentials_with_disk(9)), Ok(()));
    assert_eq!(gate.on_members_changed(&old(7)), [].into(), "history closes no connection");
    assert_eq!(gate.verdict(&hello(2, 23), &credentials_with_disk(9)), Ok(()), "nor does it keep anybody out");
    gate.on_members_changed(&members_with_disks(9, &[1, 2, 3], &[(2, 23), (3, 33)]));
    let is_refused = matches!(gate.verdict(&hello(2, 22), &credentials_with_disk(7)), Err(Refusal::Wiped { .. }));
    assert!(is_refused, "the old disk comes back");
    gate.verdict(&hello(2, 23), &NOTHING).expect("the one that counts");
}

#[test]
fn joiner_keeps_leader_while_replaying_old_members() {
    let gate = new_gate();
    gate.verdict(&hello(2, 23), &credentials_with_disk(9)).expect("nothing is known yet");
    for index in 1..9 {
        let history = members_with_disks(index, &[1, 2, 3], &[(1, 10), (2, 22)]);
        assert_eq!(gate.on_members_changed(&history), [].into(), "at {index}");
    }
    let claims = gate.claims();
    assert_eq!(
        claims,
        MembershipClaims { joining: [GROUP].into(), ..NOTHING },
        "it has another directory than the last one names"
    );
    gate.on_members_changed(&members_with_disks(10, &[1, 2, 3], &[(1, 11), (2, 23)]));
    assert_eq!(gate.claims(), credentials_with_disk(10));
}

/// Returns the credentials of a host that has entries, and does not know the directories of its founders.
fn with_entries(claims: MembershipClaims) -> MembershipClaims {
    MembershipClaims {
        ancestry: Some(FoundingWithPeers { founding: Founding::Unrecorded, peers: BTreeMap::new() }),
        ..claims
    }
}

/// Identifies a cluster that was recovered from the original cluster, which the hosts of [`hello`] belong to.
const RECOVERED: ClusterIncarnationId = ClusterIncarnationId(5);

/// Returns the `AdmissionGate`, which admits other hosts, of a host that has joined. Its identity is in this directory.
fn joined_gate(path: &std::path::Path) -> AdmissionGate {
    let mut directory = DataDirectory::open(path).expect("opens");
    let hello = Hello { incarnation: ClusterIncarnationId::default(), ..hello(4, 44) };
    let new = Identity { confirmed: true, ..Identity::new(hello.node, CLUSTER, hello.incarnation, hello.directory) };
    let identity = directory.identity().cloned().unwrap_or(new);
    let origin = if directory.identity().is_some() { directory.origin().clone() } else { pending_origin() };
    directory.store_with_origin(&identity, &origin).expect("stores");
    AdmissionGate::new(
        Hello { incarnation: identity.incarnation, ..hello },
        BTreeSet::new(),
        (identity, origin),
        Some(directory),
    )
}

/// Both the recovered cluster and a member of the old one connect to a new host.
#[test]
fn joiner_accepts_entries_of_one_history_only() {
    let directory = tempfile::tempdir().expect("a directory");
    let gate = joined_gate(directory.path());
    let recovered = Hello { incarnation: RECOVERED, ..hello(1, 12) };
    gate.verdict(&recovered, &with_entries(NOTHING)).expect("it knows no history yet");
    gate.verdict(&hello(3, 33), &with_entries(NOTHING)).expect("it knows no history yet");
    assert_eq!(gate.accepts(3.into(), SenderRole::Candidate), (false, BTreeSet::new()), "its vote would not count");
    assert_eq!(gate.accepts(1.into(), SenderRole::Leader), (true, [3.into()].into()), "it follows the first leader");
    assert!(!gate.accepts(3.into(), SenderRole::Leader).0, "messages of others may still be on their way");
    assert_eq!(gate.verdict(&hello(3, 33), &with_entries(NOTHING)), Err(Refusal::Incarnation));
    gate.verdict(&recovered, &with_entries(NOTHING)).expect("a member");
    assert_eq!(gate.claims().incarnation, RECOVERED, "its hello does not say so before the next start");
    gate.close();
    let gate = joined_gate(directory.path());
    assert_eq!((gate.hello().incarnation, gate.must_check_senders()), (RECOVERED, false));
    assert_eq!(
        gate.verdict(&hello(3, 33), &with_entries(NOTHING)),
        Err(Refusal::Incarnation),
        "a restart does not forget it"
    );
}

/// An old identity file of a host that has joined does not say to which incarnation it belongs.
#[test]
fn recovered_cluster_refuses_unknown_history() {
    let recovered = Hello { incarnation: RECOVERED, ..hello(1, 12) };
    let identity = Identity::new(recovered.node, CLUSTER, RECOVERED, recovered.directory);
    let gate = AdmissionGate::new(recovered, BTreeSet::new(), (identity, DiskOrigin::default()), None);
    gate.on_members_changed(&members_with_disks(5, &[1, 5], &[(5, 55)]));
    let joined = |node, directory| Hello { incarnation: ClusterIncarnationId::default(), ..hello(node, directory) };
    gate.verdict(&joined(4, 44), &NOTHING).expect("it has no entries, so it may join");
    assert_eq!(gate.verdict(&joined(4, 44), &with_entries(credentials_with_disk(9))), Err(Refusal::Incarnation));
    gate.verdict(&joined(5, 55), &with_entries(credentials_with_disk(9)))
        .expect("the log of this cluster names its disk");
    let learned = MembershipClaims { incarnation: RECOVERED, ..with_entries(credentials_with_disk(9)) };
    gate.verdict(&joined(4, 44), &learned).expect("it belongs to this cluster");
    // In a cluster that was never recovered, there is no other history.
    let founded = AdmissionGate::new(hello(1, 11), founders(3), (self::identity(), DiskOrigin::default()), None);
    founded.verdict(&joined(4, 44), &with_entries(credentials_with_disk(9))).expect("a member that joined");
}
