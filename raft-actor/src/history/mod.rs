//! What keeps the history that a restore or a recovery begins apart from the old one: higher terms and indexes, and a
//! record of the indexes that were left behind.

mod id;
mod index_gaps;
mod new_term_and_index;

pub use id::HistoryId;
pub(crate) use index_gaps::IndexGaps;
pub(crate) use new_term_and_index::{
    INDEXES_PER_TERM, TERMS_APART, first_index_of, index_above, restore_index_at, term_above,
};
