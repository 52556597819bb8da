//! Creates the database of a new member from its own schema, which the first leader's replaces.

use std::io;
use std::path::Path;
use std::time::SystemTime;

use rusqlite::OpenFlags;

use crate::catalog;
use crate::connection::open_plain;
use crate::damage::DamageWatch;
use crate::errors::Failure;
use crate::functions::Moment;
use crate::preambles::{create, unix_ms};
use crate::schema_changes::{Schema, find_added_defect};
use crate::scripts::refuse_down_part;

pub(crate) fn create_if_empty(file: &Path, schema: &str, damage: &DamageWatch) -> io::Result<()> {
    let open = || open_plain(file, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE);
    let look = || {
        let db = open()?;
        Ok((catalog::has_table(&db, "raft_records")?, db.prepare("SELECT 1 FROM sqlite_schema")?.exists([])?))
    };
    let (is_of_cluster, has_tables) = look().map_err(|error| damage.describe(error))?;
    if is_of_cluster {
        return Ok(());
    }
    if has_tables {
        return Err(io::Error::other(format!(
            "{} is a database from outside of the cluster, whose rows the other members would lack. Move it away, and import it with \
             raft-sqlite; see docs/guide/DATABASES.md#import-and-export",
            file.display()
        )));
    }
    refuse_down_part("the schema", schema)?;
    #[expect(clippy::disallowed_methods, reason = "the first leader's schema replaces this database")]
    let moment = Moment { unix_ms: unix_ms(SystemTime::now()), seed: rand::random(), index: 0 };
    create(file, schema, moment, false).map_err(|failure| match failure {
        Failure::Refused(error) => io::Error::other(format!("the schema is refused: {error}")),
        Failure::Local(error) => damage.describe(error),
    })?;
    // A running cluster cannot edit its schema, and must still be able to get new members. So this is no refusal.
    let defect =
        open().and_then(|db| find_added_defect(&db, &Schema::new())).map_err(|error| damage.describe(error))?;
    if let Some(defect) = defect {
        crate::log::warn!(
            "in the schema, {defect}. Each write that needs this part is refused. Correct the schema before the cluster is founded, \
             or remove the part in a migration"
        );
    }
    Ok(())
}
