//! Tests that size does not decide what a type can borrow, and that types which borrow nothing cost a stream no memory.

use std::collections::BTreeMap;
use std::fmt;
use std::io::BufReader;

use bytes::Bytes;
use serde::de::{DeserializeOwned, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::reader::Reader;
use super::tokens::{Dialect, Loans, Tokens};
use super::{check, read_state, write_state};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Mail(String);

impl<'de> Deserialize<'de> for Mail {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        <&str>::deserialize(input).map(|text| Self(text.to_owned()))
    }
}

#[derive(Debug, Clone, PartialEq)]
struct Photo(Vec<u8>);

impl Serialize for Photo {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Photo {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(input).map(|bytes| Self(bytes.to_vec()))
    }
}

/// Its visitor asks for any value, and takes only borrowed text.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Length(String);

impl<'de> Deserialize<'de> for Length {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        struct OnlyBorrowed;
        impl<'de> Visitor<'de> for OnlyBorrowed {
            type Value = usize;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("borrowed text")
            }

            fn visit_borrowed_str<E>(self, text: &'de str) -> Result<usize, E> {
                Ok(text.len())
            }
        }
        input.deserialize_any(OnlyBorrowed).map(|length| Self("x".repeat(length)))
    }
}

fn mail(number: usize) -> Mail {
    Mail(format!("{number}@example.org{}", " ".repeat(number % 100)))
}

/// Saves and loads the value alone, and behind so much other data that it is streamed.
#[track_caller]
fn assert_any_size_loads<T: Serialize + DeserializeOwned + PartialEq + Clone + Send + 'static>(value: T) {
    for padding in [0, 200_000] {
        let mut state = ("p".repeat(padding), value.clone());
        let mut saved = Vec::new();
        write_state(&mut state, &mut saved).unwrap();
        assert!(read_state::<(String, T)>(&mut saved.as_slice()).unwrap() == state, "behind {padding} bytes");
        check::<(String, T)>(&mut saved.as_slice()).unwrap();
    }
}

#[test]
fn large_state_lends_text_and_bytes() {
    assert_any_size_loads(Vec::from_iter((0..5_000).map(mail)));
    assert_any_size_loads(BTreeMap::from_iter((0..5_000).map(|number| (mail(number), mail(number % 7)))));
    assert_any_size_loads([0, 1, 65, 8_192, 8_193, 300_000, 3].map(|length| Photo(vec![length as u8; length])));
    assert_any_size_loads((Mail(String::new()), Mail("m".repeat(100_000)), Length("xxx".to_owned())));
}

#[test]
fn large_state_lends_text_to_values_that_serde_buffers() {
    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        User { mail: Mail, photo: Photo },
    }
    /// Without a loan, the first variant would load as the second one, and no check would notice.
    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Mail(Mail),
        Other(String),
    }
    #[derive(Clone, PartialEq, Serialize, Deserialize)]
    struct Flat {
        id: u8,
        #[serde(flatten)]
        aliases: BTreeMap<Mail, Mail>,
    }
    assert_any_size_loads(Tagged::User { mail: mail(1), photo: Photo(vec![1, 2]) });
    assert_any_size_loads(Untagged::Mail(mail(2)));
    assert_any_size_loads(Flat { id: 1, aliases: BTreeMap::from([(mail(3), mail(4))]) });
}

/// Returns how many bytes a stream keeps while this value is read from it.
fn kept_bytes<T: Serialize + DeserializeOwned + PartialEq + Send>(mut value: T) -> usize {
    let mut saved = Vec::new();
    let mut loans = Loans::default();
    write_state(&mut value, &mut saved).unwrap();
    let mut input = saved.as_slice();
    let tokens = Tokens::from_stream(BufReader::new(&mut input), Dialect::Plain, 0).with_loans(&mut loans);
    assert!(T::deserialize(&mut Reader::<true>(tokens)).unwrap() == value);
    loans.size_bytes()
}

#[test]
fn stream_keeps_nothing_for_ordinary_types() {
    #[derive(PartialEq, Serialize, Deserialize)]
    enum Ordinary {
        Empty,
        Full { text: String, boxed: Box<str>, bytes: Bytes, list: Vec<u8>, letter: char, path: std::path::PathBuf },
    }
    let full = |number: usize| {
        let Mail(text) = mail(number);
        let bytes = Bytes::from(text.clone());
        let list = text.clone().into_bytes();
        Ordinary::Full { boxed: text.as_str().into(), path: text.as_str().into(), text, bytes, list, letter: 'x' }
    };
    let state = BTreeMap::from_iter((0..2_000).map(|number| (mail(number).0, (Ordinary::Empty, full(number)))));
    assert_eq!(kept_bytes(state), 0);
    let document = |number| serde_json::json!({ mail(number).0: [mail(number).0, { "name": mail(number).0 }] });
    assert_eq!(kept_bytes(Vec::from_iter((0..2_000).map(document))), 0);
}

#[test]
fn stream_keeps_repeated_names_once() {
    #[derive(PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Event {
        Opened { account: u32, balance: u64 },
    }
    let events = Vec::from_iter((0..20_000).map(|account| Event::Opened { account, balance: 0 }));
    assert_eq!(kept_bytes(events), 64 << 10);
}
