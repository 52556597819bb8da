//! The bytes by which members compare their databases.

use std::io::{self, Write};

use rusqlite::Connection;
use rusqlite::types::ValueRef;

use crate::catalog::{Table, table_names};
use crate::damage::{DamageWatch, check_pages};
use crate::guard::{MIGRATIONS_TABLE, is_library_table};

/// Writes the schema and all rows with their rowids, and checks all pages on the way.
///
/// It leaves out what is computed from the rows, and the order that a snapshot does not keep.
pub(crate) fn write_rows(db: &Connection, damage: &DamageWatch, out: &mut dyn Write) -> io::Result<()> {
    let failed = |error| damage.stop_if_damaged(error);
    let mut write = |select: &str| write_result(db, select, out, &failed);
    write("SELECT type, name, sql FROM sqlite_schema WHERE name NOT GLOB 'raft_sqlite_*' ORDER BY type, name")?;
    write("SELECT * FROM temp.pragma_user_version, temp.pragma_application_id")?;
    for name in table_names(db).map_err(failed)? {
        let table = check_pages(db, &name).and_then(|()| Table::read(db, &name)).map_err(failed)?;
        let columns = table.columns.join(", ");
        let path = table.path();
        if name.starts_with("sqlite_stat") {
            write(&format!("SELECT {columns} FROM {path} WHERE tbl != 'raft_records' ORDER BY {columns}"))?;
        } else if name == MIGRATIONS_TABLE || !is_library_table(&name) {
            write(&format!("SELECT {}, {columns} FROM {path} NOT INDEXED", table.rowid.unwrap_or("NULL")))?;
        }
    }
    Ok(())
}

fn write_result(
    db: &Connection,
    select_text: &str,
    out: &mut dyn Write,
    failed: &dyn Fn(rusqlite::Error) -> io::Error,
) -> io::Result<()> {
    let mut select = db.prepare(select_text).map_err(failed)?;
    let columns = select.column_count();
    let mut rows = select.raw_query();
    let mut has_rows = false;
    while let Some(row) = rows.next().map_err(failed)? {
        has_rows = true;
        for column in 0..columns {
            let (kind, number, bytes): (_, _, &[u8]) = match row.get_ref(column).map_err(failed)? {
                ValueRef::Null => (b"n", 0, &[]),
                ValueRef::Integer(number) => (b"i", number.cast_unsigned(), &[]),
                ValueRef::Real(number) => (b"r", number.to_bits(), &[]),
                ValueRef::Text(text) => (b"t", text.len() as u64, text),
                ValueRef::Blob(blob) => (b"b", blob.len() as u64, blob),
            };
            [&kind[..], &number.to_le_bytes(), bytes].into_iter().try_for_each(|part| out.write_all(part))?;
        }
    }
    // An empty table writes nothing, so a database without the list of migrations equals one whose list is empty.
    if has_rows { out.write_all(select_text.as_bytes()) } else { Ok(()) }
}
