//! Waits for a condition of which no event tells.

use std::panic::Location;
use std::time::{Duration, Instant};

/// How long a test waits for something that must happen. The limit is generous, because the machine may be busy.
pub const DEADLINE: Duration = Duration::from_secs(60);
const USUAL: Patience = Patience { limit: DEADLINE, pause: Duration::from_millis(10) };

/// How long and how often a condition is checked.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// How long to wait in all.
    pub limit: Duration,
    /// How long to wait between two checks.
    pub pause: Duration,
}

impl Patience {
    /// Calls `check` until it returns a value, or the limit has passed.
    pub fn poll<T>(self, mut check: impl FnMut() -> Option<T>) -> Option<T> {
        let give_up = Instant::now() + self.limit;
        loop {
            let found = check();
            if found.is_some() || Instant::now() >= give_up {
                return found;
            }
            std::thread::sleep(self.pause);
        }
    }

    /// Calls `check` until it returns a value, and panics with `claim` at the limit. Also works in tokio's virtual time.
    pub async fn expect<T>(self, claim: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
        let found = tokio::time::timeout(self.limit, async {
            loop {
                match check().await {
                    Some(found) => return found,
                    None => tokio::time::sleep(self.pause).await,
                }
            }
        });
        found.await.unwrap_or_else(|_| panic!("not within {:?}: {claim}", self.limit))
    }
}

/// Calls `check` until it returns a value, for at most [`DEADLINE`].
pub fn poll<T>(check: impl FnMut() -> Option<T>) -> Option<T> {
    USUAL.poll(check)
}

/// Like [`poll`], but panics with `claim` at the deadline.
#[track_caller]
pub fn eventually<T>(claim: &str, check: impl FnMut() -> Option<T>) -> T {
    let Some(found) = poll(check) else { panic!("not within {DEADLINE:?}: {claim}") };
    found
}

/// Like [`eventually`], without blocking the thread.
pub async fn eventually_async<T>(claim: &str, check: impl AsyncFnMut() -> Option<T>) -> T {
    USUAL.expect(claim, check).await
}

/// Like [`eventually_async`], for a condition that speaks for itself. A failure names the caller's line.
#[track_caller]
pub fn wait_until(mut holds: impl FnMut() -> bool) -> impl Future<Output = ()> {
    let claim = format!("the condition at {}", Location::caller());
    async move { eventually_async(&claim, async || holds().then_some(())).await }
}
