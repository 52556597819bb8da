//! Reads a stored state as the type that a migration takes, and refuses to leave a stored value behind.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde::de::DeserializeOwned;

use super::dropped_feeds::noting_feeds;
use super::panics::catch_panic;
use crate::encoding::decode;
use crate::encoding::skipped::{Unread, while_surveying};
use crate::encoding::survey::Survey;

/// Maximum number of fields that a message names.
const NAMED_MAX: usize = 5;

/// Saves a value of an old type again.
pub(crate) type WriteOld<Old> = fn(&mut Old, &mut dyn Write) -> io::Result<()>;

/// A stored state of an earlier schema, without its prefix.
#[derive(Debug, Clone, Copy)]
pub struct OldState<'a>(pub(crate) &'a [u8]);

impl OldState<'_> {
    /// `write`: `None` if the old type does not implement `Serialize`.
    pub(crate) fn read<Old: DeserializeOwned + Send>(self, write: Option<WriteOld<Old>>) -> Result<Old, String> {
        let (old, unread) = Unread::during(|| noting_feeds(|| decode::<Old>(self.0)));
        let mut old = old.map_err(|error| format!("its old type cannot read the state ({error})"))?;
        if unread.is_empty() {
            return Ok(old);
        }
        let lost = match write {
            Some(write) => {
                let mut again = Vec::new();
                let read = |saved: &[u8]| decode::<Old>(saved).map(drop).map_err(io::Error::other);
                let surveyed = write(&mut old, &mut again).and_then(|()| self.survey(&again, &read, &unread));
                surveyed.map_err(|error| format!("its old type cannot be saved and read again ({error})"))?
            }
            None if unread.skipped.is_empty() => return Err(NEEDS_SERIALIZE.to_owned()),
            None => unread.skipped,
        };
        if lost.is_empty() { Ok(old) } else { Err(describe_unread(&lost)) }
    }

    /// Returns the stored fields whose values are missing in `again`, which the old type has saved.
    pub(crate) fn survey(
        self,
        again: &[u8],
        read: &dyn Fn(&[u8]) -> io::Result<()>,
        unread: &Unread,
    ) -> io::Result<BTreeSet<String>> {
        let show = |survey: &mut Survey, saved| {
            Unread::during(|| while_surveying(survey, || catch_panic(|| read(saved)))).0.flatten()
        };
        let mut survey = Survey::default();
        show(&mut survey, self.0)?;
        survey.begin_saved_again();
        show(&mut survey, again)?;
        Ok(survey.finish(&unread.skipped).fields)
    }
}

const NEEDS_SERIALIZE: &str = "its old type has a part with `flatten`, `tag` or `untagged`, where serde skips stored values unseen. \
    Derive Serialize for that type too, so that the library can check it";

/// Returns the first of these fields, for a message.
pub(crate) fn name_fields(fields: &BTreeSet<String>) -> String {
    Vec::from_iter(fields.iter().take(NAMED_MAX).map(|field| format!("`{field}`"))).join(", ")
}

fn describe_unread(fields: &BTreeSet<String>) -> String {
    let names = name_fields(fields);
    format!(
        "its old type does not read the stored values of {names}. Give it each stored field with its stored type. To delete the values \
         of a field, read it, and leave it out of the new state"
    )
}
