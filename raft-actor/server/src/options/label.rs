//! Labels of a node.

use std::str::FromStr;

/// A label in the form `NAME=VALUE`. The node checks the lengths when it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Label {
    /// The name of the label, before the `=`.
    pub(crate) name: String,
    /// The value of the label, after the `=`.
    pub(crate) value: String,
}

impl FromStr for Label {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, as in zone=b")?;
        Ok(Self { name: name.trim().to_owned(), value: value.trim().to_owned() })
    }
}
