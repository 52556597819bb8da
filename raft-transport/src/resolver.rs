//! Looks up names without blocking anything else.
//!
//! The operating system's look-up blocks the thread, for half a minute or longer if the name server does not answer. So
//! each look-up has its own thread, and no task, runtime or shutdown waits for it. There is at most one look-up for
//! each name. Callers that request the same name meanwhile share its answer.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use litemap::LiteMap;
use tokio::sync::watch;
use tokio::time::Instant;

/// Maximum number of concurrent look-ups, and so of their threads.
const LOOKUPS_MAX: usize = 32;
/// How long an answer is reused. If a look-up takes longer than its caller can wait, the caller's next attempt finds
/// the answer.
const ANSWER_LIFETIME: Duration = Duration::from_secs(5);

/// Returns the addresses of `HOST:PORT`. It may block.
type LookUpFn = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;
/// The addresses, and when they were found. An error cannot be cloned, so it is stored as its kind and text.
type LookUpResult = (Instant, Result<Vec<SocketAddr>, (io::ErrorKind, String)>);

/// Looks up names. Clones share their look-ups.
#[derive(Clone)]
pub(crate) struct Resolver {
    look_up: Arc<LookUpFn>,
    /// The look-ups by name. Each contains `None` until there is an answer.
    lookups: Arc<Mutex<LiteMap<String, watch::Receiver<Option<LookUpResult>>>>>,
}

impl Resolver {
    /// Looks up names with the operating system.
    pub(crate) fn of_system() -> Self {
        Self::from_fn(|name| name.to_socket_addrs().map(Iterator::collect))
    }

    pub(crate) fn from_fn(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self { look_up: Arc::new(look_up), lookups: Arc::default() }
    }

    /// Returns the addresses of `HOST:PORT`. It waits as long as the look-up takes. Dropping the future ends the wait,
    /// but not the look-up.
    pub(crate) async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let mut lookup = self.join_or_start_lookup(name)?;
        let answer = lookup.wait_for(Option::is_some).await;
        match answer.as_deref() {
            Ok(Some((_, Ok(addresses)))) => Ok(addresses.clone()),
            Ok(Some((_, Err((kind, text))))) => Err(io::Error::new(*kind, text.clone())),
            Ok(None) | Err(_) => Err(io::Error::other("the look-up of the name has crashed")),
        }
    }

    /// Returns the look-up of `name` that is in progress or has just ended, or starts a new one.
    fn join_or_start_lookup(&self, name: &str) -> io::Result<watch::Receiver<Option<LookUpResult>>> {
        let mut lookups = self.lookups.lock().unwrap_or_else(PoisonError::into_inner);
        lookups.retain(|_, lookup| is_usable(lookup));
        if let Some(lookup) = lookups.get(name) {
            return Ok(lookup.clone());
        }
        if lookups.values().filter(|lookup| lookup.borrow().is_none()).count() >= LOOKUPS_MAX {
            return Err(io::Error::other("too many names are being looked up; the name server does not answer"));
        }
        let (answer, lookup) = watch::channel(None);
        let look_up = Arc::clone(&self.look_up);
        let asked = name.to_owned();
        std::thread::Builder::new().name("raft-names".to_owned()).spawn(move || {
            let found = look_up(&asked).map_err(|error| (error.kind(), error.to_string()));
            answer.send_replace(Some((Instant::now(), found)));
        })?;
        lookups.insert(name.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

/// Returns whether a look-up is in progress or has recently succeeded.
fn is_usable(lookup: &watch::Receiver<Option<LookUpResult>>) -> bool {
    match &*lookup.borrow() {
        Some((at, Ok(_))) => at.elapsed() < ANSWER_LIFETIME,
        Some((_, Err(_))) => false,
        None => lookup.has_changed().is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;

    use futures_util::FutureExt;

    use super::*;

    const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7);

    /// Returns a look-up that answers each question only when the test says so, and a counter of the questions.
    fn blocking_resolver() -> (Resolver, mpsc::Sender<()>, Arc<AtomicUsize>) {
        let (answer_now, wait) = mpsc::channel::<()>();
        let wait = Mutex::new(wait);
        let asked = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&asked);
        let names = Resolver::from_fn(move |_| {
            count.fetch_add(1, Ordering::SeqCst);
            // This fails when the test has ended. Then the answer no longer matters.
            let _ = wait.lock().unwrap().recv();
            Ok(vec![ADDRESS])
        });
        (names, answer_now, asked)
    }

    /// A late answer serves the next attempt.
    #[tokio::test]
    async fn lookups_of_one_name_are_shared() {
        let (names, answer_now, asked) = blocking_resolver();
        for _ in 0..100 {
            assert!(names.resolve("a:1").now_or_never().is_none(), "it waits, and gives up");
        }
        answer_now.send(()).unwrap();
        assert_eq!(names.resolve("a:1").await.unwrap(), [ADDRESS]);
        assert_eq!(names.resolve("a:1").now_or_never().unwrap().unwrap(), [ADDRESS]);
        assert_eq!(asked.load(Ordering::SeqCst), 1);
    }

    #[test]
    fn hung_name_server_blocks_no_runtime_or_caller() {
        let (names, answer_never, _) = blocking_resolver();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async { assert!(names.resolve("a:1").now_or_never().is_none()) });
        // Dropping the runtime must not wait for the look-up, which still blocks its own thread.
        drop(runtime);
        drop(answer_never);
    }

    #[tokio::test]
    async fn concurrent_lookups_are_bounded() {
        let quick = Resolver::from_fn(|_| Ok(vec![ADDRESS]));
        for name in 0..2 * LOOKUPS_MAX {
            quick.resolve(&format!("{name}:1")).await.unwrap();
        }
        let (names, _answer_never, _) = blocking_resolver();
        for name in 0..LOOKUPS_MAX {
            assert!(names.resolve(&format!("{name}:1")).now_or_never().is_none());
        }
        assert!(names.resolve("one-more:1").now_or_never().unwrap().is_err());
    }

    #[tokio::test]
    async fn failed_lookup_is_not_cached() {
        let asked = AtomicUsize::new(0);
        let names = Resolver::from_fn(move |_| match asked.fetch_add(1, Ordering::SeqCst) {
            0 => Err(io::Error::new(io::ErrorKind::NotFound, "no such name")),
            _ => Ok(vec![ADDRESS]),
        });
        assert_eq!(names.resolve("a:1").await.unwrap_err().to_string(), "no such name");
        assert_eq!(names.resolve("a:1").await.unwrap(), [ADDRESS]);
    }
}
