//! An answer of a node, as a type and as the JSON that has arrived.

use std::ops::Deref;

use serde::de::{Deserialize, DeserializeOwned, Deserializer, Error};
use serde_json::{Map, Value};

/// Commands decide by the type. `--json` prints the JSON, so it passes on the fields of a newer node.
#[derive(Debug, Clone)]
pub(super) struct Received<T> {
    typed: T,
    json: Value,
}

impl<T> Received<T> {
    pub(super) fn json(&self) -> Value {
        self.json.clone()
    }

    /// Sets a field for `--json`.
    pub(super) fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.json[field] = value.into();
        self
    }
}

impl<T> Deref for Received<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.typed
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Take only an object, because serde would also read a struct from a list.
        let json = Value::Object(Map::deserialize(deserializer)?);
        Ok(Self { typed: T::deserialize(&json).map_err(D::Error::custom)?, json })
    }
}
