//! Tells the build in charge which [blank fields](crate::encoding::blanks) of a standby's calls it may skip.
//!
//! The note is a further request at the end of a `Forward`, so the calls keep their bytes. It begins with two bytes that no entry and no
//! encoded value begins with. A leader that does not know it refuses only the note, whose position has no caller.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::ClientQueue;
use crate::callers::observation;
use crate::encoding::blanks::{FieldId, defaults_if_needed, drops_blank};
use crate::encoding::{decode_record, encode_into};
use crate::envelope::{Forward, ForwardKind};
use crate::state_machine::entry::DecodedEntry;

const NOTE: [u8; 2] = [0xc1, 0x82];

/// By the position of each call with a blank that is no default: its blanks that are defaults.
type Note = BTreeMap<usize, BTreeSet<FieldId>>;

impl ClientQueue {
    /// Adds a note to the calls of a standby, if one of them has a blank that must not be skipped.
    pub(crate) fn add_defaults_note(&self, forward: &mut Forward) {
        let kind = forward.kind;
        let reread = |call: &[u8]| self.queue.reread(kind == ForwardKind::Write, call);
        let defaults_of = |(position, request): (usize, &Bytes)| {
            Some((position, defaults_if_needed(&call_in(kind, request)?, &reread)?))
        };
        let note: Note = forward.requests.iter().enumerate().filter_map(defaults_of).collect();
        if !note.is_empty() {
            let mut encoded = NOTE.to_vec();
            encode_into(&note, &mut encoded).expect("numbers can be written to memory");
            forward.requests.push(encoded.into());
        }
    }

    /// Removes the note, if there is one. Each call of which this build would drop a blank becomes unreadable, so that it is refused.
    pub(crate) fn follow_defaults_note(&self, forward: &mut Forward) {
        let Some(note) = forward.requests.last().and_then(|last| last.strip_prefix(&NOTE)) else { return };
        let Ok(note) = decode_record::<Note>(note) else { return };
        forward.requests.pop();
        let kind = forward.kind;
        let reread = |call: &[u8]| self.queue.reread(kind == ForwardKind::Write, call);
        for (position, defaults) in note {
            if let Some(request) = forward.requests.get_mut(position)
                && call_in(kind, request).is_some_and(|call| drops_blank(&call, &defaults, &reread))
            {
                *request = Bytes::from_static(&NOTE);
            }
        }
    }
}

/// Returns the encoded command or query in a request.
fn call_in(kind: ForwardKind, request: &Bytes) -> Option<Bytes> {
    match kind {
        ForwardKind::Write => DecodedEntry::decode(request).command().map(|command| request.slice_ref(command.bytes)),
        ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal => {
            Some(observation::decode_read(request).unwrap_or(request.clone()))
        }
        ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex | ForwardKind::Membership | ForwardKind::Transfer => None,
    }
}
