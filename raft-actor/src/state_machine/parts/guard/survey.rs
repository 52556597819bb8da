//! Finds the stored values that a state of this build drops when it is loaded.

use std::collections::BTreeSet;
use std::io::{self, Read};

use super::any_state::AnyState;
use super::job_keys::renamed_outboxes;
use crate::builds::LoadOutcome;
use crate::encoding::skipped::{Unread, while_surveying};
use crate::encoding::survey::{Dropped, Survey};
use crate::state_machine::formats::snapshots::SnapshotFile;
use crate::state_machine::parts::migrating::ForeignLoad;
use crate::state_machine::parts::sessions::Sessions;

/// Returns what a standby has made of the snapshot of another build. `load`: what has come of loading it into `state`.
pub(crate) fn judge_foreign_load(state: &dyn AnyState, snapshot: &SnapshotFile, load: ForeignLoad) -> LoadOutcome {
    let outcome = match load {
        ForeignLoad::Plain(Ok(unread)) if unread.is_empty() => LoadOutcome::Loaded { dropped: BTreeSet::new() },
        ForeignLoad::Plain(Ok(unread)) => {
            LoadOutcome::Loaded { dropped: survey_snapshot(state, snapshot, &unread).fields }
        }
        ForeignLoad::Migration(Ok(digest)) => {
            LoadOutcome::Migrated { snapshot: snapshot.meta().position.index, digest }
        }
        ForeignLoad::Plain(Err(error)) => return LoadOutcome::Failed(error),
        ForeignLoad::HasDuplicates(rows) => return LoadOutcome::HasDuplicates(rows),
        ForeignLoad::Migration(Err(failure)) => return LoadOutcome::NotMigrated(failure),
    };
    match renamed_outboxes(state, snapshot) {
        Ok(renamed) if renamed.is_empty() => outcome,
        Ok(renamed) => LoadOutcome::ChangesKeys(renamed),
        Err(error) => LoadOutcome::Failed(error.to_string()),
    }
}

/// Like [`survey`], for a file in the format of a snapshot.
pub(crate) fn survey_snapshot(state: &dyn AnyState, snapshot: &SnapshotFile, unread: &Unread) -> Dropped {
    let mut body = snapshot.body();
    match Sessions::skip(&mut body).and_then(|()| state.schema().open(&mut body)) {
        Ok(mut saved) => survey(state, &mut saved, unread),
        Err(_) => Dropped { fields: unread.skipped.clone(), lacks_fields: false },
    }
}

/// Returns what a state of this type drops of a saved one. If no copy can load that, only what an earlier load has left `unread` is known.
pub(super) fn survey(state: &dyn AnyState, saved: &mut dyn Read, unread: &Unread) -> Dropped {
    if let Some(mut copy) = state.copy()
        && let Ok(dropped) = survey_copy(&mut *copy, saved)
    {
        return dropped;
    }
    Dropped { fields: unread.skipped.clone(), lacks_fields: false }
}

fn survey_copy(copy: &mut dyn AnyState, saved: &mut dyn Read) -> io::Result<Dropped> {
    let mut survey = Survey::default();
    let (loaded, unread) = Unread::during(|| while_surveying(&mut survey, || copy.read_state(saved)));
    loaded?;
    if unread.is_empty() {
        return Ok(Dropped::default());
    }
    let mut again = Vec::new();
    copy.write_state(&mut again)?;
    survey.begin_saved_again();
    Unread::during(|| while_surveying(&mut survey, || copy.read_state(&mut again.as_slice()))).0?;
    Ok(survey.finish(&unread.skipped))
}
