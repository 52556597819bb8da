//! Keeps the memory of answers bounded while they wait for their readers.
//!
//! Unread answers of more than 64 KiB share a budget of 256 MiB, of which each kind of answer has its own [`Share`]. Health checks do not
//! count, nor do `/raft/events` and backups, which are sent in small pieces.
//!
//! The server sends every long answer in small pieces, and closes the connection of a reader that has stopped. It refuses a large
//! answer with 503 if [`Share::Others`] is used up. A route that would rather wait claims its bytes before it builds the answer:
//!
//! ```
//! use actix_web::{HttpRequest, HttpResponse};
//! use raft_actor_server::http::answers::{AnswerBudget, Share};
//!
//! async fn export(http: HttpRequest) -> HttpResponse {
//!     let claim = AnswerBudget::of(&http).claim(Share::Listings, 8 << 20).await;
//!     let mut response = HttpResponse::Ok().body(vec![0; 8 << 20]);
//!     response.extensions_mut().insert(claim); // the server drops it when the body is sent
//!     response
//! }
//! ```

mod budget;
mod paced_body;

pub(crate) use budget::SMALL_WATCH_BYTES_MAX;
pub use budget::{AnswerBudget, Claim, Counted, Share};
pub use paced_body::{PIECE_BYTES, UNCOUNTED_BYTES};
pub(super) use paced_body::{is_long, pace};
