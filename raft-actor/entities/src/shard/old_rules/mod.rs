//! The rules of earlier [revisions](revision). They stay, so that logs replay as their callers saw them, and so that a rolling upgrade works.
//!
//! This module lists them, and has the code that only they need. Where one only leaves out a step, that step asks for it by name.

mod entries;
pub(crate) mod formats;
pub(super) mod keys;

use raft_actor::revision;

#[derive(Clone, Copy)]
pub(crate) enum OldRule {
    /// Each member measures the queues by the bytes that its build encodes. No handler overfills one, and a cycle has no ceiling.
    OwnSizes,
    /// The leader writes no upkeep. Each member chooses the timer for an entry itself.
    NoUpkeep,
    /// A deleted entity goes at once, with its feeds and outboxes. Each outbox counts its ids for itself.
    NoLives,
    /// The pieces of a message have no hash, and the last one applies it.
    UnhashedPieces,
    /// Snapshots and the pages of backups are written and read as by version 0.1.2.
    FirstFormats,
    /// Shards make no promises before a restore closes or opens them.
    RestoreInOnePhase,
    /// A new entity stays although its first handler has changed nothing.
    BlankEntities,
    /// Only their number limits the jobs of a kind.
    UnmeasuredJobs,
    /// Idempotency keys have fixed limits, keep their quotes, and are stored with their texts.
    NamedKeys,
    /// A shard does not record the scans of mirrors.
    UnrecordedScans,
    /// Operators cannot set messages aside.
    NoSetAside,
    /// A call cannot have an idempotency key.
    NoKeys,
    /// Jobs have no origins, and cannot be paused.
    NoJobControl,
    /// A call cannot demand that its entity exists.
    NoGuardedCalls,
    /// No build is in charge of a shard, so each member runs the commands with its own.
    NoBuildInCharge,
    /// A new entity with a digest is dropped like any other, although values that may differ between the members decide that.
    BlankEntitiesWithDigests,
}

impl OldRule {
    pub(crate) fn holds_at(self, in_use: u32) -> bool {
        let ends_at = match self {
            Self::OwnSizes
            | Self::NoUpkeep
            | Self::NoLives
            | Self::UnhashedPieces
            | Self::FirstFormats
            | Self::RestoreInOnePhase
            | Self::NoSetAside => revision::STABLE_SIZES,
            Self::BlankEntities => revision::NO_BLANK_ENTITIES,
            Self::UnmeasuredJobs => revision::JOB_SIZES,
            Self::NamedKeys => revision::KEY_SETTINGS,
            Self::UnrecordedScans | Self::NoGuardedCalls => revision::GUARDED_ENTITIES,
            Self::NoKeys => revision::ENTITY_KEYS,
            Self::NoJobControl => revision::JOB_CONTROL,
            Self::NoBuildInCharge | Self::BlankEntitiesWithDigests => revision::ONE_BUILD_BY_DEFAULT,
        };
        in_use < ends_at
    }
}
