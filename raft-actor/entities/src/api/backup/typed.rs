//! Reads the entities in a backup as the program's own types.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::marker::PhantomData;
use std::path::Path;

use raft_actor::internal::decode_without_loss;

use super::stored::StoredEntities;
use crate::protocol::{AdminError, Key};
use crate::shard::any_table::{AnyTable, SharedEntity};
use crate::shard::types::{Entity, EntityTypes};

/// The entities by the name of their type, and by their key.
type Tables = BTreeMap<&'static str, BTreeMap<Key, SharedEntity>>;

/// Returns all entities in a backup file. It needs no cluster, and changes no file. So a test can prove that the next release loads
/// last night's data.
///
/// The result holds all entities in memory. [`StoredEntities`] reads them one by one, without their types.
///
/// # Errors
/// If the file cannot be read or is damaged. [`AdminError::Unloadable`] if `T` lacks the type of an entity, if that type cannot read it,
/// or if it would drop stored values.
pub fn read_backup<T: EntityTypes>(path: impl AsRef<Path>) -> Result<BackupEntities<T>, AdminError> {
    let types = T::default();
    let tables = read_tables(path.as_ref(), &Vec::from_iter(types.tables()))?;
    Ok(BackupEntities { tables, types: PhantomData })
}

fn read_tables(path: &Path, types: &[&dyn AnyTable]) -> Result<Tables, AdminError> {
    let with_path = |error: std::io::Error| std::io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    let mut tables = Tables::new();
    for stored in StoredEntities::new(File::open(path).map_err(with_path)?) {
        let stored = stored?;
        let unloadable = |why| AdminError::Unloadable {
            entity_type: stored.entity_type().to_owned(),
            key: stored.key().to_owned(),
            why,
        };
        let Some(table) = types.iter().find(|table| table.name() == stored.entity_type()) else {
            return Err(unloadable(
                "it has no such type. Pin the name of a renamed type with #[entity(name = \"..\")]".into(),
            ));
        };
        let encode = |(key, entity): &(Key, SharedEntity)| entity.clone().encode(key.clone());
        let (key, entity) =
            decode_without_loss(stored.encoded(), |bytes| table.decode(bytes), encode).map_err(unloadable)?;
        tables.entry(table.name()).or_default().insert(key, entity);
    }
    Ok(tables)
}

/// The entities of a backup, which [`read_backup`] returns.
pub struct BackupEntities<T> {
    tables: Tables,
    types: PhantomData<T>,
}

impl<T: EntityTypes> BackupEntities<T> {
    /// Returns the entity of this type with this key.
    pub fn get<E: Entity<Types = T>>(&self, key: &str) -> Option<&E> {
        self.tables.get(E::NAME)?.get(key).map(typed)
    }

    /// Returns the entities of this type, in the order of their keys.
    pub fn all<E: Entity<Types = T>>(&self) -> impl Iterator<Item = (&str, &E)> {
        self.tables.get(E::NAME).into_iter().flatten().map(|(key, entity)| (&**key, typed(entity)))
    }
}

fn typed<E: Entity>(entity: &SharedEntity) -> &E {
    let entity: &dyn Any = &**entity;
    entity.downcast_ref().expect("a table has entities of one type")
}

impl<T> fmt::Debug for BackupEntities<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.tables.iter().map(|(name, entities)| (name, entities.len()))).finish()
    }
}
