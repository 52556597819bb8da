//! Parses JSON requests by hand, because the code that serde derives for them would be a third of the WebAssembly
//! program that browsers load.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

/// A JSON value. Kinds that no request uses are [`Value::Other`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Number(u64),
    Text(String),
    List(Vec<Value>),
    Object(Vec<(String, Value)>),
    Other,
}

/// The fields of a JSON object that were not read yet.
#[derive(Debug)]
pub(crate) struct ObjectFields(Vec<(String, Value)>);

/// A type that can be read from JSON.
pub(crate) trait FromJson: Sized {
    /// The description of this type in error messages.
    const WHAT: &'static str;

    fn from_json(value: Value) -> Result<Self, String>;

    /// Returns the value for a missing field, or `None` if the field is required.
    fn default_if_missing() -> Option<Self> {
        None
    }

    /// Reads a value of this type from the field `name` of an object.
    fn take_field(fields: &mut ObjectFields, name: &str) -> Result<Self, String> {
        fields.take(name)
    }
}

/// Returns the two elements of a JSON list, or `None` if the value is not a list of two.
pub(crate) fn as_pair(value: Value) -> Option<[Value; 2]> {
    if let Value::List(all) = value { all.try_into().ok() } else { None }
}

impl ObjectFields {
    /// Parses a JSON object.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match serde_json::from_str(text) {
            Ok(value) => Self::of(value),
            Err(error) => Err(format!("That is no JSON: {error}.")),
        }
    }

    fn of(value: Value) -> Result<Self, String> {
        match value {
            Value::Object(fields) => Ok(Self(fields)),
            _ => Err("An object was expected: {..}.".to_owned()),
        }
    }

    /// Removes the field `name` from the JSON object and returns its value as a `T`.
    pub(crate) fn take<T: FromJson>(&mut self, name: &str) -> Result<T, String> {
        match self.find(name) {
            Some(value) => T::from_json(value).map_err(|why| field_error(name, T::WHAT, &why)),
            None => T::default_if_missing().ok_or_else(|| format!("\"{name}\" is missing.")),
        }
    }

    fn find(&mut self, name: &str) -> Option<Value> {
        let place = self.0.iter().position(|(field, _)| field == name)?;
        Some(self.0.swap_remove(place).1)
    }

    /// Fails if the JSON object has a field that was not read, and so is unknown.
    pub(crate) fn reject_unknown_fields(self) -> Result<(), String> {
        match self.0.first() {
            Some((name, _)) => Err(format!("There is no field \"{name}\" here.")),
            None => Ok(()),
        }
    }
}

fn field_error(name: &str, what: &str, why: &str) -> String {
    if why.is_empty() { format!("\"{name}\" is {what}.") } else { why.to_owned() }
}

/// Returns the error for a JSON value of the wrong type. [`ObjectFields::take`] adds the name of the field.
fn type_error<T>() -> Result<T, String> {
    Err(String::new())
}

impl FromJson for u64 {
    const WHAT: &'static str = "a whole number, not negative";

    fn from_json(value: Value) -> Result<Self, String> {
        if let Value::Number(number) = value { Ok(number) } else { type_error() }
    }
}

impl FromJson for String {
    const WHAT: &'static str = "a text";

    fn from_json(value: Value) -> Result<Self, String> {
        if let Value::Text(text) = value { Ok(text) } else { type_error() }
    }
}

impl<T: FromJson> FromJson for Vec<T> {
    const WHAT: &'static str = "a list";

    fn from_json(value: Value) -> Result<Self, String> {
        if let Value::List(all) = value { all.into_iter().map(T::from_json).collect() } else { type_error() }
    }

    fn default_if_missing() -> Option<Self> {
        Some(Self::new())
    }
}

impl FromJson for BTreeSet<u64> {
    const WHAT: &'static str = "a list of whole numbers";

    fn from_json(value: Value) -> Result<Self, String> {
        let mut set = Self::new();
        for number in Vec::from_json(value)? {
            set.insert(number);
        }
        Ok(set)
    }

    fn default_if_missing() -> Option<Self> {
        Some(Self::new())
    }
}

impl<T: FromJson> FromJson for Option<T> {
    const WHAT: &'static str = T::WHAT;

    fn from_json(value: Value) -> Result<Self, String> {
        T::from_json(value).map(Some)
    }

    fn default_if_missing() -> Option<Self> {
        Some(None)
    }
}

impl FromJson for ObjectFields {
    const WHAT: &'static str = "an object";

    fn from_json(value: Value) -> Result<Self, String> {
        Self::of(value)
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Number(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Other)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Other)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Value, E> {
        Ok(Value::Other)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Other)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(value) = all.next_element()? {
            list.push(value);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut all: A) -> Result<Value, A::Error> {
        let mut fields = Vec::new();
        while let Some(field) = all.next_entry()? {
            fields.push(field);
        }
        Ok(Value::Object(fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_field_is_read_once_and_named_in_errors() {
        let mut fields =
            ObjectFields::parse(r#"{"a":1,"b":[[2],[]],"c":-1,"d":{"e":"\u00e4"},"f":1.5}"#).expect("an object");
        assert_eq!(fields.take::<u64>("a"), Ok(1));
        assert_eq!(fields.take::<u64>("a"), Err("\"a\" is missing.".to_owned()));
        assert_eq!(fields.take::<Option<u64>>("a"), Ok(None));
        assert_eq!(fields.take::<Vec<Vec<u64>>>("b"), Ok(vec![vec![2], vec![]]));
        assert_eq!(fields.take::<u64>("c"), Err("\"c\" is a whole number, not negative.".to_owned()));
        assert_eq!(fields.take::<ObjectFields>("d").expect("an object").take::<String>("e"), Ok("ä".to_owned()));
        assert_eq!(fields.reject_unknown_fields(), Err("There is no field \"f\" here.".to_owned()));
        for text in ["", "[]", "3", "{", "{\"a\":}", "{\"a\":1}}"] {
            assert!(ObjectFields::parse(text).is_err(), "{text}");
        }
        assert!(ObjectFields::parse(&"[".repeat(100_000)).is_err(), "deep nesting is refused");
    }
}
