#![allow(dead_code, reason = "only serde reads the fields")]

use std::net::Ipv4Addr;
use std::sync::Arc;

use serde::Deserialize;

use super::*;
use crate::Snapshot;
use crate::collections::{Feed, Outbox, StateMap, Timers};
use crate::encoding::{CommandError, encode_command};

#[derive(Clone, Default, Serialize, Deserialize)]
struct User {
    email: String,
    #[serde(skip_serializing)]
    hash: Option<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Address {
    street: String,
}

/// Returns the field for which this value is refused, and checks that a command and a state are judged alike.
fn unwritten<T: Clone + Serialize + DeserializeOwned + Send + 'static>(value: T) -> Option<String> {
    let saved = T::save(value.clone(), &mut Vec::new());
    match encode_command(value, &mut Vec::new()) {
        Ok(()) => {
            saved.unwrap();
            None
        }
        Err(CommandError::Unwritten(field)) => {
            assert_eq!(saved.unwrap_err().to_string(), field.in_state());
            Some(format!("{}.{}", field.owner, field.names.join("|")))
        }
        Err(CommandError::Unencodable(error)) => panic!("{error}"),
    }
}

#[test]
fn field_is_named_wherever_its_struct_is() {
    let user = User::default;
    let named = Some("User.hash".to_owned());
    assert_eq!(unwritten(user()), named);
    assert_eq!(unwritten(vec![user(); 100]), named);
    assert_eq!(unwritten(("ada".to_owned(), user())), named);
    assert_eq!(unwritten((Address::default(), Ipv4Addr::LOCALHOST, user())), named);
    assert_eq!(unwritten(StateMap::from([((7, Ipv4Addr::LOCALHOST), user())])), named);

    #[derive(Clone, Serialize, Deserialize)]
    enum Chain {
        Link(Box<Chain>),
        End(User),
    }
    assert_eq!(unwritten((0..40).fold(Chain::End(user()), |chain, _| Chain::Link(Box::new(chain)))), named);
}

#[test]
fn earlier_values_without_the_struct_hide_nothing() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Command {
        Close,
        Open {
            #[serde(alias = "owner")]
            user: Option<Arc<User>>,
            guests: Vec<User>,
        },
    }
    for _ in 0..2 * ATTEMPTS_MAX {
        assert_eq!(unwritten(Command::Close), None);
        assert_eq!(unwritten(Command::Open { user: None, guests: Vec::new() }), None);
    }
    for _ in 0..2 * ATTEMPTS_MAX {
        assert!(unwritten(Command::Open { user: Some(Arc::default()), guests: Vec::new() }).is_some());
        assert!(unwritten(Command::Open { user: None, guests: vec![User::default()] }).is_some());
    }
}

#[test]
fn ordinary_command_needs_no_walk() {
    encode_command((1, Some(Address::default()), vec![Address::default()]), &mut Vec::new()).unwrap();
    assert!(!has_doubt());
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Harmless {
    #[serde(alias = "mail", alias = "address")]
    email: String,
    #[serde(default, alias = "labels", skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(rename(serialize = "written", deserialize = "read"), alias = "written")]
    renamed: u8,
    #[serde(default, skip_serializing, alias = "unwritten:nickname")]
    nickname: String,
    #[serde(skip)]
    cache: u64,
    timers: Timers<u64>,
    outbox: Outbox<u64>,
    feed: Feed<u64>,
}

#[test]
fn aliases_skipped_and_declared_fields_are_allowed() {
    assert_eq!(unwritten(Harmless::default()), None);
}

#[test]
fn field_is_found_beside_aliases_and_in_variants() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    enum Login {
        Password {
            #[serde(default, alias = "labels", skip_serializing_if = "Vec::is_empty")]
            tags: Vec<String>,
            #[serde(default, alias = "digest", skip_serializing)]
            hash: String,
        },
    }
    let login = Login::Password { tags: Vec::new(), hash: "h4sh".to_owned() };
    assert_eq!(unwritten(login).unwrap(), "Login::Password.digest|hash");
}

#[test]
fn field_that_is_only_written_does_not_make_up_for_one_that_is_only_read() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Account {
        #[serde(skip_deserializing)]
        id: u64,
        #[serde(skip_serializing)]
        hash: Option<String>,
    }
    assert_eq!(unwritten(Account::default()).unwrap(), "Account.hash");
}

#[test]
fn field_is_found_within_tagged_enums() {
    macro_rules! check_with_tag {
        ($($options:tt)*) => {{
            #[derive(Clone, Serialize, Deserialize)]
            #[serde($($options)*)]
            #[allow(clippy::large_enum_variant, reason = "the test is about the fields")]
            enum Command {
                Close,
                Greet { name: String },
                Keep(Harmless),
                Login { name: String, #[serde(default, skip_serializing)] pin: u32 },
                Add(User),
                Invite { address: Address, users: Vec<User> },
            }
            for _ in 0..2 * ATTEMPTS_MAX {
                assert_eq!(unwritten(Command::Close), None);
                assert_eq!(unwritten(Command::Greet { name: "ada".to_owned() }), None);
                assert_eq!(unwritten(Command::Keep(Harmless::default())), None);
            }
            assert!(unwritten(Command::Login { name: "ada".to_owned(), pin: 7 }).unwrap().ends_with(".pin"));
            assert!(unwritten(Command::Add(User::default())).unwrap().ends_with(".hash"));
            let invite = Command::Invite { address: Address::default(), users: vec![User::default()] };
            assert_eq!(unwritten(vec![Command::Close, invite]).unwrap(), "User.hash");
        }};
    }
    check_with_tag!(tag = "kind");
    check_with_tag!(tag = "kind", content = "with");
}

#[test]
fn flattened_and_untagged_values_cause_no_false_alarm() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(untagged)]
    #[allow(clippy::large_enum_variant, reason = "the test is about the fields")]
    enum Either {
        Street { street: String, number: u8 },
        Other(Harmless),
    }
    #[derive(Clone, Serialize, Deserialize)]
    struct Flat {
        either: Vec<Either>,
        #[serde(flatten)]
        rest: Harmless,
    }
    let either = vec![Either::Street { street: "a".to_owned(), number: 1 }, Either::Other(Harmless::default())];
    assert_eq!(unwritten(Flat { either, rest: Harmless::default() }), None);
}

#[test]
fn decoder_that_panics_at_a_probe_hides_nothing() {
    #[derive(Clone, Serialize)]
    struct Trusting(User);
    impl<'de> Deserialize<'de> for Trusting {
        fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            Ok(Self(User::deserialize(from).unwrap()))
        }
    }
    assert_eq!(unwritten(Trusting(User::default())).unwrap(), "User.hash");
}
