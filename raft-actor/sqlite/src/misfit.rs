//! Why a row does not fit its type. The text of a decoder may quote a stored value, so callers get another text.

use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};

use serde::de;

/// The error of the library's decoder of rows.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{whole}")]
pub(crate) struct Misfit {
    /// With the decoder's words. A function may store this text, so changing it is a changed rule.
    pub(crate) whole: String,
    /// Without any value.
    public: String,
}

impl Misfit {
    /// Returns the error for a text that holds no value.
    pub(crate) fn of_shape(text: impl Into<String>) -> Self {
        let whole = text.into();
        Self { public: whole.clone(), whole }
    }

    /// Adds the same words, which hold no value, to both texts.
    pub(crate) fn explained(self, explain: impl Fn(&str) -> String) -> Self {
        Self { whole: explain(&self.whole), public: explain(&self.public) }
    }

    /// Returns the text for the caller, and logs what that leaves out.
    pub(crate) fn report(self) -> String {
        if self.whole != self.public {
            crate::log::warn!("a row does not fit its type: {}", self.whole);
        }
        self.public
    }

    /// Returns whether the encoded error of a function holds words of the decoder.
    pub(crate) fn is_quoted_in(&self, encoded: &[u8]) -> bool {
        self.whole != self.public && encoded.windows(self.whole.len()).any(|part| part == self.whole.as_bytes())
    }
}

impl de::Error for Misfit {
    fn custom<T: Display>(message: T) -> Self {
        Self { whole: message.to_string(), public: "a value does not fit its type; the log says why".to_owned() }
    }

    fn missing_field(field: &'static str) -> Self {
        Self::of_shape(format!("missing field `{field}`"))
    }
}

/// The last misfit among the rows that one call of a function has read. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct LastMisfit(Arc<Mutex<Option<Misfit>>>);

impl LastMisfit {
    pub(crate) fn set(&self, misfit: Misfit) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(misfit);
    }

    pub(crate) fn take(&self) -> Option<Misfit> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
