//! Large stacks, for deeply nested values. Each level uses a piece of the stack, in a debug build several
//! kilobytes.

use std::io;
use std::panic::resume_unwind;
use std::thread::{Builder, Scope, ScopedJoinHandle};

/// Size of the stack. The system only provides memory for the part that is used. A debug build uses up to five
/// kilobytes for each level that it decodes.
const LARGE_STACK_BYTES: usize = 128 << 20;

/// Runs `work` on a stack that is large enough for every value that is not refused.
pub(super) fn on_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    let mut result = None;
    run(Box::new(|| result = Some(work())))?;
    Ok(result.expect("the work is done"))
}

/// Switches this thread to a second stack, which it keeps for the next value. To start a thread for each value would take
/// much longer than decoding it, and a node decodes thousands of forwarded commands between two heartbeats.
#[cfg(any(target_arch = "x86_64", all(unix, target_arch = "aarch64")))]
fn run(work: Box<dyn FnOnce() + Send + '_>) -> io::Result<()> {
    use corosensei::stack::DefaultStack;
    thread_local! {
        static STACK: std::cell::Cell<Option<DefaultStack>> = const { std::cell::Cell::new(None) };
    }
    let kept = STACK.try_with(std::cell::Cell::take).ok().flatten();
    let mut stack = kept.map_or_else(|| DefaultStack::new(LARGE_STACK_BYTES), Ok)?;
    corosensei::on_stack(&mut stack, work);
    // This fails only while the thread ends.
    let _ = STACK.try_with(|kept| kept.set(Some(stack)));
    Ok(())
}

/// Starts a thread, because stacks cannot be switched on this platform.
#[cfg(not(any(target_arch = "x86_64", all(unix, target_arch = "aarch64"))))]
fn run(work: Box<dyn FnOnce() + Send + '_>) -> io::Result<()> {
    std::thread::scope(|scope| {
        join(spawn_with_large_stack(scope, work)?);
        Ok(())
    })
}

/// Starts a thread with a large stack.
pub(super) fn spawn_with_large_stack<'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: Box<dyn FnOnce() + Send + 'scope>,
) -> io::Result<ScopedJoinHandle<'scope, ()>> {
    Builder::new().name("raft-deep".to_owned()).stack_size(LARGE_STACK_BYTES).spawn_scoped(scope, work)
}

/// Waits until a thread has ended. If it panicked, the panic continues here.
pub(super) fn join(thread: ScopedJoinHandle<'_, ()>) {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic));
}

#[cfg(all(test, any(target_arch = "x86_64", all(unix, target_arch = "aarch64"))))]
mod tests {
    use std::thread::current;

    use super::*;

    #[test]
    fn deep_work_starts_no_thread_and_survives_a_panic() {
        assert!(std::panic::catch_unwind(|| on_large_stack(|| panic!("in the user's code"))).is_err());
        let nested = on_large_stack(|| on_large_stack(|| current().id()));
        assert_eq!(nested.flatten().expect("there are stacks"), current().id());
    }
}
