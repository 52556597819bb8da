//! Finds the outboxes whose jobs would reach their provider under a second key, because this build gives them other names.
//!
//! The name in a [key](crate::collections::Delivery::named_key) is the variant of the command with the outbox's steps. A worker gets a
//! job only by such a command, and a snapshot lists the [variants](crate::state_machine::api::variants) that its state has applied. So if a
//! waiting job was attempted, and the list lacks the name that this build gives its outbox, then the attempt had another key. A job that
//! no worker has got has no key yet.

use std::collections::BTreeSet;

use super::any_state::AnyState;
use crate::state_machine::formats::snapshots::SnapshotFile;
use crate::state_machine::parts::sessions::Sessions;

/// `state`: what this build has loaded from the `snapshot` of another one.
pub(super) fn renamed_outboxes(state: &dyn AnyState, snapshot: &SnapshotFile) -> Result<BTreeSet<String>, String> {
    let outboxes = state.outboxes_with_attempts();
    if outboxes.is_empty() {
        return Ok(BTreeSet::new());
    }
    let applied = Sessions::load(&mut snapshot.body()).map_err(|error| error.to_string())?.variants;
    let decoder = state.probe_decoder();
    let renamed = outboxes.into_iter().filter(|name| applied.lacks_steps_of(name, &decoder));
    Ok(renamed.map(str::to_owned).collect())
}
