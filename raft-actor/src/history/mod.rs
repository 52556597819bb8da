//! What keeps the history that a restore or a recovery begins apart from the old one: higher terms and indexes, and a
//! record of the indexes that were left behind.

mod index_gaps;
mod new_term_and_index;

pub(crate) use index_gaps::IndexGaps;
pub(crate) use new_term_and_index::{TERMS_APART, first_index_of, index_above, restore_index_at, term_above};
