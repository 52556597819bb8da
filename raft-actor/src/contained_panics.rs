//! Catches the panics in the user's code that fail only one request, job or snapshot, and lets a panic hook recognize them.
//!
//! A hook runs before the panic is caught, and may end the process. So it has to learn beforehand that the node survives this panic.

use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::task::Poll;
use std::thread;

thread_local! {
    static IS_CONTAINING: Cell<bool> = const { Cell::new(false) };
}

/// Whether a member has started with `pass_panics_to_hook`. That holds for the whole process, because a process has only one hook.
static HOOK_WANTS_ALL: AtomicBool = AtomicBool::new(false);

/// Runs `work` and catches its panic, which the caller turns into an error. Meanwhile, [`is_panic_for_hook`] returns `false`.
///
/// # Errors
/// If `work` panics. The error is the payload of the panic.
#[inline]
pub fn contain_panic<T>(work: impl FnOnce() -> T) -> thread::Result<T> {
    let was_containing = set_containing(true);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    set_containing(was_containing);
    outcome
}

/// Like [`contain_panic`], for each poll of a future.
///
/// # Errors
/// If the future panics. The error is the payload of the panic.
pub async fn contain_panic_in_future<T>(future: impl Future<Output = T>) -> thread::Result<T> {
    let mut future = pin!(future);
    poll_fn(|cx| match contain_panic(|| future.as_mut().poll(cx)) {
        Ok(poll) => poll.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
    .await
}

#[inline]
fn set_containing(is_containing: bool) -> bool {
    IS_CONTAINING.replace(is_containing)
}

/// Tells a panic hook whether to pass the present panic on to the program's own hook, which may end the process. That is not so
/// for a [contained](contain_panic) panic, unless the program has [asked for those](crate::HostBuilder::pass_panics_to_hook).
pub fn is_panic_for_hook() -> bool {
    let is_contained = IS_CONTAINING.get() && cfg!(panic = "unwind");
    !is_contained || HOOK_WANTS_ALL.load(Ordering::Relaxed)
}

pub(crate) fn pass_all_to_hook() {
    HOOK_WANTS_ALL.store(true, Ordering::Relaxed);
}

/// Puts a filter before the present panic hook, which then gets only the panics for which `passes_on` returns `true`.
pub(crate) fn filter_hook(passes_on: fn(&PanicHookInfo<'_>) -> bool) {
    // If two threads took the hook at once, one of them would get the default hook, and the program's would be lost.
    static REPLACING: Mutex<()> = Mutex::new(());
    let _replacing = REPLACING.lock().unwrap_or_else(PoisonError::into_inner);
    let earlier = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if passes_on(info) {
            earlier(info);
        }
    }));
}
