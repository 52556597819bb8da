//! The number that describes the saved bytes of a state, and the functions that lead from earlier numbers to it.

use std::fmt;
use std::io::{self, Cursor, Read};

use super::machine::StateMachine;
use super::old_state::OldState;
use crate::encoding::schema_prefix::{StateReader, prefix_of, read_schema, split_schema};

pub(crate) const PAGE: &str = "docs/guide/COMPATIBILITY.md#migrating-the-state";

/// Reads a stored state as its old type, and passes it to the user's function. The error is for the operator.
pub(crate) type Migrate<S> = fn(OldState<'_>) -> Result<S, String>;

/// The schema of a state, with its [migrations](crate::migrations). [`schema!`](crate::migrations::schema) makes one.
pub struct Schema<S: 'static> {
    number: u32,
    migrations: &'static [(u32, Migrate<S>)],
}

impl<S> Schema<S> {
    pub(crate) const NONE: Self = Self { number: 0, migrations: &[] };

    /// Panics, and so fails to compile, unless each migration begins at another earlier schema.
    pub(crate) const fn new(number: u32, migrations: &'static [(u32, Migrate<S>)]) -> Self {
        let mut rest = migrations;
        while let [(from, _), others @ ..] = rest {
            assert!(*from < number, "a migration leads from a lower schema. Raise `schema`, also to go back");
            let mut unseen = others;
            while let [(other, _), later @ ..] = unseen {
                assert!(*other != *from, "two migrations begin at the same schema. Remove one");
                unseen = later;
            }
            rest = others;
        }
        Self { number, migrations }
    }

    pub(crate) const fn has_migrations(&self) -> bool {
        !self.migrations.is_empty()
    }

    /// Returns the number of the schema. It is 0 for a state that declares none.
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Returns the bytes that precede the [saved](crate::Snapshot::save) state in a snapshot or a backup. Schema 0 has none.
    pub fn prefix(&self) -> Vec<u8> {
        prefix_of(self.number)
    }

    /// Returns the migration from this stored schema, or what the operator can do without one.
    pub(crate) fn migration_from(&self, stored: u32) -> Result<Migrate<S>, String> {
        let own = self.number;
        match self.migrations.iter().find(|(from, _)| *from == stored) {
            Some((_, migrate)) => Ok(*migrate),
            None if stored > own => Err(describe_later_schema(stored, own)),
            None => Err(format!(
                "the state has schema {stored}, and this build has schema {own} and no migration from there. Add \
                 migrate({stored} = FUNCTION) beside its schema; see {PAGE}"
            )),
        }
    }
}

impl<S> Clone for Schema<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Schema<S> {}

impl<S> fmt::Debug for Schema<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schema").field("number", &self.number).finish_non_exhaustive()
    }
}

/// What a build needs to read the prefix of a saved state, without the state's type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnSchema {
    pub(crate) number: u32,
    /// A handwritten `save` may begin with any bytes, so such a state has no prefix.
    pub(crate) is_saved_by_serde: bool,
}

impl OwnSchema {
    pub(crate) fn of<S: StateMachine>() -> Self {
        Self { number: const { S::HOOKS.schema.number }, is_saved_by_serde: S::loader_of_new_state().is_some() }
    }

    /// Returns the schema of a saved state, and the bytes that [`load`](crate::Snapshot::load) reads.
    pub(crate) fn split(self, saved: &mut dyn Read) -> io::Result<(u32, StateReader<'_>)> {
        if self.is_saved_by_serde { read_schema(saved) } else { Ok((0, Cursor::new(Vec::new()).chain(saved))) }
    }

    /// Like [`split`](Self::split), but fails for another schema. Every load that does not migrate begins here, so no build
    /// takes euros for cents only because the type has stayed.
    pub(crate) fn open(self, saved: &mut dyn Read) -> io::Result<StateReader<'_>> {
        let (stored, state) = self.split(saved)?;
        self.check(stored).map_err(io::Error::other)?;
        Ok(state)
    }

    /// Like [`open`](Self::open), for the first state in the log, which serde has always saved.
    pub(crate) fn open_first_state(self, saved: &[u8]) -> Result<&[u8], String> {
        let (stored, state) = split_schema(saved);
        self.check(stored).map(|()| state)
    }

    fn check(self, stored: u32) -> Result<(), String> {
        let own = self.number;
        if stored == own {
            return Ok(());
        }
        if stored > own {
            return Err(describe_later_schema(stored, own));
        }
        Err(format!(
            "the state has schema {stored}, and this build has schema {own}. It migrates only a snapshot that the build in charge has \
             taken, and never runs that build's commands. If no build is in charge, start the earlier build on all nodes, \
             without allow_mixed_builds, and deploy this one when it is in charge; see {PAGE}"
        ))
    }
}

fn describe_later_schema(stored: u32, own: u32) -> String {
    format!(
        "the state has schema {stored}, and this build has the earlier schema {own}. Deploy a build with schema {stored}, or one that \
         migrates from it to a further schema, or restore a backup from before the migration; see {PAGE}"
    )
}
