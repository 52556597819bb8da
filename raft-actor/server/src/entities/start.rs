//! Starts a host of entities.
//!
//! `raftctl restore --data-dir` cannot build shards, because it does not know the types of the entities. So it leaves the backup in
//! the directory. The host then founds a cluster alone, and restores the backup before its routes and tasks can make a call.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::time::SystemTime;

use futures_util::stream;
use raft_actor::internal::found_alone_unless_founded;
use raft_actor::{Bytes, HostBuilder};
use raft_actor_entities::{AdminError, EntityAdmin, EntityHost, EntityOptions, EntityTypes};

use crate::data_dir::PENDING_RESTORE_FILE;
use crate::failure::Failure;
use crate::service::{Launch, NodePlace, StartFuture, StartedNode};

/// Number of bytes of a backup that are read at once.
const PIECE_BYTES: u64 = 256 << 10;

pub(super) fn start(builder: HostBuilder, place: NodePlace, launch: &Launch) -> StartFuture {
    let Some(path) = pending_restore(&place) else { return launch(builder, place) };
    let launched = launch(found_alone_unless_founded(builder), place.clone());
    Box::pin(async move {
        let node = launched.await?;
        if let Err(error) = restore(&admin_of(&node), &path, &place.data_dir).await {
            node.shut_down().await;
            return Err(Failure::Restore { path, reason: error.to_string() });
        }
        Ok(node)
    })
}

fn admin_of(node: &StartedNode) -> EntityAdmin {
    let mut data = actix_web::dev::Extensions::new();
    (node.add_handle)(&mut data);
    data.remove().expect("`launch` adds it")
}

pub(super) async fn launch<T: EntityTypes>(
    builder: HostBuilder,
    place: NodePlace,
    options: EntityOptions,
) -> Result<StartedNode, Failure> {
    let mut options =
        place.replace_after.into_iter().fold(options, |options, time| options.rebuild_after(time).take_spares());
    if let Some(founding) = &*place.founding.lock().unwrap_or_else(PoisonError::into_inner) {
        options = options.await_hosts(founding.joining.iter().copied());
        options = if founding.awaits_restore { options.await_restore() } else { options };
    }
    let host =
        EntityHost::<T>::start(builder, options).await.map_err(|source| Failure::Start { id: place.id, source })?;
    let admin = host.admin().clone();
    let node = StartedNode::new(admin.directory(), host, |host, data| {
        data.insert(host.entities().clone());
        data.insert(raft_actor_entities::EntityQueries::of(host.entities()));
        data.insert(host.admin().clone());
        data.insert(host.admin().host().clone());
    });
    Ok(StartedNode { host: Some(admin.host().clone()), ..node })
}

pub(super) fn pending_restore(place: &NodePlace) -> Option<PathBuf> {
    Some(place.data_dir.join(PENDING_RESTORE_FILE)).filter(|path| path.exists())
}

/// Restores a backup, and deletes it.
async fn restore(admin: &EntityAdmin, path: &Path, data_dir: &Path) -> Result<(), AdminError> {
    crate::log::info!("this host founds a new cluster, and restores {} before it serves", path.display());
    let pieces = stream::try_unfold(File::open(path)?, |file| async {
        let read = move || {
            let mut piece = Vec::new();
            let length = (&file).take(PIECE_BYTES).read_to_end(&mut piece)?;
            io::Result::Ok((length > 0).then(|| (Bytes::from(piece), file)))
        };
        tokio::task::spawn_blocking(read).await?
    });
    let restored = match admin.restore(pieces, SystemTime::now()).await {
        Ok(restored) => format!("{} entities are restored", restored.entities),
        // The host has crashed between the restore and the deletion.
        Err(AdminError::NotEmpty { has_this_backup: true, .. }) => {
            "an earlier start has restored this backup".to_owned()
        }
        Err(error) => return Err(error),
    };
    fs::remove_file(path)?;
    if cfg!(unix) {
        File::open(data_dir)?.sync_all()?;
    }
    crate::log::info!("{restored}; add the other hosts with raftctl add");
    Ok(())
}
