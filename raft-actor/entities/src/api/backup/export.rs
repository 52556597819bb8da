//! Reads the copies of the shards, page by page, and encodes them as the records of a backup.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{ready, try_join_all};
use futures_util::stream::{self, BoxStream};
use raft_actor::consensus::Time;
use raft_actor::{GroupId, LogPosition, NodeId};
use xxhash_rust::xxh3::xxh3_64;

use super::file::{Record, RecordWriter, SalvageReport};
use crate::api::admin::EntityAdmin;
use crate::protocol::batch::Assembly;
use crate::protocol::{
    AdminError, EntityError, ExportedPiece, HostRequest, PageStart, Refusal, Replica, ReplicaAnswer, ReplicaRequest,
    ShardAnswer, ShardCommand, ShardQuery, UNEXPECTED,
};
use crate::routing::NOT_YET_PAUSE;
use crate::routing::host_requests::NoAnswer;
use crate::shard::cut::COPY_LIFETIME;
use crate::shard::salvage::MessageNumbers;

/// Where the copy of a shard comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Leader,
    /// The state of one replica after the entry `end`, or after all that it can apply. If it `has_failed` at the next entry, it has to
    /// fail there again, because that changes its copy.
    Replica {
        host: NodeId,
        group: GroupId,
        end: Option<LogPosition>,
        has_failed: bool,
    },
    Lost,
}

pub(super) struct ReadPage {
    pub(super) bytes: Bytes,
    entities: u64,
    pub(super) next: Option<PageStart>,
    pub(super) replica: Option<Replica>,
}

/// A backup that is being read.
pub(super) struct Export {
    admin: EntityAdmin,
    /// Differs between all backups.
    id: u64,
    cut: u64,
    pub(super) sources: Vec<Source>,
    /// See `BackupCheck::hash_of_histories`.
    pub(super) history: Option<u64>,
    /// Only the copies of a salvage need a correction.
    numbers: Option<MessageNumbers>,
    /// The next shard and page. `None` after the last record.
    next: Option<(u32, PageStart)>,
    renew_at: Time,
    entities: u64,
    writer: RecordWriter,
}

impl Export {
    pub(super) fn new(admin: EntityAdmin, cut: u64, sources: Vec<Source>) -> Self {
        let id = xxh3_64(admin.router.new_session_name().as_bytes());
        let next = Some((0, PageStart::Head));
        let writer = RecordWriter::default();
        Self { admin, id, cut, sources, history: None, numbers: None, next, renew_at: Time::ZERO, entities: 0, writer }
    }

    pub(super) fn into_stream(
        mut self,
        salvage: Option<(MessageNumbers, SalvageReport)>,
    ) -> Result<BoxStream<'static, Result<Bytes, AdminError>>, AdminError> {
        let cluster = self.admin.directory().status().cluster.to_string();
        let shards = self.sources.len() as u32;
        let (numbers, salvage) = salvage.unzip();
        self.numbers = numbers;
        let begin =
            self.writer.encode(Record::Begin { cluster, shards, id: self.id, salvage, history: self.history })?;
        Ok(stream::once(ready(Ok(begin))).chain(stream::try_unfold(self, Self::next_record)).boxed())
    }

    /// Lets the shards from this one on make their copies, or keep them.
    pub(super) async fn keep_copies(&mut self, first: u32) -> Result<(), AdminError> {
        if self.admin.router.now() >= self.renew_at {
            self.renew_at = self.admin.router.now().after(COPY_LIFETIME / 10);
            let shards =
                (first..self.sources.len() as u32).filter(|shard| self.sources[*shard as usize] == Source::Leader);
            try_join_all(shards.map(|shard| self.admin.steps().command(shard, ShardCommand::Cut(self.cut)))).await?;
        }
        Ok(())
    }

    async fn next_record(mut self) -> Result<Option<(Bytes, Self)>, AdminError> {
        let Some((shard, start)) = self.next.take() else { return Ok(None) };
        let Some(&source) = self.sources.get(shard as usize) else {
            return Ok(Some((self.writer.encode(Record::End { entities: self.entities })?, self)));
        };
        self.keep_copies(shard).await?;
        let mut page = None;
        let mut next = None;
        if source != Source::Lost {
            let read = self.read_page(shard, source, start.clone()).await?;
            page = Some(read.bytes);
            next = read.next;
            self.entities += read.entities;
        }
        if start == PageStart::Head
            && let Some(numbers) = &self.numbers
        {
            page = Some(numbers.correct_head(shard, page.as_deref())?);
        }
        if next.is_none() && source == Source::Leader {
            self.admin.steps().command(shard, ShardCommand::EndCut(self.cut)).await?;
        }
        self.next = Some(next.map_or((shard + 1, PageStart::Head), |next| (shard, next)));
        Ok(Some((self.writer.encode(Record::Page { shard, page: page.ok_or(UNEXPECTED)? })?, self)))
    }

    pub(super) async fn read_page(&self, shard: u32, source: Source, start: PageStart) -> Result<ReadPage, AdminError> {
        let mut pieces = Assembly::default();
        let mut hash = None;
        let router = &self.admin.router;
        let mut pause = Duration::from_millis(1);
        let deadline = router.now().after(self.admin.timeout);
        loop {
            let Some((replica, exported)) = self.read_piece(shard, source, start.clone(), pieces.length()).await?
            else {
                if router.now() >= deadline {
                    return Err(EntityError::TimedOut { shard, maybe_applied: false }.into());
                }
                pause = (2 * pause).min(5 * NOT_YET_PAUSE);
                router.sleep(pause).await;
                continue;
            };
            if hash.replace(exported.hash).is_some_and(|before| before != exported.hash) {
                // Another member has answered, and encodes the page in another way.
                pieces = Assembly::default();
            } else if let Some(bytes) = pieces.add(exported.piece) {
                let page = ReadPage { bytes, entities: exported.entities, next: exported.next, replica };
                return if xxh3_64(&page.bytes) == exported.hash { Ok(page) } else { Err(UNEXPECTED.into()) };
            }
        }
    }

    /// Returns `None` if the page is not encoded yet.
    async fn read_piece(
        &self,
        shard: u32,
        source: Source,
        page: PageStart,
        offset: usize,
    ) -> Result<Option<(Option<Replica>, ExportedPiece)>, AdminError> {
        let EntityAdmin { router, timeout, .. } = &self.admin;
        let Source::Replica { host, group, end, has_failed } = source else {
            return match router.read(shard, ShardQuery::Export { cut: self.cut, page, offset }, *timeout).await? {
                Ok(ShardAnswer::Export(exported)) => Ok(Some((None, exported))),
                Err(Refusal::NotYet) => Ok(None),
                Err(refusal) => Err(refusal.into()),
                Ok(_) => Err(UNEXPECTED.into()),
            };
        };
        let request = ReplicaRequest {
            salvage: self.id,
            group,
            last: if has_failed { None } else { end.map(|end| end.index) },
            page,
            offset,
        };
        let answer = router.ask_host(host, HostRequest::Salvage(request), *timeout).await;
        let needs_other_build = matches!(answer, Ok(ReplicaAnswer::OfOtherBuild(_)));
        let reason = match answer {
            Ok(ReplicaAnswer::NotYet) => return Ok(None),
            Ok(ReplicaAnswer::Piece(reached, exported)) if end.is_none_or(|end| end == reached.end) => {
                return Ok(Some((Some(reached), exported)));
            }
            Ok(ReplicaAnswer::Piece(..)) => "it has changed since the salvage began; repeat that".to_owned(),
            Ok(ReplicaAnswer::Unusable(reason) | ReplicaAnswer::OfOtherBuild(reason)) => reason,
            Err(NoAnswer::OlderBuild) => return Err(AdminError::OlderBuild { host }),
            Err(NoAnswer::Silent) => return Err(AdminError::HostIsSilent { host }),
        };
        Err(AdminError::UnusableReplica { shard, host, reason: format!("{reason:.500}"), needs_other_build })
    }
}
