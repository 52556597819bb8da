//! `GET /raft/backup`.

use std::io::{self, Read};
use std::time::Duration;

use actix_web::body::{BoxBody, SizedStream};
use actix_web::http::StatusCode;
use actix_web::http::header::ContentType;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, ResponseError};
use futures_util::stream::{self, Stream};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::bad_request::BadRequest;
use super::status::{Freshness, FreshnessQuery};
use super::{Target, is_foreign_page};
use crate::backup::{BackupStream, TakeBackupError};
use crate::callers::ErrorCode;
use crate::tasks::start_blocking;
use crate::{NodeId, ReadError, TakeSnapshotError};

/// Default timeout until the first byte. A large state takes long to save.
const TIMEOUT_MS_DEFAULT: u64 = 60_000;
/// How long to wait beyond the timeout, so that the step that has failed can name the reason, such as a missing leader.
const LATE_MARGIN: Duration = Duration::from_secs(1);
/// Number of bytes that are read from the disk at once. Three such pieces are in memory at most.
const PIECE_BYTES: usize = 256 << 10;
/// How long a client may take for one piece. After that it is cut off, so that it neither keeps others from making a
/// backup nor keeps the space of an old snapshot in use.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// The header in which a client names the newest format of backups that it reads. Earlier builds ignore it.
const FORMAT_HEADER: &str = "Raft-Backup-Format";

/// `GET /raft/backup`: the state of the group, as a file for `raftctl restore`.
pub(super) async fn backup(http: HttpRequest, target: Target) -> actix_web::Result<HttpResponse> {
    let node = target.chosen_group()?;
    // Such a page could not read the answer, but the node would save its whole state for it.
    if is_foreign_page(&http) {
        return Err(BadRequest::ForeignPage.into());
    }
    let FreshnessQuery { consistency, timeout_ms } = FreshnessQuery::of(&http)?;
    let patience = super::timeout(timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT))?;
    let node = node.with_timeout(patience);
    let is_stale = matches!(consistency, Some(Freshness::Stale));
    let may_stream =
        http.headers().get(FORMAT_HEADER).and_then(|newest| newest.to_str().ok()?.parse::<u32>().ok()) >= Some(2);
    let backup = async {
        if may_stream {
            let backup = if is_stale { node.stream_backup_local().await } else { node.stream_backup().await };
            return backup.map(|backup| (None, backup));
        }
        let backup = if is_stale { node.backup_local().await } else { node.backup().await };
        backup.map(|backup| (Some(backup.info().size_bytes), backup.into()))
    };
    let late = |_elapsed| TakeBackupError::Snapshot(TakeSnapshotError::TimedOut {});
    let (size_bytes, backup) =
        timeout(patience + LATE_MARGIN, backup).await.map_err(late)?.map_err(super::snapshot::with_reason)?;
    let mut response = HttpResponse::Ok();
    // If the body ends early, the client would otherwise wait for the rest.
    response.insert_header(ContentType::octet_stream()).force_close();
    let chunks = backup_chunks(backup, PIECE_TIMEOUT);
    Ok(match size_bytes {
        Some(size_bytes) => response.body(SizedStream::new(size_bytes, chunks)),
        // A proxy need not keep a copy on its disk either.
        None => response.insert_header(("X-Accel-Buffering", "no")).streaming(chunks),
    })
}

/// `HEAD /raft/backup`: only the headers. They do not say the size, because that would take a snapshot.
pub(super) async fn head() -> HttpResponse {
    HttpResponse::Ok().insert_header(ContentType::octet_stream()).body(actix_web::body::None::new())
}

/// Returns the bytes of a backup. Ends with an error if the client takes longer than `patience` for a piece.
fn backup_chunks(backup: BackupStream, patience: Duration) -> impl Stream<Item = io::Result<Bytes>> {
    let (sender, receiver) = mpsc::channel(1);
    actix_rt::spawn(async move {
        let mut rest = Some(backup);
        while let Some(mut backup) = rest.take() {
            let read = start_blocking(move || (next_chunk(&mut backup), backup));
            // The read has no result if the server is shutting down.
            let Some((piece, backup)) = read.await else { return };
            // Drop the backup before its last piece is sent, so that the client can ask for another one at once.
            rest = (!is_last(&piece)).then_some(backup);
            match timeout(patience, sender.send(piece)).await {
                Ok(Ok(())) => {}
                // The client has closed the connection.
                Ok(Err(_)) => return,
                Err(_) => {
                    crate::log::warn!(?patience, "a client has stopped reading its backup and is cut off");
                    return;
                }
            }
        }
    });
    stream::unfold(Some(receiver), |receiver| async move {
        let mut receiver = receiver?;
        let piece = receiver.recv().await.unwrap_or_else(|| Err(io::Error::other("the backup was cut off")));
        let rest = (!is_last(&piece)).then_some(receiver);
        Some((piece, rest))
    })
}

fn is_last(piece: &io::Result<Bytes>) -> bool {
    piece.as_ref().map_or(true, |piece| piece.len() < PIECE_BYTES)
}

fn next_chunk(backup: &mut BackupStream) -> io::Result<Bytes> {
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    backup.take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
    Ok(piece.into())
}

/// Responds with 503 and `overloaded` while another backup is made. Otherwise responds as the wrapped error does.
impl ResponseError for TakeBackupError {
    fn status_code(&self) -> StatusCode {
        match self {
            Self::InProgress {} | Self::NothingApplied {} => StatusCode::SERVICE_UNAVAILABLE,
            Self::Read(error) => error.status_code(),
            Self::Snapshot(error) => error.status_code(),
        }
    }

    fn error_response(&self) -> HttpResponse<BoxBody> {
        let unavailable = |error: ErrorCode, leader: Option<NodeId>| {
            let body =
                json!({ "error": error, "maybe_applied": false, "leader_id": leader, "detail": self.to_string() });
            HttpResponse::build(self.status_code()).json(body)
        };
        match self {
            Self::InProgress {} => unavailable(ErrorCode::Overloaded, None),
            Self::NothingApplied {} => unavailable(ErrorCode::NoLeader, None),
            Self::Read(ReadError::NoLeader { leader, .. }) => unavailable(ErrorCode::NoLeader, *leader),
            Self::Read(ReadError::TimedOut {}) => unavailable(ErrorCode::Timeout, None),
            Self::Read(error) => error.error_response(),
            Self::Snapshot(error) => error.error_response(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::StreamExt;
    use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, SnapshotMeta, Term};
    use tokio::sync::Semaphore;

    use super::*;
    use crate::backup::Backup;
    use crate::state_machine::snapshots::SnapshotStore;

    /// Returns a backup with a state of this size, and the semaphore that lets a node make one at a time.
    fn backup(bytes: usize) -> (Backup, Arc<Semaphore>) {
        let position = LogPosition::new(Term::new(1), LogIndex::new(5));
        let configuration = Configuration::of_voters([(1.into(), "a:1")]);
        let meta = SnapshotMeta { position, configuration, configured_at: LogPosition::ZERO };
        let store = SnapshotStore::in_memory(GroupId::new(1));
        let snapshot = store.write(&meta, |out| out.write_all(&vec![7; bytes])).expect("there is room");
        let turns = Arc::new(Semaphore::new(1));
        let turn = Arc::clone(&turns).try_acquire_owned().expect("it is free");
        (Backup::new("shop", None, snapshot, false, turn), turns)
    }

    async fn length(pieces: impl Stream<Item = io::Result<Bytes>>) -> u64 {
        pieces.fold(0, |sum, piece| async move { sum + piece.expect("it is readable").len() as u64 }).await
    }

    #[actix_rt::test]
    async fn client_that_reads_gets_every_byte() {
        for bytes in [10, PIECE_BYTES * 5] {
            let (backup, _) = backup(bytes);
            let size_bytes = backup.info().size_bytes;
            assert_eq!(length(backup_chunks(backup.into(), PIECE_TIMEOUT)).await, size_bytes);
        }
    }

    #[actix_rt::test]
    async fn stalled_client_blocks_no_other_backup() {
        let (backup, turns) = backup(PIECE_BYTES * 5);
        let pieces = backup_chunks(backup.into(), Duration::from_millis(1));
        let _next = turns.acquire().await.expect("it is never closed");
        assert!(
            pieces.collect::<Vec<_>>().await.last().is_some_and(Result::is_err),
            "the client notices that the rest is missing"
        );
    }
}
