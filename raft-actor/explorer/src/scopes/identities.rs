//! The searches in which a node has two disks, or a group id has two foundings.

use super::{ALL, COMMITS, Scope, ScopeSize, Subject};
use crate::cluster::Budget::{
    Campaigns, Changes, Crashes, Delays, Heartbeats, Introductions, LostReplies, Reads, Rejoins,
};
use crate::cluster::NodeSet;
use crate::models::identities::Creation::{Founders, Join, Members};
use crate::models::identities::{Creation, IdentityBounds, ProcessSetup};

const fn process(node: u64, creation: Creation) -> ProcessSetup {
    ProcessSetup { node, creation, is_of_earlier_group: false }
}

const fn earlier(node: u64, creation: Creation) -> ProcessSetup {
    ProcessSetup { node, creation, is_of_earlier_group: true }
}

const fn member(node: u64) -> ProcessSetup {
    process(node, Members(ALL))
}

const fn founder(node: u64) -> ProcessSetup {
    process(node, Founders(ALL))
}

const FIRST: NodeSet = NodeSet::of(&[1]);
const FIRST_TWO: NodeSet = NodeSet::of(&[1, 2]);
const THIRD: NodeSet = NodeSet::of(&[3]);

/// Node 3 is replaced at any moment, and its new disk joins.
const REPLACED: IdentityBounds = IdentityBounds {
    processes: &[member(1), member(2), member(3), process(3, Join)],
    overlaps: false,
    knows_of_replacement: false,
    disk_changes: 1,
    terms: 2,
    first_candidates: FIRST,
    later_candidates: ALL,
    appends: 5,
    budgets: &[(Campaigns, 2), (Reads, 1)],
    changes: &[],
    restartable: THIRD,
    reads_at_followers: false,
};

/// Node 1 leads, and is replaced by node 2 at any moment.
const FOLLOWER_READS: IdentityBounds = IdentityBounds {
    processes: &[member(1), member(2), member(3)],
    later_candidates: NodeSet::of(&[2]),
    reads_at_followers: true,
    ..REPLACED
};

/// The new disk of node 3 writes the first entry again.
const CREATED_AGAIN: IdentityBounds = IdentityBounds {
    processes: &[member(1), member(2), member(3), member(3)],
    terms: 1,
    first_candidates: NodeSet::of(&[1, 3]),
    appends: 2,
    budgets: &[(Campaigns, 2)],
    ..REPLACED
};

/// Only node 3 keeps its disk.
const MAJORITY_LOST: IdentityBounds =
    IdentityBounds { processes: &[founder(1), founder(2), founder(3), founder(1), founder(2)], appends: 1, ..REPLACED };

/// Nodes 1 and 2 have a group. Node 3 founds another with the same id, and adds node 2.
const REUSED: IdentityBounds = IdentityBounds {
    processes: &[earlier(1, Members(FIRST_TWO)), earlier(2, Members(FIRST_TWO)), process(3, Members(THIRD))],
    first_candidates: NodeSet::of(&[1, 3]),
    appends: 6,
    budgets: &[(Campaigns, 3), (Changes, 1), (Rejoins, 1), (Delays, 1)],
    changes: &[NodeSet::of(&[2, 3])],
    restartable: NodeSet::of(&[2]),
    ..REPLACED
};

const READS: &str = "an outdated leader is asked to read";
const CONFIRMS: &str = "a follower's request confirms its read";
const CONFIRMS_NOT: &str = "a follower's request does not confirm its read";
const NEW_DISK_LEADS: &str = "a new disk leads";
const IGNORES: &str = "entries of another group are ignored";
const VOTES: &str = "a host of the earlier group votes in the later one";
const MOVES: &str = "a host of the earlier group follows the later one";

pub(super) const SCOPES: &[Scope] = &[
    Scope {
        name: "follower_read",
        about: "A follower's request for a read index is delayed and repeated, while another leader is elected",
        size: ScopeSize::Medium,
        witnesses: &[CONFIRMS, CONFIRMS_NOT, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            budgets: &[(Campaigns, 2), (Reads, 1), (Delays, 2)],
            ..FOLLOWER_READS
        }),
    },
    Scope {
        name: "follower_read_new_disk",
        about: "A follower asks for a read index with a disk that has replaced another",
        size: ScopeSize::Medium,
        witnesses: &[CONFIRMS, CONFIRMS_NOT, COMMITS],
        subject: Subject::Identities(IdentityBounds { processes: REPLACED.processes, ..FOLLOWER_READS }),
    },
    Scope {
        name: "disk_met_late",
        about: "A first member is replaced before the others have met its disk, with a restart",
        size: ScopeSize::Medium,
        witnesses: &[READS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            budgets: &[(Campaigns, 2), (Reads, 1), (Introductions, 1), (Crashes, 1)],
            disk_changes: 0,
            ..REPLACED
        }),
    },
    Scope {
        name: "overlapping_members",
        about: "The old and the new process of a first member both run",
        size: ScopeSize::Medium,
        witnesses: &[READS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            overlaps: true,
            disk_changes: 2,
            budgets: &[(Campaigns, 2), (Reads, 1), (LostReplies, 1)],
            ..REPLACED
        }),
    },
    Scope {
        name: "overlapping_founders",
        about: "Two processes of one node both try to found the group with all founders",
        size: ScopeSize::Medium,
        witnesses: &[READS, NEW_DISK_LEADS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            processes: &[founder(1), founder(2), founder(3), founder(3)],
            overlaps: true,
            disk_changes: 2,
            appends: 4,
            ..REPLACED
        }),
    },
    Scope {
        name: "overlapping_candidates",
        about: "A node is removed and added with a new disk, and both of its processes campaign",
        size: ScopeSize::Medium,
        witnesses: &[NEW_DISK_LEADS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            processes: &[process(1, Founders(FIRST_TWO)), process(2, Founders(FIRST_TWO)), process(2, Join)],
            overlaps: true,
            appends: 12,
            budgets: &[(Campaigns, 3), (Changes, 2)],
            changes: &[FIRST, FIRST_TWO],
            ..REPLACED
        }),
    },
    Scope {
        name: "overlapping_foundings",
        about: "Two of three founders run twice, and both pairs try to found the group",
        size: ScopeSize::Medium,
        witnesses: &[NEW_DISK_LEADS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            overlaps: true,
            disk_changes: 0,
            later_candidates: FIRST,
            budgets: &[(Campaigns, 2)],
            ..MAJORITY_LOST
        }),
    },
    Scope {
        name: "founders_create_again",
        about: "Two of three founders lose their disks and create the group again, with a late message",
        size: ScopeSize::Medium,
        witnesses: &[NEW_DISK_LEADS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            terms: 1,
            budgets: &[(Campaigns, 2), (Delays, 1), (Crashes, 1)],
            ..MAJORITY_LOST
        }),
    },
    Scope {
        name: "member_creates_again",
        about: "A first member creates the group again, on a disk that is known to replace another",
        size: ScopeSize::Medium,
        witnesses: &[NEW_DISK_LEADS, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            knows_of_replacement: true,
            budgets: &[(Campaigns, 2), (Introductions, 1), (Crashes, 1)],
            restartable: FIRST,
            ..CREATED_AGAIN
        }),
    },
    Scope {
        name: "reused_id",
        about: "A new group adds a member of an earlier group with the same id, with a late message",
        size: ScopeSize::Medium,
        witnesses: &[IGNORES, MOVES, COMMITS],
        subject: Subject::Identities(REUSED),
    },
    Scope {
        name: "reused_id_rejoin",
        about: "Both groups are founded by all founders, and the earlier member rejoins and gets a vote",
        size: ScopeSize::Medium,
        witnesses: &["a host of the earlier group rejoins", VOTES, IGNORES, COMMITS],
        subject: Subject::Identities(IdentityBounds {
            processes: &[earlier(1, Founders(FIRST_TWO)), earlier(2, Founders(FIRST_TWO)), process(3, Founders(THIRD))],
            terms: 1,
            appends: 8,
            budgets: &[(Campaigns, 2), (Changes, 1), (Rejoins, 1), (Crashes, 1), (Heartbeats, 2)],
            ..REUSED
        }),
    },
    Scope {
        name: "reused_id_same_node",
        about: "A node founds the group id again on a new disk, while its old process runs",
        size: ScopeSize::Medium,
        witnesses: &[IGNORES, MOVES, NEW_DISK_LEADS],
        subject: Subject::Identities(IdentityBounds {
            processes: &[earlier(1, Members(FIRST_TWO)), earlier(2, Members(FIRST_TWO)), process(1, Members(FIRST))],
            overlaps: true,
            terms: 1,
            budgets: &[(Campaigns, 2), (Changes, 1), (Rejoins, 1), (Delays, 1)],
            changes: &[FIRST_TWO],
            ..REUSED
        }),
    },
    Scope {
        name: "example_created_again",
        about: "Fails on purpose: after a lost disk, a majority founds a group again",
        size: ScopeSize::Example,
        witnesses: &[],
        subject: Subject::Identities(CREATED_AGAIN),
    },
];
