//! What the packages on top of this one use: the entities, SQLite, the server and the simulator. Few applications need any of it.
//!
//! A state machine that wraps or contains others passes on their [`Hooks`], and uses the [`Nesting`] of its context. A client that
//! wraps another passes on its [`DeliveryHost`]. A program with a command line names its options for each [`Remedy`]. A server and its
//! clients share the [`ErrorCode`]s of HTTP responses.
//!
//! ```
//! use raft_actor::{extension::Hooks, prelude::*};
//! # #[derive(Clone, serde::Serialize, serde::Deserialize)]
//! struct Mailer(Outbox<String>);
//!
//! impl StateMachine for Mailer {
//!     const HOOKS: Hooks<Self> = {
//!         let mut hooks = Hooks::<Self>::DEFAULT;
//!         hooks.report_backlog = |mailer, ctx, backlog| mailer.0.report("mails", ctx, backlog);
//!         hooks
//!     };
//! #   type Command = (); type Response = (); type Query = (); type Answer = ();
//! #   fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}
//! #   fn query(&self, (): ()) {}
//! }
//! ```

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::busy_poll::gathering::gather_requests;
pub use crate::callers::ErrorCode;
pub use crate::client::delivery::{DeliveryHost, HostedJob, Workers};
pub use crate::contained_panics::{contain_panic, contain_panic_in_future, is_panic_for_hook};
use crate::encoding;
use crate::encoding::skipped::Unread;
use crate::host::HostBuilder;
pub use crate::remedy::Remedy;
use crate::remote::{Malformed, encode_request};
pub use crate::state_machine::apply_span::ApplySpan;
pub use crate::state_machine::backlog::Backlog;
pub use crate::state_machine::date_and_random::DateAndSeed;
pub use crate::state_machine::hooks::{Declaration, Hooks};
pub use crate::state_machine::key_table::{FirstUse, KeyTable};
pub use crate::state_machine::nesting::Nesting;
use crate::state_machine::old_state::{OldState, name_fields};
pub use crate::state_machine::query_context::{date_of, with_date};
pub use crate::state_machine::rollback::Rollback;
pub use crate::state_machine::variants::is_unknown_variant;

/// Lets a host for development go on after any edit of the rules, as the command `dev` of a service does. Where a member would refuse
/// its replay of the log, it warns instead. **The results of past commands then change, and the members may differ.** A member that can
/// keep its results by the state of a clean stop still does so.
pub fn accept_any_replay(mut host: HostBuilder) -> HostBuilder {
    host.member.accepts_any_replay = true;
    host
}

/// Marks the present value of [`snapshot_every`](HostBuilder::snapshot_every) as the default of a command line. The user has not chosen
/// it, so it does not turn off the snapshots of a quiet node.
pub fn mark_snapshot_every_as_default(mut host: HostBuilder) -> HostBuilder {
    host.member.builds.is_snapshot_interval_chosen = Some(false);
    host
}

/// Encodes a value that a command carries as binary data. An idempotency key and the command `log` then see the value, not its bytes.
///
/// # Errors
/// If the value cannot be encoded, or cannot be decoded again.
pub fn nest<T: Serialize + DeserializeOwned + Send>(mut value: T) -> Result<Bytes, Malformed> {
    let hash = encoding::hash_command(&mut value).map_err(|_| Malformed)?;
    Ok([encoding::NESTED, &hash.to_le_bytes(), &encode_request(value)?].concat().into())
}

/// Decodes a stored value, and checks that its type drops none of the stored fields. `encode` saves the decoded value again.
///
/// # Errors
/// The error of `decode`, or a message that names the dropped fields.
pub fn decode_without_loss<T>(
    stored: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, String>,
    encode: impl Fn(&T) -> Result<Bytes, Malformed>,
) -> Result<T, String> {
    let (decoded, unread) = Unread::during(|| decode(stored));
    let decoded = decoded?;
    if unread.is_empty() {
        return Ok(decoded);
    }
    let again = encode(&decoded).map_err(|error| format!("it cannot save the value again ({error})"))?;
    let read = |saved: &[u8]| decode(saved).map(drop).map_err(std::io::Error::other);
    let dropped = OldState(stored).survey(&again, &read, &unread).map_err(|error| error.to_string())?;
    if dropped.is_empty() {
        return Ok(decoded);
    }
    let names = name_fields(&dropped);
    Err(format!(
        "it would drop the stored values of {names}. Keep the stored name of a field that was moved or renamed"
    ))
}

/// Returns whether a value can be encoded in at most this many bytes. It stops at that size, so a large value costs little.
pub fn is_encoded_size_at_most(value: &impl Serialize, bytes_max: usize) -> bool {
    encoding::is_encoded_size_at_most(value, bytes_max)
}

/// Returns the encoded value in what [`nest`] has returned.
pub fn nested(data: &[u8]) -> Option<&[u8]> {
    encoding::split_nested(data).map(|(_, encoded)| encoded)
}

/// Returns the name of a `HashMap` or a `HashSet` among the parts of this type. Its order differs each time that it is decoded.
pub fn hash_table_within<T: DeserializeOwned>() -> Option<&'static str> {
    crate::attributes::hash_table_within::<T>()
}
