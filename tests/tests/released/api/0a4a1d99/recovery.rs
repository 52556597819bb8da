//! Uses the public items that 0a4a1d99 added to `raft_actor::recovery`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

use raft_actor::recovery::{
    CutRefusal, DroppedEntries, InspectedGroup, RecoveryError, RecoveryReport, StoredCommand, StoredLog, UnprovenEntry,
    drop_without_proof, plan_without_proof,
};
use raft_actor_core::{GroupId, LogIndex, NodeId, Term};

use super::super::{any, take};

fn cut_refusal_api() {
    if let CutRefusal::NoCommand { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::NoCommand { index, .. } = any::<CutRefusal>() {
        take::<LogIndex>(index)
    }
    if let CutRefusal::NotMember { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::NotMember { group, .. } = any::<CutRefusal>() {
        take::<GroupId>(group)
    }
    if let CutRefusal::Behind { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::Behind { ahead, .. } = any::<CutRefusal>() {
        take::<NodeId>(ahead)
    }
    if let CutRefusal::EarlierEntry { node, .. } = any::<CutRefusal>() {
        take::<NodeId>(node)
    }
    if let CutRefusal::EarlierEntry { index, .. } = any::<CutRefusal>() {
        take::<LogIndex>(index)
    }
    if let CutRefusal::MembersChanged { index, .. } = any::<CutRefusal>() {
        take::<LogIndex>(index)
    }
    let _ = matches!(any::<CutRefusal>(), CutRefusal::NoMajority { .. });
    if let CutRefusal::GroupUnknown { index, .. } = any::<CutRefusal>() {
        take::<LogIndex>(index)
    }
    if let CutRefusal::GroupUnknown { groups, .. } = any::<CutRefusal>() {
        take::<BTreeSet<GroupId>>(groups)
    }
}

fn dropped_entries_api() {
    let _: GroupId = any::<DroppedEntries>().group;
    let _: Option<(LogIndex, LogIndex)> = any::<DroppedEntries>().dropped;
    let _: Option<RecoveryReport> = any::<DroppedEntries>().recovery;
    let _: BTreeSet<NodeId> = any::<DroppedEntries>().other_members;
    implements!(DroppedEntries: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn inspected_group_api() {
    let _: Option<LogIndex> = any::<InspectedGroup>().unfinished_entry;
}

fn recovery_error_api() {
    if let RecoveryError::NoGroup { path, .. } = any::<RecoveryError>() {
        take::<PathBuf>(path)
    }
    if let RecoveryError::NoGroup { group, .. } = any::<RecoveryError>() {
        take::<GroupId>(group)
    }
    if let RecoveryError::NoGroup { groups, .. } = any::<RecoveryError>() {
        take::<BTreeSet<GroupId>>(groups)
    }
    if let RecoveryError::EntriesUnreadable { first, .. } = any::<RecoveryError>() {
        take::<LogIndex>(first)
    }
    if let RecoveryError::EntriesUnreadable { last, .. } = any::<RecoveryError>() {
        take::<LogIndex>(last)
    }
    if let RecoveryError::EntriesCompacted { first, .. } = any::<RecoveryError>() {
        take::<LogIndex>(first)
    }
    if let RecoveryError::EntriesCompacted { last, .. } = any::<RecoveryError>() {
        take::<LogIndex>(last)
    }
    let _ = matches!(any::<RecoveryError>(), RecoveryError::LogHasHoles { .. });
}

fn stored_command_api() {
    let _: LogIndex = any::<StoredCommand>().index;
    let _: Term = any::<StoredCommand>().term;
    let _: Vec<u8> = any::<StoredCommand>().bytes;
    let _: Option<(String, u64)> = any::<StoredCommand>().session;
    let _: Option<u128> = any::<StoredCommand>().key_hash;
    let _: Option<Vec<u16>> = any::<StoredCommand>().failed_handlers;
    let _: String = StoredCommand::to_json(any::<&StoredCommand>());
    implements!(StoredCommand: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn stored_log_api<A1: AsRef<Path>>() {
    let _: Result<StoredLog, RecoveryError> = StoredLog::open(any::<A1>(), any::<GroupId>(), any::<LogIndex>());
    let _: Result<BTreeSet<GroupId>, RecoveryError> = StoredLog::groups(any::<A1>());
}

fn stored_log_first_index_api() {
    let _: LogIndex = StoredLog::first_index(any::<&StoredLog>());
    let _: LogIndex = StoredLog::last_index(any::<&StoredLog>());
    let _: LogIndex = StoredLog::committed_index(any::<&StoredLog>());
    implements!(StoredLog: Debug + Iterator + Send + Sync);
}

fn unproven_entry_api() {
    let _: LogIndex = any::<UnprovenEntry>().index;
    let _: Option<GroupId> = any::<UnprovenEntry>().group;
    let _: BTreeSet<NodeId> = any::<UnprovenEntry>().lost;
    let _: UnprovenEntry = UnprovenEntry::new(any::<LogIndex>());
    implements!(UnprovenEntry: Clone + Debug + Eq + PartialEq + Send + Sync);
}

fn drop_without_proof_api<A1: AsRef<Path>>() {
    let _: Result<DroppedEntries, RecoveryError> =
        drop_without_proof(any::<A1>(), any::<&UnprovenEntry>(), any::<&[PathBuf]>(), any::<&[&str]>());
}

fn plan_without_proof_api<A1: AsRef<Path>>() {
    let _: Result<DroppedEntries, RecoveryError> =
        plan_without_proof(any::<A1>(), any::<&UnprovenEntry>(), any::<&[PathBuf]>());
}
