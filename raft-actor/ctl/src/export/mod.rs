//! `raftctl export`: prints the state in a backup as JSON, without the types of the application.
//!
//! The whole backup is checked before the first byte is printed. Then the state passes through in pieces, so memory does not grow
//! with it.
//!
//! | file | what it is about |
//! |---|---|
//! | `input` | the tokens of an encoded state |
//! | `json`, `text` | the JSON of each value |
//! | `path`, `select` | the part of a state that is printed, and its lines |
//! | `sizes` | the entries and the bytes of each field |

mod error;
mod input;
mod json;
mod path;
mod select;
mod sizes;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::PathBuf;

use raft_actor::backup::BackupFile;
use raft_actor_entities::StoredEntities;
use raft_actor_server::internal::restrict_stdout;

use self::error::ExportError;
use self::json::JsonWriter;
use self::path::ValuePath;
use self::select::{EntityName, Miss, Pieces, Selection};
use self::sizes::Sizes;
use crate::backup::{MAY_BE_OLD, read_chunks};
use crate::backup_file::{self, CheckedBackup};
use crate::entity_backup::unusable;
use crate::errors::{Failure, not_exported};
use crate::node_client::{BackupKind, NodeClient};
use crate::printer::{Printer, warn};

const EXAMPLE: &str = r#"Examples:
  raftctl export monday.backup                                    # the whole state
  raftctl export --path customers.ada                             # one record, from the running cluster
  raftctl export --path 'customers["ada@example.com"].plan'       # any key, as JSON in brackets
  raftctl export monday.backup --path customers --lines | jq .value.plan
  raftctl export monday.backup --sizes                            # what takes the room
  raftctl export --type cart --entity ada                         # one entity
docs/reference/RAFTCTL.md lists the forms of bytes, large integers and other values that JSON lacks."#;

const SALVAGED: &str = "The backup was salvaged, so it may lack entities and calls. raftctl inspect FILE says which.";

/// Prints the state as JSON, from a backup or from the running cluster. It needs no code of the application
#[derive(Debug, Default, clap::Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct ExportOptions {
    /// A backup; - reads it from standard input. Without it, the node given by --node makes one, which needs space in $TMPDIR while
    /// the command runs
    file: Option<PathBuf>,
    /// Only this part of the state, or of each entity: fields, keys and positions with dots between them, or as JSON in brackets
    #[arg(long, value_name = "PATH", allow_hyphen_values = true)]
    path: Option<ValuePath>,
    /// Print a line with "key" and "value" for each entry of a map, or each item of a list
    #[arg(long)]
    lines: bool,
    /// Print the entries and the bytes of each field instead, largest first. Those of entities are added up for each type
    #[arg(long, conflicts_with = "lines")]
    sizes: bool,
    /// Only the entities of this type, by its name in the program
    #[arg(long = "type", value_name = "NAME")]
    entity_type: Option<String>,
    /// Only the entities with this key
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    entity: Option<String>,
    /// Need no leader: print what this node has applied
    #[arg(long, conflicts_with = "file")]
    possibly_old: bool,
}

impl ExportOptions {
    fn selection(&self) -> Selection {
        Selection { path: self.path.clone().unwrap_or_default(), as_lines: self.lines }
    }

    /// Prints one state, or adds it to `sizes`.
    fn export(
        &self,
        (selection, state): (&Selection, Pieces<'_>),
        entity: Option<EntityName<'_>>,
        json: &mut JsonWriter<'_>,
        sizes: &mut Sizes,
    ) -> Result<Option<Miss>, ExportError> {
        if self.sizes {
            selection.measure(state, entity.map(|name| name.entity_type), json, sizes)
        } else {
            selection.print(state, entity, json)
        }
    }
}

impl From<ExportError> for Failure {
    fn from(error: ExportError) -> Self {
        if let ExportError::Write(error) = error { Self::Output(error) } else { not_exported(error.to_string()) }
    }
}

/// Calls `node` only if there is no file. `group` is the argument of `--group`.
pub(super) fn run(
    node: &dyn Fn() -> Result<NodeClient, Failure>,
    group: Option<u64>,
    out: Printer,
    options: &ExportOptions,
) -> Result<(), Failure> {
    let kind = if options.possibly_old { BackupKind::PossiblyOld } else { BackupKind::Complete };
    let backup = match &options.file {
        Some(_) if group.is_some() => {
            return Err(Failure::WrongOptions("a file is exported as a whole; leave out --group"));
        }
        Some(file) => backup_file::open(file, None, out)?,
        None => backup_file::download(&node()?, kind, out)?,
    };
    // An export has the same data as a backup, so a new file gets the same permissions.
    restrict_stdout();
    let mut stdout = io::stdout().lock();
    let mut sizes = Sizes::default();
    match backup {
        CheckedBackup::Group(backup) => {
            if backup.info().may_be_old {
                warn(MAY_BE_OLD);
            }
            export_group(&backup, options, &mut stdout, &mut sizes)?;
        }
        CheckedBackup::Entities(backup) => {
            if backup.summary.salvage.is_some() {
                warn(SALVAGED);
            }
            export_entities(backup.file, options, &mut stdout, &mut sizes)?;
        }
    }
    if options.sizes { sizes.print(out) } else { Ok(()) }
}

fn export_group(
    backup: &BackupFile,
    options: &ExportOptions,
    out: &mut dyn Write,
    sizes: &mut Sizes,
) -> Result<(), Failure> {
    if options.entity_type.is_some() || options.entity.is_some() {
        return Err(Failure::WrongOptions(
            "--type and --entity are for entities, and this is the state of one group; choose a part of it with --path",
        ));
    }
    let selection = options.selection();
    let mut json = JsonWriter::new(out);
    let mut state = read_chunks(backup.state().map_err(ExportError::Read)?);
    match options.export((&selection, &mut state), None, &mut json, sizes)? {
        None => Ok(json.flush()?),
        Some(miss) => Err(not_exported(miss.describe(&selection.path, "the state"))),
    }
}

/// Prints the chosen entities that have the path. It fails if the options choose something, and no entity has it.
fn export_entities(
    backup: impl Read,
    options: &ExportOptions,
    out: &mut dyn Write,
    sizes: &mut Sizes,
) -> Result<(), Failure> {
    let selection = options.selection();
    let mut json = JsonWriter::new(out);
    let mut types = BTreeSet::new();
    let mut has_found = false;
    // The entity in which the most steps were found says best what exists.
    let mut nearest: Option<(Miss, String)> = None;
    for entity in StoredEntities::new(backup) {
        let entity = entity.map_err(unusable)?;
        let name = EntityName { entity_type: entity.entity_type(), key: entity.key() };
        if !types.contains(name.entity_type) {
            types.insert(name.entity_type.to_owned());
        }
        let is_chosen = options.entity_type.as_deref().is_none_or(|wanted| wanted == name.entity_type)
            && options.entity.as_deref().is_none_or(|wanted| wanted == name.key);
        if !is_chosen {
            continue;
        }
        match options.export((&selection, &mut std::iter::once(Ok(entity.state()))), Some(name), &mut json, sizes)? {
            None => has_found = true,
            Some(miss) if nearest.as_ref().is_none_or(|(before, _)| miss.steps > before.steps) => {
                nearest = Some((miss, format!("the entity {} {:?}", name.entity_type, name.key)));
            }
            Some(_) => {}
        }
    }
    if has_found {
        return Ok(json.flush()?);
    }
    let missing = match nearest {
        Some((miss, entity)) => Some(miss.describe(&selection.path, &entity)),
        None => describe_missing_entity(options, &types),
    };
    missing.map_or(Ok(()), |missing| Err(not_exported(missing)))
}

/// Says which type or key the backup lacks. Returns `None` if the options name neither.
fn describe_missing_entity(options: &ExportOptions, types: &BTreeSet<String>) -> Option<String> {
    match (&options.entity_type, &options.entity) {
        (None, None) => None,
        _ if types.is_empty() => Some("there are no entities at all".to_owned()),
        (Some(wanted), _) if !types.contains(wanted) => {
            let types = Vec::from_iter(types.iter().map(String::as_str)).join(", ");
            Some(format!("there is no entity of the type {wanted}. The types with entities are: {types}"))
        }
        (_, key) => key
            .as_ref()
            .map(|key| format!("there is no such entity with the key {key:?}. Leave out --entity to see all keys")),
    }
}
