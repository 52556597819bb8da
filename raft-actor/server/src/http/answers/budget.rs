//! The bytes that all large answers share while they wait for their readers.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use actix_web::HttpRequest;
use raft_actor::web::Metrics;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of pages of feeds that are being read. A full page has about 1 MiB.
const PAGE_READS_MAX: usize = 24;
/// A watch's claim of at most this many bytes has a share of its own, so that it waits behind no reader of large pages.
pub(crate) const SMALL_WATCH_BYTES_MAX: usize = 256 << 10;
const SMALL_WATCHES_BYTES: usize = 8 << 20;

/// A part of the budget. Each kind of answer has its own, so that readers who stall on one kind delay no other kind.
#[derive(Debug, Clone, Copy)]
pub enum Share {
    /// One value, in the answer to a read or a write: 96 MiB.
    Values,
    /// Lists of many values: 80 MiB.
    Listings,
    /// Streams of changes: 32 MiB for large pages, and 8 MiB for small ones. Further 24 MiB are for the [pages that are being read](AnswerBudget::page_read).
    Watches,
    /// All other answers, such as the page: 16 MiB.
    Others,
}

impl Share {
    const ALL: [Self; 4] = [Self::Values, Self::Listings, Self::Watches, Self::Others];

    fn bytes(self) -> u32 {
        match self {
            Self::Values => 96 << 20,
            Self::Listings => 80 << 20,
            Self::Watches => 32 << 20,
            Self::Others => 16 << 20,
        }
    }

    /// Returns how much an answer needs of this share. One that is larger than the share takes all of it.
    fn permits_for(self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes())
    }
}

/// The budget for the answers of one node, and its counts for the metrics. Clones share them.
#[derive(Clone)]
pub struct AnswerBudget {
    shares: [Arc<Semaphore>; Share::ALL.len()],
    small_watches: Arc<Semaphore>,
    watch_turn: Arc<Semaphore>,
    page_reads: Arc<Semaphore>,
    waiting_bytes: Arc<AtomicU64>,
    open_watches: Arc<AtomicU64>,
}

impl Default for AnswerBudget {
    fn default() -> Self {
        let shares = Share::ALL.map(|share| Arc::new(Semaphore::new(share.bytes() as usize)));
        Self {
            shares,
            small_watches: Arc::new(Semaphore::new(SMALL_WATCHES_BYTES)),
            watch_turn: Arc::new(Semaphore::new(1)),
            page_reads: Arc::new(Semaphore::new(PAGE_READS_MAX)),
            waiting_bytes: Arc::default(),
            open_watches: Arc::default(),
        }
    }
}

/// Bytes of the budget. Dropping the claim returns them.
pub struct Claim {
    permit: OwnedSemaphorePermit,
    counted: Counted,
}

impl Claim {
    pub(crate) fn bytes(&self) -> usize {
        self.permit.num_permits()
    }

    /// Returns all but this many bytes to the budget.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let surplus = self.permit.num_permits().saturating_sub(bytes);
        drop(self.permit.split(surplus));
        self.counted = Counted::new(&self.counted.0, self.permit.num_permits() as u64);
    }
}

/// An amount that a gauge includes until this is dropped.
pub struct Counted(Arc<AtomicU64>, u64);

impl Counted {
    fn new(gauge: &Arc<AtomicU64>, amount: u64) -> Self {
        gauge.fetch_add(amount, Relaxed);
        Self(Arc::clone(gauge), amount)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Relaxed);
    }
}

impl AnswerBudget {
    /// Returns the budget of the node. In an application that uses the routes without one, each request has its own.
    pub fn of(http: &HttpRequest) -> Self {
        http.app_data::<Self>().cloned().unwrap_or_default()
    }

    /// Returns whether a share has this many bytes left.
    pub fn has_room(&self, share: Share, bytes: usize) -> bool {
        self.room_for(share, bytes).available_permits() >= bytes
    }

    /// Claims bytes if there is room now. An `earlier` claim of the same share is used if it is large enough.
    pub fn try_claim(&self, share: Share, bytes: usize, earlier: Option<Claim>) -> Option<Claim> {
        let permits = share.permits_for(bytes);
        earlier.filter(|claim| claim.permit.num_permits() >= permits as usize).or_else(|| {
            let permit = Arc::clone(self.room_for(share, bytes)).try_acquire_many_owned(permits);
            permit.ok().map(|permit| self.count(permit))
        })
    }

    /// Waits until there is room. Requests get it in the order in which they have asked.
    pub async fn claim(&self, share: Share, bytes: usize) -> Claim {
        let permit = Arc::clone(self.room_for(share, bytes)).acquire_many_owned(share.permits_for(bytes));
        self.count(permit.await.expect("the semaphore is never closed"))
    }

    /// Returns whether a watch's claim is of the share for small pages.
    pub(crate) fn is_small(&self, claim: &Claim) -> bool {
        Arc::ptr_eq(claim.permit.semaphore(), &self.small_watches)
    }

    fn room_for(&self, share: Share, bytes: usize) -> &Arc<Semaphore> {
        let is_small_watch = matches!(share, Share::Watches) && bytes <= SMALL_WATCH_BYTES_MAX;
        if is_small_watch { &self.small_watches } else { &self.shares[share as usize] }
    }

    fn count(&self, permit: OwnedSemaphorePermit) -> Claim {
        Claim { counted: Counted::new(&self.waiting_bytes, permit.num_permits() as u64), permit }
    }

    /// Waits until a request may read a page of a feed, whose size it cannot know before. Keep the permit until you have dropped the page,
    /// or have a claim for it.
    pub async fn page_read(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.page_reads).acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Waits for the turn to encode a large page of changes.
    pub async fn watch_turn(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.watch_turn).acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Counts a watch as open.
    pub fn open_watch(&self) -> Counted {
        Counted::new(&self.open_watches, 1)
    }

    pub(crate) fn open_watches(&self) -> u64 {
        self.open_watches.load(Relaxed)
    }

    /// Returns the bytes of all claims.
    pub fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes.load(Relaxed)
    }

    /// Adds the claimed bytes and the number of watches.
    pub fn add_metrics(&self, metrics: &mut Metrics) {
        metrics.gauge("raft_http_watches", "Watches that are open.", self.open_watches());
        metrics.gauge(
            "raft_http_waiting_answer_bytes",
            "Bytes of large answers that wait for their readers.",
            self.waiting_bytes(),
        );
    }
}
