//! Refuses a build whose schema or migrations were edited after the database has had them.
//!
//! Neither runs again, so an edit would change no table, while the program's tests pass on a new database. The text of the schema is
//! recorded in the [`Settings`](crate::settings::Settings), which no command reads and no digest covers. So each member can record it
//! at a time of its own, and a build that does not know the record skips it.

use std::io;

use crate::Sqlite;
use crate::exchange::UNKNOWN_SCRIPT;
use crate::scripts::{is_same_script, refuse_down_part, warn_of_long_comment};
use crate::settings::applied_migrations;

impl Sqlite {
    /// Compares this build's schema with the recorded one. A database without a record adopts it, as does one that no leader has begun.
    pub(crate) fn check_schema(&mut self) -> io::Result<()> {
        // Commands can see that a database of version 0.1.2 has no settings. It gets them with its first preamble.
        let Some(settings) = &mut self.settings else { return Ok(()) };
        if !settings.is_provisional
            && let Some(recorded) = &settings.schema
        {
            return refuse_edit(self.own.schema.as_deref(), recorded).map_err(io::Error::other);
        }
        settings.schema.clone_from(&self.own.schema);
        // A full disk must not prevent the start, so the next commit tries again.
        self.has_unwritten_settings = settings.write(self.writer.db()).is_err();
        Ok(())
    }

    pub(crate) fn check_migrations(&self) -> io::Result<()> {
        let applied = applied_migrations(self.writer.db()).map_err(|error| self.damage.describe(error))?;
        if let Some(at) = applied
            .iter()
            .zip(&self.own.migrations)
            .position(|(applied, listed)| applied != UNKNOWN_SCRIPT && !is_same_script(applied, listed))
        {
            return Err(io::Error::other(format!(
                "migration {} of this build is not the one that the database has had. List that one again, and add new migrations at the \
                 end. The table raft_sqlite_migrations has its script, which begins with: {:.200}",
                at + 1,
                applied[at].trim()
            )));
        }
        if applied.len() > self.own.migrations.len() {
            let is_imported = applied.last().is_some_and(|script| script == UNKNOWN_SCRIPT);
            let or = if is_imported {
                ", or import the file again with fewer --migrations; the schema does not count"
            } else {
                ""
            };
            return Err(io::Error::other(format!(
                "the database has had migration {}, and this build lists only {}. Run a build that lists them all{or}",
                applied.len(),
                self.own.migrations.len()
            )));
        }
        for (number, script) in (1..).zip(&self.own.migrations) {
            let name = format!("migration {number}");
            warn_of_long_comment(&name, script);
            if number > applied.len() {
                refuse_down_part(&name, script)?;
            }
        }
        Ok(())
    }
}

/// Fails if the schema of this build is not the recorded one.
pub(crate) fn refuse_edit(own: Option<&str>, recorded: &str) -> Result<(), String> {
    if own.is_none_or(|own| is_same_script(own, recorded)) {
        return Ok(());
    }
    Err(format!(
        "the schema of this build is not the one that the cluster's database has recorded:\n\n{recorded}\n\nAn edit of the schema \
         changes no table. Put the recorded text back, and make the change in a new migration; see \
         docs/guide/DATABASES.md#schema-migrations"
    ))
}
