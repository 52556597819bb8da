//! What the attributes store, and what a rename does to stored commands.

use std::collections::BTreeMap;

use raft_actor::internal::remote::encode_request;
use raft_actor::messages::HandlesCommand;
use raft_actor::state_machine::decode_command;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

#[replicated(module = messages, supervised = false, version = 3)]
#[derive(Debug, Default, PartialEq)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) struct Notes {
    #[serde(default)]
    count: u8,
    last: Option<Box<Self>>,
    #[serde(skip)]
    cache: Option<std::time::Instant>,
}

#[handlers]
impl Notes {
    fn put(&mut self, #[serde(serialize_with = "Serialize::serialize")] _text: Option<String>) {}

    #[handler(name = "move", frees_space)]
    fn shift(&mut self, #[serde(rename = "text")] _body: String, #[serde(default, rename = "by")] _steps: u8) {}

    #[handler(tuple)]
    fn pair(&mut self, _: u8, _: f32) {}

    #[handler(fields)]
    fn empty(&mut self) {}

    #[state_machine]
    fn checks_snapshots() -> bool {
        false
    }
}

fn encoded<T: Serialize + for<'a> Deserialize<'a> + Send>(value: T) -> raft_actor::Bytes {
    encode_request(value).expect("it can be read back")
}

fn map<V>(name: &str, value: V) -> BTreeMap<String, V> {
    [(name.to_owned(), value)].into()
}

fn decode(command: &str, parameter: &str) -> Result<<Notes as StateMachine>::Command, String> {
    decode_command(&encoded(map(command, map(parameter, "milk".to_owned()))))
}

#[test]
fn renamed_method_or_parameter_is_an_error_unless_it_is_pinned() {
    assert_eq!(decode("put", "text").map(Notes::unwrap_command), Ok(Some(messages::Put { text: Some("milk".into()) })));
    assert_eq!(
        decode("move", "text").map(Notes::unwrap_command),
        Ok(Some(messages::Shift { body: "milk".into(), steps: 0 }))
    );
    assert!(decode("put", "note").is_err_and(|error| error.contains("missing field `text`")));
    assert!(decode("add", "text").is_err_and(|error| error.contains("unknown variant `add`")));
}

#[test]
fn shapes_and_attributes_of_serde_decide_the_bytes() {
    assert_eq!(encoded(Notes::wrap_command(messages::Pair(1, 2.0))), encoded(map("pair", (1_u8, 2.0_f32))));
    assert_eq!(encoded(Notes::wrap_command(messages::Empty {})), encoded(map("empty", BTreeMap::<u8, u8>::new())));
    assert_eq!(decode_command(&encoded(map("COUNT", 7))), Ok(Notes { count: 7, ..Notes::default() }));
}

#[test]
fn options_reach_the_state_machine() {
    let declared = (Notes::HOOKS.declaration)();
    assert_eq!((Notes::default().version(), Notes::checks_snapshots()), (3, false));
    assert_eq!((declared.is_supervised, declared.mistake), (false, None));
    assert_eq!(
        ["move", "put"].map(|name| decode(name, "text").map(|it| (Notes::HOOKS.is_taken_on_low_disk)(&it))),
        [Ok(true), Ok(false)]
    );
}

#[test]
fn state_may_be_an_enum_within_a_function_or_derive_its_traits() {
    #[replicated]
    enum Match {
        Open,
        Won(Score),
    }

    #[replicated]
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(transparent)]
    struct Score(u8);

    #[handlers]
    impl Match {
        fn r#move(&mut self, r#type: Score) {
            *self = Self::Won(r#type);
        }
    }

    let mut state = Match::Open;
    let stored = encoded(map("move", map("type", 3)));
    state.apply(&mut ApplyContext::for_test(1, Default::default()), decode_command(&stored).expect("it is known"));
    assert_eq!(encoded(state), encoded(map("Won", 3)));
}

#[test]
fn state_may_take_missing_fields_from_its_default() {
    #[replicated]
    #[derive(Default)]
    #[serde(default)]
    struct Till {
        sum: u8,
        added: u8,
    }

    assert_eq!(decode_command(&encoded(map("sum", 3))).map(|Till { sum, added }| (sum, added)), Ok((3, 0)));
}
