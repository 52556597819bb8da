//! What the tests of several packages share. It depends on no package of this workspace, so each of them can use it.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "browser")]
mod browser;
#[cfg(feature = "browser")]
pub mod firefox;
pub mod fuzz;
pub mod length;
#[cfg(feature = "browser")]
pub mod tab;
pub mod tools;
#[cfg(feature = "wait")]
pub mod wait;
#[cfg(feature = "wait")]
pub mod warnings;
