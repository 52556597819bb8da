use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::*;
use crate::encoding::skipped::{Unread, while_surveying};
use crate::encoding::{encode_to_vec, read_state};

/// Returns the fields that `New` drops, and whether the stored value lacks one.
fn survey<New: Serialize + DeserializeOwned + Send>(old: impl Serialize) -> (Vec<String>, bool) {
    let mut survey = Survey::default();
    let read =
        |survey: &mut Survey, bytes: Vec<u8>| while_surveying(survey, || read_state::<New>(&mut &bytes[..])).unwrap();
    let (new, unread) = Unread::during(|| read(&mut survey, encode_to_vec(&old).unwrap()));
    survey.begin_saved_again();
    read(&mut survey, encode_to_vec(&new).unwrap());
    let dropped = survey.finish(&unread.skipped);
    (Vec::from_iter(dropped.fields), dropped.lacks_fields)
}

fn lost(name: &str) -> (Vec<String>, bool) {
    (vec![name.to_owned()], true)
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Old<T> {
    chips: T,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Renamed<T> {
    bank: T,
}

#[derive(Default, Serialize, Deserialize)]
struct Pair<A, B> {
    one: A,
    other: B,
}

#[derive(Default, Serialize, Deserialize)]
struct Nothing {}

#[test]
fn renamed_or_moved_field_is_dropped_and_missing() {
    let chips = BTreeMap::from([("ada".to_owned(), 100)]);
    assert_eq!(survey::<Renamed<u8>>(Old { chips: 100 }), lost("chips"));
    assert_eq!(survey::<Renamed<Old<BTreeMap<String, u8>>>>(Old { chips }), lost("chips"));
    assert_eq!(survey::<Pair<Nothing, Old<u8>>>(Pair { one: Old { chips: 100 }, other: Nothing {} }), lost("chips"));
    assert_eq!(survey::<Vec<Renamed<u8>>>(Vec::from_iter((0..20_000).map(|_| Old { chips: 1 }))), lost("chips"));
}

#[test]
fn field_is_found_where_serde_buffers_it() {
    #[derive(Serialize, Deserialize)]
    struct Flat<T> {
        #[serde(flatten)]
        inner: T,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged<T> {
        Open(T),
    }
    let old = || Old { chips: BTreeMap::from([("ada", 100)]) };
    assert_eq!(survey::<Flat<Renamed<u8>>>(old()), lost("chips"));
    assert_eq!(survey::<Tagged<Renamed<u8>>>(Tagged::Open(old())), lost("chips"));
    assert_eq!(survey::<Flat<Old<BTreeMap<String, u8>>>>(old()), (vec![], false));
}

#[test]
fn removed_field_is_only_dropped_and_added_field_only_missing() {
    assert_eq!(survey::<Nothing>(Old { chips: 100 }), (vec!["chips".to_owned()], false));
    assert_eq!(survey::<Old<u8>>(Nothing {}), (vec![], true));
}

#[test]
fn zero_and_a_value_that_the_new_field_has_are_not_dropped() {
    #[derive(Default, Serialize, Deserialize)]
    enum Status {
        #[default]
        Open,
    }
    assert_eq!(survey::<Renamed<u8>>(Old { chips: 0 }), (vec![], true));
    assert_eq!(survey::<Renamed<Status>>(Old { chips: Status::Open }), (vec![], true));
}

#[test]
fn field_that_a_conversion_reads_is_not_dropped() {
    #[derive(Serialize, Deserialize)]
    #[serde(from = "Old<u8>")]
    struct Converted {
        cents: u32,
    }
    impl From<Old<u8>> for Converted {
        fn from(old: Old<u8>) -> Self {
            Self { cents: 100 * u32::from(old.chips) }
        }
    }
    assert_eq!(survey::<Converted>(Old { chips: 3 }), (vec![], true));
}

#[test]
fn zero_is_dropped_if_the_new_field_has_another_value() {
    #[derive(Default, Serialize, Deserialize)]
    enum Stock {
        #[default]
        Full,
    }
    assert_eq!(survey::<Renamed<Stock>>(Old { chips: 0 }), lost("chips"));
    assert_eq!(survey::<Renamed<Old<u8>>>(Old { chips: 0 }), (vec![], true));
}

#[derive(Default, Serialize, Deserialize)]
struct WriteOnly {
    #[serde(skip_deserializing)]
    chips: u8,
}

#[test]
fn field_that_the_build_writes_at_the_same_place_is_not_dropped() {
    let stored = || WriteOnly { chips: 100 };
    assert_eq!(survey::<WriteOnly>(stored()), (vec![], false));
    for count in [2, 200, 20_000] {
        let by_name = BTreeMap::from_iter((0..count).map(|number| (format!("player {number}"), stored())));
        assert_eq!(survey::<BTreeMap<String, WriteOnly>>(by_name), (vec![], false));
        assert_eq!(survey::<Vec<WriteOnly>>(Vec::from_iter((0..count).map(|_| stored()))), (vec![], false));
    }
    let with_new_field = survey::<Pair<WriteOnly, Renamed<u8>>>(Pair { one: stored(), other: Nothing {} });
    assert_eq!(with_new_field, (vec![], true));
}

#[test]
fn write_only_field_hides_no_loss_of_its_name_at_another_place() {
    let stored = Pair { one: WriteOnly { chips: 7 }, other: Old { chips: 100 } };
    assert_eq!(survey::<Pair<WriteOnly, Renamed<u8>>>(stored), lost("chips"));
    assert_eq!(survey::<(Nothing, Old<u8>)>((Old { chips: 100 }, Nothing {})), lost("chips"));
}

#[test]
fn write_only_field_is_not_dropped_in_a_state_with_more_places_than_are_counted() {
    let row = |row| BTreeMap::from_iter((0..250).map(|seat| (format!("{row}.{seat}"), WriteOnly { chips: 100 })));
    let stored = Vec::from_iter((0..PLACES_MAX / 250).map(row));
    assert_eq!(survey::<Vec<BTreeMap<String, WriteOnly>>>(stored), (vec![], false));
}

#[test]
fn renamed_field_is_dropped_although_another_type_at_its_place_keeps_the_name() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind", content = "value")]
    enum Entity<P> {
        Player(P),
        Table(Old<u8>),
    }
    let stored = BTreeMap::from([(1, Entity::Player(Old { chips: 100 })), (2, Entity::Table(Old { chips: 7 }))]);
    assert_eq!(survey::<BTreeMap<u8, Entity<Renamed<u8>>>>(stored), lost("chips"));
}
