//! Runs the user's [migrations](crate::migrations) on a saved state.
//!
//! **A migration takes effect exactly once.** The schema is a part of the saved bytes, and the result stays in memory until this build
//! saves it under its own schema. So a stored state is either unmigrated and says so, or migrated and says so, after any crash.

use std::io::Read;

use crate::builds::MigrationFailure;
use crate::encoding::skipped::Unread;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::dropped_feeds::keeping_gaps_visible;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::old_state::OldState;
use crate::state_machine::api::panics::catch_panic;
use crate::state_machine::api::schema::{OwnSchema, PAGE};

/// Minimum and maximum number of runs. A `HashMap` with two entries keeps its order in every second one.
const RUNS: (usize, usize) = (2, 8);
/// Above the minimum, all runs together read at most this many bytes.
const READ_BYTES_MAX: usize = 256 << 10;

/// What a standby's build has done with the state of another build.
pub(crate) enum ForeignLoad {
    /// The state has this build's schema. The value is what the load has left unread, or why it has failed.
    Plain(Result<Unread, String>),
    /// The state has this build's schema, and rows that break a unique index. The value names them.
    HasDuplicates(String),
    /// The state has another schema. The value is the digest of the result.
    Migration(Result<u64, MigrationFailure>),
}

/// Loads a state that serde has saved under any schema as the present type. `saved`: the part of a snapshot after the sessions.
///
/// Also returns what the present type has left unread. That is nothing after a migration, which fails instead.
pub(crate) fn load_any_schema<S: StateMachine>(saved: &mut dyn Read) -> Result<(S, Unread), String> {
    let Some(load) = S::loader_of_new_state() else {
        return Err(
            "the state has a handwritten Snapshot, so pass the bytes of BackupFile::state to its `load`".to_owned()
        );
    };
    let own = OwnSchema::of::<S>();
    let (stored, mut state) = own.split(saved).map_err(|error| error.to_string())?;
    if stored != own.number {
        let (migrated, _) = migrate(stored, &mut state).map_err(|failure| failure.why)?;
        return Ok((migrated, Unread::default()));
    }
    let (loaded, unread) = Unread::during(|| catch_panic(|| load(&mut state)).flatten());
    Ok((loaded.map_err(|error| error.to_string())?, unread))
}

/// Migrates a state of the `stored` schema, and returns the result with its digest. The function runs several times, because a single
/// voter has no other member to compare its result with, and two members may agree by chance.
pub(crate) fn migrate<S: StateMachine>(stored: u32, state: &mut dyn Read) -> Result<(S, u64), MigrationFailure> {
    let function = (const { S::HOOKS.schema }).migration_from(stored).map_err(MigrationFailure::of_state)?;
    // The compiler then leaves out the rest for a state without migrations, which a user would compile at every edit.
    if const { !S::HOOKS.schema.has_migrations() } {
        unreachable!("a migration was found");
    }
    let failed = |why: String| {
        MigrationFailure::of_state(format!("the migration from schema {stored} fails, because {why}; see {PAGE}"))
    };
    let mut saved = Vec::new();
    state.read_to_end(&mut saved).map_err(|error| failed(format!("the state cannot be read ({error})")))?;
    let run = || {
        let outcome = keeping_gaps_visible(|| catch_panic(|| function(OldState(&saved))));
        let migrated = outcome.map_err(|panic| failed(format!("it has panicked: {panic}")))?.map_err(failed)?;
        let hash = Digest::of_machine(&migrated).compute(&|| true);
        Ok((migrated, hash.map_err(|error| failed(format!("its result has no digest ({error})")))?.whole))
    };
    let mut digests = Vec::new();
    for _ in 1..(READ_BYTES_MAX / saved.len().max(1)).clamp(RUNS.0, RUNS.1) {
        digests.push(run()?.1);
    }
    let (migrated, digest) = run()?;
    if digests.iter().any(|earlier| *earlier != digest) {
        return Err(MigrationFailure::of_differing_results("in two runs on this node"));
    }
    Ok((migrated, digest))
}
