//! A collection inside another type is refused.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

macro_rules! is_refused {
    ($(#[$attribute:meta])* $field:ty) => {{
        #[replicated]
        struct Actor {
            $(#[$attribute])*
            field: $field,
        }
        #[handlers]
        impl Actor {}
        (Actor::HOOKS.declaration)().mistake.is_some()
    }};
}

#[derive(Clone, Serialize, Deserialize)]
struct Room {
    #[serde(alias = "ip")]
    address: Ipv4Addr,
    lines: Feed<String>,
}

#[derive(Clone, Serialize, Deserialize)]
enum Tree {
    Leaf,
    Fork(Box<Tree>, Box<Tree>),
    Many { children: Vec<Option<Tree>> },
}

#[derive(Clone, Serialize, Deserialize)]
enum Phase {
    Before { tree: Tree },
    Running { ends: Box<Alarms> },
    After { tree: Tree },
}

#[derive(Clone, Serialize, Deserialize)]
struct Alarms(Timers<u8>);

#[test]
fn collection_is_found_in_any_place_of_a_type() {
    assert!(is_refused!(Room));
    assert!(is_refused!(Option<Outbox<u8>>));
    assert!(is_refused!(imbl::OrdMap<String, Option<Room>>));
    assert!(is_refused!(Vec<(String, Ipv4Addr, Tree, Phase)>));
    assert!(is_refused!(
        #[cfg(test)]
        #[serde(serialize_with = "Serialize::serialize")]
        Room
    ));
    assert!(!is_refused!(Tree));
    assert!(!is_refused!(FeedPage<u8>));
    assert!(!is_refused!(
        #[unmanaged]
        Room
    ));
}

#[replicated]
#[derive(Default)]
struct Chat {
    rooms: BTreeMap<String, Room>,
}

#[handlers]
impl Chat {}

#[test]
fn nested_actor_with_collections_needs_its_attribute_and_is_searched_too() {
    #[replicated]
    #[derive(Default)]
    struct Site {
        #[actor]
        chat: Chat,
    }
    #[handlers]
    impl Site {}
    assert!((Site::HOOKS.declaration)().mistake.is_some_and(|mistake| mistake.contains("`rooms`")));

    let place = format!("{}:{}", file!(), line!() + 3);
    #[replicated]
    struct Forgetful {
        chat: Chat,
    }
    #[handlers]
    impl Forgetful {}
    let mistake = (Forgetful::HOOKS.declaration)().mistake.expect("it is refused");
    assert!(mistake.contains(&place) && mistake.contains("write #[actor] on it"), "{mistake}");
}

#[sharded]
struct Chats {
    chat: Chat,
}

#[actix_rt::test]
async fn neither_a_group_nor_entities_start_with_a_hidden_collection() {
    let plain = LocalCluster::<Chat>::start(1).await.map(drop).expect_err("it is refused").to_string();
    let sharded =
        LocalEntityCluster::<Chats>::start(1, EntityOptions::new(1)).await.map(drop).expect_err("it is refused");
    for error in [plain, sharded.to_string()] {
        assert!(error.contains("Feed<alloc::string::String>") && error.contains("#[unmanaged] on `rooms`"), "{error}");
    }
}
