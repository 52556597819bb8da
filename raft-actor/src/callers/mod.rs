//! Callers that wait for an answer, and the errors that they can get.
//!
//! A caller waits in a slot of a [`SlotPage`](slots::SlotPage). The node is responsible for it as part of a [`WaitingCallers`],
//! without knowing the type of the request. The state machine's actor gets the right to answer it as part of an
//! [`AnswerSink`]. The first of them to act settles the slot. When either is dropped, it fails the callers that are left,
//! so that no caller waits for ever.

mod answers;
mod barrier;
mod cannot_apply;
mod error;
mod error_code;
mod failure;
pub(crate) mod incoming_callers;
mod lent_capacity;
mod membership_error;
pub(crate) mod observation;
pub(crate) mod permits;
mod refusal;
mod request;
mod slot_range;
pub(crate) mod slots;
mod snapshot_error;
mod stop_reason;
mod transfer_error;
mod unreadable;
mod waiting;

pub use cannot_apply::{Fault, FaultCause};
pub use error::{ReadError, WriteError};
pub use error_code::ErrorCode;
pub use membership_error::MembershipError;
pub use permits::QueueLimits;
pub use snapshot_error::TakeSnapshotError;
pub use stop_reason::StopReason;
pub(crate) use stop_reason::second_founding_message;
pub use transfer_error::TransferError;
pub use unreadable::UNSENDABLE_ANSWER;

pub(crate) use answers::{AnswerSink, SingleCaller};
pub(crate) use barrier::ReadBarrier;
pub(crate) use failure::{DEFAULT_TIMEOUT, Failure};
pub(crate) use refusal::Refusal;
pub(crate) use request::RequestKind;
pub(crate) use slot_range::ReplySink;
pub(crate) use unreadable::advise_on_decoder_error;
pub(crate) use waiting::WaitingCallers;
