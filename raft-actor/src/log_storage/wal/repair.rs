//! Repairs a log that has lost durable data, so that the other members can restore what is missing. What a member with
//! such a log may do until then is decided by the module `repair` of the crate `raft-actor-core`.
//!
//! All groups of the log count as damaged, because it is unknown which group an unreadable record belonged to:
//!
//! 1. The latest term and vote of every group must be known. So a record after the last damaged place has to restate
//!    them all. If there is none, or if a group has no other voter, the log is refused.
//! 2. The log of each group is cut before the first damage, and marked as damaged.
//! 3. The result is written into a new segment, which starts a log of its own. Once that segment durably has its name,
//!    the segments before it are not part of the log any more.
//! 4. The old segments are set aside under other names. The log does not touch them until it is damaged again or needs
//!    their space.
//!
//! After a crash before the new segment has its name, the damaged log is unchanged. After a later crash, the next
//! opening continues with step 4.

use std::sync::Arc;

use litemap::LiteMap;
use raft_actor_core::{DamageId, GroupId, HardState, LogPosition};

use super::active_segment::{ActiveSegment, RecordToCopy, SegmentContinuation, encode_first_batch};
use super::batch::RecordContentFields;
use super::files::{FileListing, WalDirectory};
use super::index::{self, WalIndex};
use super::log_metadata::LogMetadata;
use super::open::{FoundSegment, read, read_header_if_intact};
use super::record::{MOVED, RecordHeader, RecordKind};
use super::repair_sources::{self, RepairSources};
use super::scan::SegmentScanner;
use super::segment::{Segment, SegmentHeader};
use super::{MANUAL, WalOptions, damage_error};
use crate::encoding::decode_record;
use crate::log_storage::{LogError, TOMBSTONE};

/// Advice for a log that cannot be repaired because it is unknown how this node voted last.
const NO_HARD_STATE: &str = "It cannot be repaired from the other members, since no record behind the damage says which \
     term this node was in and whom it voted for. Remove the whole data directory, remove \
     this node from the cluster and add it again: the others bring it up to date. If it is the only voter, restore a backup \
     (raftctl restore)";
/// Advice for a log that cannot be repaired because a group has no other voter.
const NO_PEER_ADVICE: &str = "There is no other voter to repair it from. Restore a backup (raftctl restore), or keep what is in \
     front of the damage (raftctl recover). Do not cut or remove single files: what was acknowledged would be lost";

/// Advice for damage that is found while the log is in use.
const AT_THE_NEXT_START: &str = "Start the node again: it gets back from its peers what is lost";
/// Advice for damage that is found while the log is in use, in a group of one voter and further members.
const ONE_VOTER: &str = "Start the node again. If it is the only voter, there is no other voter to repair it from, and \
     the start says so: then restore a backup (raftctl restore), or keep what is in front of the damage (raftctl recover)";

/// Returns the advice for damage that is found while the log is in use. `index` shows whether every group has other
/// voters that can repair it.
pub(super) fn advice_for_damage_in_use(index: &WalIndex, repair: bool) -> &'static str {
    // A log that is being repaired may still lack the configurations that added the other members.
    let is_known = |shape: &&LogMetadata| shape.hard_state.term != TOMBSTONE.term && shape.hard_state.damage.is_none();
    let shapes = index.groups.values().map(|group| &group.shape);
    let mut configurations = shapes.filter(is_known).map(LogMetadata::last_configuration);
    if !repair {
        MANUAL
    } else if configurations.clone().any(|last| last.members().len() == 1) {
        NO_PEER_ADVICE
    } else if configurations.any(|last| last.voter_sets().any(|set| set.len() == 1)) {
        ONE_VOTER
    } else {
        AT_THE_NEXT_START
    }
}

/// If a crash has interrupted a repair, sets aside the segments of the damaged log. They come before the segment with
/// which the repaired log begins.
pub(super) fn finish_interrupted_repair(files: &WalDirectory, survey: &mut FileListing) -> Result<(), LogError> {
    for at in (1..survey.segments.len()).rev() {
        let beginning = open_segment_with_header(files, survey.segments[at])?;
        if beginning.is_some_and(|(_, beginning)| beginning.previous_end.is_none()) {
            let aside: Vec<u32> = survey.segments.drain(..at).collect();
            return files.set_aside(&aside);
        }
    }
    Ok(())
}

/// Replaces a damaged log by its undamaged beginning, marked as damaged.
///
/// # Errors
/// The damage, with advice, if the other members cannot repair it. Otherwise the error that prevented the repair.
pub(super) fn repair(files: &WalDirectory, options: &WalOptions, damage: LogError) -> Result<(), LogError> {
    let survey = files.list_files()?;
    let Some(last) = survey.segments.last() else { return Err(damage) };
    let words = LatestHardStates::read(files, *last)?;
    let mut index = read_intact_prefix(files, &survey.segments)?;
    let repairers = repair_sources::repair_sources_of_groups(files)?;
    if repairers.values().any(|repairers| *repairers == RepairSources::None) {
        return Err(with_advice(damage, NO_PEER_ADVICE));
    }
    let Some(hard_states) = words.hard_states else { return Err(with_advice(damage, NO_HARD_STATE)) };
    let numbers = survey.segments.iter().chain(&survey.spares).chain(&survey.aside);
    let number = numbers.max().copied().unwrap_or_default();
    let number = number.checked_add(1).expect("four thousand million segments outlast any disk");
    // Use a new segment number as the id of this damage, so that it differs from the ids of all earlier damage.
    mark_damaged(&mut index, hard_states, |group| repair_sources::damage_id(number, repairers.get(&group).copied()));
    let carried = read_kept_entries(&mut index, options.segment_limit_bytes())?;
    let damage = with_advice(damage, "The log is cut in front of that, and the peers repair it by themselves");
    crate::log::warn!(segments = ?survey.segments, "{damage}");
    // Segments that were set aside for an earlier damage are no longer needed. Remove them to limit the disk usage.
    survey.aside.iter().try_for_each(|number| files.remove_set_aside_segment(*number))?;
    let link = SegmentContinuation { number, previous_end: None, first_batch: 1 };
    ActiveSegment::begin(files, None, link, &encode_first_batch(link, &index), &carried)?;
    files.set_aside(&survey.segments)
}

/// Replaces the advice in an error about damage.
fn with_advice(damage: LogError, advice: &'static str) -> LogError {
    match damage {
        LogError::Damaged { path, offset, what, .. } => LogError::Damaged { path, offset, what, advice },
        other => other,
    }
}

/// The latest hard states in the last segment.
#[derive(Debug, Default)]
struct LatestHardStates {
    /// The hard states of all groups. `None` if they may have changed in a record that cannot be read.
    hard_states: Option<LiteMap<GroupId, HardState>>,
    /// A list of all hard states that is being read: the number of groups still to come, and the hard states so far.
    restated: Option<(u64, LiteMap<GroupId, HardState>)>,
}

impl LatestHardStates {
    fn read(files: &WalDirectory, number: u32) -> Result<Self, LogError> {
        let mut scanner = SegmentScanner::new(&Arc::new(files.open_segment(number)?))?;
        let mut words = Self::default();
        let mut offset = 0;
        // The batch that the next record must belong to. `None` after an unreadable place.
        let mut expected = Some(0);
        // If a record with this batch number or a higher one follows unreadable bytes, those are damage, and not the
        // end of an interrupted write.
        let mut later = 1;
        loop {
            let place = u32::try_from(offset).unwrap_or(u32::MAX);
            let record = scanner.record(place)?;
            if let Some((header, payload)) = record.filter(|(header, _)| expected.is_none_or(|own| own == header.batch))
            {
                words.apply_record(&header, payload);
                offset += header.record_bytes();
                let next = if header.is_last() { header.batch + 1 } else { header.batch };
                expected = Some(next);
                later = next + 1;
                continue;
            }
            let from = if expected.is_some() { offset } else { offset + 8 };
            // If no later batch follows, the unreadable rest is from an interrupted write, which was never
            // acknowledged.
            let Some(found) = scanner.find_batch(from, later)? else { return Ok(words) };
            words.forget();
            offset = found;
            expected = None;
        }
    }

    /// Forgets the hard states, because the unreadable record may have changed them.
    fn forget(&mut self) {
        self.hard_states = None;
        self.restated = None;
    }

    fn apply_record(&mut self, header: &RecordHeader, payload: &[u8]) {
        let group = header.group.into();
        match header.kind {
            RecordKind::Segment => {
                let beginning: Option<SegmentHeader> = decode_record(payload).ok();
                self.restated = beginning.map(|beginning| (beginning.groups, LiteMap::new()));
            }
            RecordKind::Barrier if header.index > 0 => self.restated = Some((header.index, LiteMap::new())),
            RecordKind::GroupState => match decode_record::<LogMetadata>(payload) {
                Ok(shape) => self.state(group, shape.hard_state),
                Err(_) => self.forget(),
            },
            RecordKind::HardState => match index::hard_state(header, payload) {
                Ok(hard_state) => self.state(group, hard_state),
                Err(_) => self.forget(),
            },
            // A seal means that another segment followed. That segment is missing, and may have changed the hard
            // states.
            RecordKind::Seal => self.forget(),
            RecordKind::Noop
            | RecordKind::Command
            | RecordKind::Configuration
            | RecordKind::Truncate
            | RecordKind::Reset
            | RecordKind::Compact
            | RecordKind::Barrier => {}
        }
        if let Some((_, all)) = self.restated.take_if(|(left, _)| *left == 0) {
            self.hard_states = Some(all);
        }
    }

    fn state(&mut self, group: GroupId, hard_state: HardState) {
        match (&mut self.restated, &mut self.hard_states) {
            (Some((left, all)), _) => {
                all.insert(group, hard_state);
                *left -= 1;
            }
            (None, Some(all)) => {
                all.insert(group, hard_state);
            }
            (None, None) => {}
        }
    }
}

/// Reads the undamaged beginning of the log. Leaves out entries whose only copy is after the first damage.
fn read_intact_prefix(files: &WalDirectory, numbers: &[u32]) -> Result<WalIndex, LogError> {
    let mut index = WalIndex::default();
    let mut next = numbers.first().map(|first| open_segment_with_header(files, *first)).transpose()?.flatten();
    for (at, number) in numbers.iter().enumerate() {
        let Some((segment, beginning)) = next.take() else { break };
        if let Some(following) = numbers.get(at + 1).filter(|following| **following == number + 1) {
            next = open_segment_with_header(files, *following)?;
        }
        let scanner = SegmentScanner::new(&segment)?;
        let mut found = FoundSegment { segment, scanner, beginning };
        let end = next.as_ref().and_then(|(_, next)| next.previous_end).map(u64::from);
        // If there is no next segment, read all valid records of this one. Some may be from an interrupted write. They
        // were never acknowledged, but they do no harm.
        match read(&mut index, &mut found, at == 0, end.unwrap_or(u64::MAX)) {
            Ok(tail) if tail.is_complete && Some(tail.end) == end => {}
            Ok(_) | Err(LogError::Damaged { .. }) => break,
            Err(error) => return Err(error),
        }
    }
    index.cut_at_missing();
    Ok(index)
}

/// Returns a segment and its beginning. Returns `None` if the beginning is damaged.
fn open_segment_with_header(
    files: &WalDirectory,
    number: u32,
) -> Result<Option<(Arc<Segment>, SegmentHeader)>, LogError> {
    let segment = Arc::new(files.open_segment(number)?);
    Ok(read_header_if_intact(&segment)?.map(|beginning| (segment, beginning)))
}

/// Sets the latest hard state of each group, and records in it that the group's log has this damage.
fn mark_damaged(
    index: &mut WalIndex,
    hard_states: LiteMap<GroupId, HardState>,
    damage_of: impl Fn(GroupId) -> DamageId,
) {
    index.groups.retain(|group, _| hard_states.contains_key(group));
    for (id, hard_state) in hard_states {
        let group = index.group_mut(id);
        let damage = damage_of(id);
        if hard_state.term == TOMBSTONE.term {
            group.reset(TOMBSTONE);
            group.shape.hard_state = hard_state;
        } else {
            if group.shape.base == TOMBSTONE {
                // The group has returned in the part of the log that is cut off.
                group.reset(LogPosition::ZERO);
            }
            group.shape.hard_state = HardState { damage: Some(damage), ..hard_state };
        }
    }
}

/// Reads the entries to keep, as many as fit into `bytes_max` for all groups together. Cuts off the others. The leader
/// sends them again, like those that were lost.
fn read_kept_entries(index: &mut WalIndex, bytes_max: u64) -> Result<Vec<RecordToCopy>, LogError> {
    let mut carried = Vec::new();
    let mut bytes = 0;
    for group in index.groups.values_mut() {
        let mut kept = group.shape.base.index;
        'group: for run in group.runs_from(kept.next()) {
            let Some(segment) = &run.segment else { break };
            let mut scanner = SegmentScanner::new(segment)?;
            for location in &run.locations {
                bytes += location.record_bytes();
                if bytes > bytes_max {
                    break 'group;
                }
                let Some((header, payload)) = scanner.record(location.offset)? else {
                    let place = u64::from(location.offset);
                    return Err(damage_error(&segment.path, place, "a record changed while it was read"));
                };
                carried.push((RecordContentFields::for_copy(header, MOVED), payload.to_vec()));
                kept = kept.next();
            }
        }
        group.cut(kept);
    }
    Ok(carried)
}
