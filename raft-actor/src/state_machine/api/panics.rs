//! Turns a panic in the user's code into an error.

use std::any::Any;
use std::io;

use crate::contained_panics::contain_panic;

/// Returns the message of a panic.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&'static str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("(no message)")
}

pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    contain_panic(work).map_err(|panic| io::Error::other(panic_message(&*panic).to_owned()))
}
