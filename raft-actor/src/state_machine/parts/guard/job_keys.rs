//! Finds the outboxes whose jobs would reach their provider under a second key, because this build gives them other names.
//!
//! The name in a [key](crate::collections::Delivery::named_key) is the variant of the command with the outbox's steps. A worker gets a
//! job only by such a command, and a snapshot lists the [variants](crate::state_machine::api::variants) that its state has applied. So if a
//! waiting job was attempted, and the list lacks the name that this build gives its outbox, then the attempt had another key. A job that
//! no worker has got has no key yet.
//!
//! The list does have that name if another outbox has freed it in this release. The renamed outbox is then still stored under its old name,
//! which is a listed variant that this build does not know. Its last id identifies it among the stored bytes, also after a migration.
//! The outboxes of entities get only the first of these tests.

use std::collections::BTreeSet;
use std::io::{self, Read};

use bytes::Bytes;

use super::any_state::AnyState;
use crate::encoding::schema_prefix::split_schema;
use crate::encoding::skipped::scalars;
use crate::encoding::{NOT_PLAIN, decode_record};
use crate::state_machine::api::backlog::Backlog;
use crate::state_machine::formats::snapshots::SnapshotFile;
use crate::state_machine::parts::sessions::Sessions;

/// `state`: what this build has loaded from the `snapshot` of another one.
pub(super) fn renamed_outboxes(state: &dyn AnyState, snapshot: &SnapshotFile) -> io::Result<BTreeSet<String>> {
    let mut backlog = Backlog { attempted_in_entities: Some(BTreeSet::new()), ..Backlog::default() };
    state.report_backlog(&mut backlog);
    let outboxes = backlog.outboxes_with_attempts();
    let of_entities = backlog.attempted_in_entities.unwrap_or_default();
    if outboxes.is_empty() && of_entities.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut body = snapshot.body();
    let applied = Sessions::load(&mut body)?.variants;
    let decoder = state.probe_decoder();
    if !of_entities.is_empty() {
        let renamed =
            of_entities.into_iter().filter(|(entity, name)| applied.lacks_steps_of_entity(entity, name, &decoder));
        return Ok(renamed.map(|(_, name)| name.to_owned()).collect());
    }
    let old_names = applied.unknown_names(&decoder);
    let mut saved = Vec::new();
    if !old_names.is_empty() {
        body.read_to_end(&mut saved)?;
    }
    let renamed_ids = last_ids_of(&old_names, split_schema(&saved).1);
    let is_renamed = |name, last_id| applied.lacks_steps_of(name, &decoder) || renamed_ids.contains(&last_id);
    Ok(outboxes.into_iter().filter(|(name, id)| is_renamed(name, *id)).map(|(name, _)| name.to_owned()).collect())
}

/// Returns the last id of each outbox with jobs that a saved state has under one of these names. An empty outbox does not count, because
/// another one has the same last id if one command has pushed to both.
fn last_ids_of(names: &[Bytes], saved: &[u8]) -> BTreeSet<u64> {
    let values = if let [NOT_PLAIN, _, values @ ..] = saved { values } else { saved };
    let mut ids = BTreeSet::new();
    let mut recent: [&[u8]; 8] = Default::default();
    let mut last_id = None;
    for (value, content) in scalars(values) {
        if recent[7] == b"last_id" {
            last_id = decode_record::<u64>(value).ok();
        }
        // Without jobs, the name of the next field follows at once.
        if let [name, b"capacity", _, b"pushed", _, b"last_id", _, b"messages"] = recent
            && content != b"ready"
            && names.iter().any(|known| known == name)
        {
            ids.extend(last_id);
        }
        recent.rotate_left(1);
        recent[7] = content;
    }
    ids
}
