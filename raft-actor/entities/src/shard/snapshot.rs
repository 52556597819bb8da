//! Saves and loads a shard. `docs/internals/SHARDING.md` describes the formats.
//!
//! Each entity is encoded and read back alone. So a snapshot needs no second copy of its shard, and a value that plain MessagePack may
//! lose costs only its own entity a closer look. Under the old rules, a shard writes the first format, which version 0.1.2 reads.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use raft_actor::Snapshot;
use raft_actor::internal::remote;
use serde::{Deserialize, Serialize};

use super::any_table::{AnyTable, SharedEntity, Tables, table_number};
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::old_rules::formats::FirstFormat;
use super::schedule::{Schedule, Slot};
use super::state::{Contents, ShardState};
use crate::protocol::batch::Address;
use crate::protocol::{Key, encode};

/// No encoded value begins with these bytes.
const SECOND_FORMAT: [u8; 2] = [0xc1, 0x42];

/// To which part of the state entities belong.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Part {
    Live,
    Copied,
    Deleted,
}

/// This many entities of the type with this name follow each other.
type Section = (Part, Key, u32);

pub(crate) struct FrozenShard {
    state: ShardState,
    /// Only the old rules need the schedule.
    slots: Vec<Slot>,
}

fn write_record(out: &mut impl Write, record: &[u8]) -> io::Result<()> {
    let length = u32::try_from(record.len()).map_err(|_| io::Error::other("an entity is larger than 4 GiB"))?;
    out.write_all(&length.to_le_bytes()).and_then(|()| out.write_all(record))
}

fn read_record(input: &mut impl Read, record: &mut Vec<u8>) -> io::Result<()> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    record.clear();
    input.take(u32::from_le_bytes(length).into()).read_to_end(record).map(drop)
}

fn entity_error(name: &str, key: &str, error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("the entity {name} {:?}: {error}", format!("{key:.200}")))
}

/// Shows each encoded entity, with the number of its table.
fn read_entities(
    input: &mut impl Read,
    tables: &Tables,
    mut take: impl FnMut(Part, usize, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut record = Vec::new();
    read_record(input, &mut record)?;
    for (part, name, count) in remote::decode_answer::<Vec<Section>>(&record).map_err(io::Error::other)? {
        let unknown =
            || io::Error::other(format!("it has entities of the type {name}, which this build does not know"));
        let table = table_number(tables, &name).ok_or_else(unknown)?;
        for _ in 0..count {
            read_record(input, &mut record)?;
            take(part, table, &record)?;
        }
    }
    Ok(())
}

fn decode(table: &dyn AnyTable, encoded: &[u8]) -> io::Result<(Key, SharedEntity)> {
    table.decode(encoded).map_err(|error| entity_error(table.name(), Address::of(encoded).key, error))
}

fn read_format(input: &mut dyn Read) -> io::Result<[u8; 2]> {
    let mut format = [0; 2];
    input.read_exact(&mut format).map(|()| format)
}

/// Checks that an entity is loaded as it was saved.
fn check_entity(table: &dyn AnyTable, mut encoded: &[u8]) -> io::Result<()> {
    let Some(compare) = table.checker() else { return Ok(()) };
    let (key, entity) = decode(table, encoded)?;
    if entity.encode(key.clone()).is_ok_and(|again| again == encoded) {
        return Ok(());
    }
    compare(&mut encoded).map_err(|error| entity_error(table.name(), &key, error))
}

pub(super) fn check(
    saved: &mut dyn Read,
    tables: &Tables,
    check_first: fn(&mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let format = read_format(saved)?;
    let mut saved = BufReader::new(saved);
    if format != SECOND_FORMAT {
        return check_first(&mut format.chain(saved));
    }
    read_entities(&mut saved, tables, |_, table, encoded| check_entity(&*tables[table], encoded))?;
    io::copy(&mut saved, &mut io::sink()).map(drop)
}

impl FrozenShard {
    pub(super) fn save(
        self,
        out: &mut dyn Write,
        save_first: fn(FirstFormat<Tables>, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.state.follows(OldRule::FirstFormats) {
            return save_first(FirstFormat::of(self.state, self.slots), out);
        }
        let state = self.state;
        let mut out = BufWriter::new(out);
        let copied = state.copy.iter().flat_map(|copy| &copy.contents.tables).map(|table| (Part::Copied, table));
        let tables = state.contents.tables.iter().map(|table| (Part::Live, table)).chain(copied);
        // A build that lacks a type can load a snapshot without such entities.
        let tables = tables.filter(|(_, table)| table.keys().count() > 0);
        let lives = &state.contents.lives;
        let mut sections: Vec<Section> =
            tables.clone().map(|(part, table)| (part, table.name().into(), table.keys().count())).collect();
        sections.extend(lives.deletions.iter().map(|deletion| (Part::Deleted, deletion.name.clone(), 1)));
        out.write_all(&SECOND_FORMAT)?;
        write_record(&mut out, &encode(sections))?;
        let mut write = |name: &str, key: &Key, entity: SharedEntity| {
            entity.check_written().map_err(|error| entity_error(name, key, error))?;
            let unwritable =
                |_| entity_error(name, key, "serde cannot write it and read it back; check its attributes");
            write_record(&mut out, &entity.encode(key.clone()).map_err(unwritable)?)
        };
        for (_, table) in tables {
            (0..table.keys().count()).try_for_each(|at| write(table.name(), table.keys().at(at), table.share(at)))?;
        }
        for deletion in &lives.deletions {
            write(&deletion.name, &deletion.key, Arc::clone(&lives.deleted[&deletion.id()]))?;
        }
        ShardState::save(state, &mut out).and_then(|()| out.flush())
    }
}

impl ShardCore {
    pub(super) fn freeze(&self) -> FrozenShard {
        let slots = self.schedule.all().take_while(|_| self.state.follows(OldRule::FirstFormats)).collect();
        FrozenShard { state: self.state.clone(), slots }
    }

    pub(super) fn load(
        &mut self,
        input: &mut dyn Read,
        load_first: fn(&mut dyn Read) -> io::Result<FirstFormat<Tables>>,
    ) -> io::Result<()> {
        self.oldest_messages = Schedule::default();
        self.awaited_dates = Schedule::default();
        match read_format(input)? {
            SECOND_FORMAT => {
                self.state = load_second(&mut BufReader::new(input), &(self.types.empty_tables)())?;
                self.rebuild_schedule();
            }
            first => (self.state, self.schedule) = load_first(&mut first.chain(input))?.into_parts()?,
        }
        self.state.contents.queues.find_longest();
        self.state.contents.outside.jobs.measure();
        self.signal_stage();
        Ok(())
    }
}

fn load_second(input: &mut impl Read, empty: &Tables) -> io::Result<ShardState> {
    let mut live = empty.clone();
    let mut copied = empty.clone();
    let mut deleted = Vec::new();
    let mut state = ShardState::default();
    read_entities(input, empty, |part, table, encoded| {
        let (key, entity) = decode(&*empty[table], encoded)?;
        match part {
            Part::Live => _ = live[table].push(key, entity),
            Part::Copied => _ = copied[table].push(key, entity),
            Part::Deleted => deleted.push(entity),
        }
        Ok(())
    })?;
    state.load(input)?;
    state.initial.iter().try_for_each(|initial| initial.install(&mut live)).map_err(io::Error::other)?;
    let Contents { tables, lives, .. } = &mut state.contents;
    *tables = live;
    lives.deleted = lives.deletions.iter().map(|deletion| deletion.id()).zip(deleted).collect();
    if let Some(copy) = &mut state.copy {
        Arc::make_mut(&mut copy.contents).tables = copied;
    }
    Ok(state)
}
