//! Named parameters, and rows as the application's types.

use std::collections::BTreeMap;

use raft_actor::{Bytes, StateMachine};
use raft_actor_sqlite::{Rows, SqlError, Sqlite, Statement, Value};
use serde::Deserialize;

use crate::cluster::{assert_refused, text};

fn query(statement: Statement) -> Result<Rows, SqlError> {
    let directory = tempfile::tempdir().expect("a directory");
    Sqlite::open(directory.path(), "").expect("opens").query(statement)
}

fn select(sql: &str) -> Rows {
    query(Statement::new(sql)).expect(sql)
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    InStock,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Id(u32);

#[derive(Debug, PartialEq, Deserialize)]
struct Item<'a> {
    id: Id,
    name: &'a str,
    price: f64,
    is_new: bool,
    state: State,
    note: Option<String>,
    picture: Vec<u8>,
    #[serde(default)]
    added_later: u8,
}

#[test]
fn rows_become_structs_tuples_and_single_values() {
    let rows = select(
        "SELECT 'tea' name, 7 id, 3 price, 1 is_new, 'in_stock' state, NULL note, x'00ff' picture, x'01' unused",
    );
    let item = Item {
        id: Id(7),
        name: "tea",
        price: 3.0,
        is_new: true,
        state: State::InStock,
        note: None,
        picture: vec![0, 255],
        added_later: 0,
    };
    assert_eq!(rows.parse(), Ok(vec![item]));
    let values = (Value::from(b"a".to_vec()), Bytes::from_static(b"b"), [1_u8, 2], Value::Null);
    assert_eq!(select("SELECT x'61', x'62', x'0102', NULL").parse_first(), Ok(Some(values)));
    assert_eq!(select("VALUES (1), (NULL)").parse(), Ok(vec![Some(Id(1)), None]));
    assert_eq!(select("SELECT 1 a, 2 b").parse(), Ok(vec![BTreeMap::from([("a", 1), ("b", 2)])]));
    assert_eq!(select("SELECT 1 WHERE 0").parse_first::<i64>(), Ok(None));
}

#[test]
fn converted_lists_maps_structs_and_variants_are_read_back() {
    #[derive(Debug, PartialEq, serde::Serialize, Deserialize)]
    enum Payment {
        Cash,
        Card { digits: (u8, u8) },
    }
    #[derive(Debug, PartialEq, serde::Serialize, Deserialize)]
    struct Address {
        floor: Option<u8>,
    }
    let tags = vec!["a\"b".to_owned()];
    let row = (
        tags,
        BTreeMap::from([(1, 2)]),
        Some(Address { floor: None }),
        Payment::Cash,
        Payment::Card { digits: (4, 2) },
    );
    let values = [Value::of(&row.0), Value::of(&row.1), Value::of(&row.2), Value::of(&row.3), Value::of(&row.4)];
    let select_values = values.into_iter().flatten().fold(Statement::new("SELECT ?, ?, ?, ?, ?"), Statement::bind);
    assert_eq!(query(select_values).expect("valid").parse(), Ok(vec![row]));
    assert_eq!(select("SELECT '[1]'").parse(), Ok(vec![("[1]",)]));
    assert_refused(
        select("SELECT '[1] and more' tags").parse::<(Vec<u8>,)>(),
        "column tags: the text is not the expected JSON",
    );
}

#[test]
fn row_that_does_not_fit_is_named_with_its_column() {
    assert_refused(
        select("SELECT 1 id UNION ALL SELECT -1").parse::<(u32,)>(),
        "row 2: column id: a value does not fit its type",
    );
    assert_refused(select("SELECT NULL id").parse::<Item<'_>>(), "NULL needs an Option");
    assert_refused(select("SELECT 1 id").parse::<Item<'_>>(), "missing field `name`");
    assert_refused(select("SELECT 1, 2").parse::<i64>(), "it has 2 columns");
    assert_refused(select("SELECT 1, 2, 3").parse::<(i64, i64)>(), "the tuple has 2");
}

#[test]
fn parameters_have_names_or_positions() {
    let mixed = Statement::new("SELECT :a, ?, @b, $c, :a, ':d'")
        .bind_named("c", 3)
        .bind(9)
        .bind_named(":a", 1)
        .bind_named("b", "x");
    assert_eq!(text(&query(mixed).expect("valid")), "1|9|x|3|1|:d");
    assert_eq!(text(&query(Statement::new("SELECT :a, ?3").bind(1).bind(2).bind(3)).expect("valid")), "1|3");
    assert_refused(query(Statement::new("SELECT :a, :b").bind_named("a", 1)), "parameter 2 (:b) has no value");
    assert_refused(query(Statement::new("SELECT :a").bind_named("a", 1).bind_named("typo", 2)), "no parameter typo");
    assert_refused(query(Statement::new("SELECT 1").bind(1)), "too many values");
    let json = |statement| serde_json::to_string(&statement).expect("encodes");
    assert_eq!(json(Statement::new("?").bind(1)), r#"{"sql":"?","params":[1]}"#, "version 0.1.2 reads it");
    assert_eq!(
        serde_json::from_str(r#"{"sql":":a","named":{"a":1}}"#).ok(),
        Some(Statement::new(":a").bind_named("a", 1))
    );
}

/// Asks for a tuple, but takes only a text. `time::Date` does so with some of its features.
#[derive(Debug, PartialEq)]
pub(crate) struct Day(pub(crate) String);

impl<'de> Deserialize<'de> for Day {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Text;
        impl serde::de::Visitor<'_> for Text {
            type Value = Day;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a day")
            }

            fn visit_str<E>(self, text: &str) -> Result<Day, E> {
                Ok(Day(text.to_owned()))
            }
        }
        from.deserialize_tuple(2, Text)
    }
}

#[test]
fn type_that_asks_for_a_tuple_gets_a_text() {
    for day in ["2027-02-01", "2027", "[1,5)", "{}", ""] {
        let rows = select(&format!("SELECT '{day}', '[1]'"));
        assert_eq!(rows.parse(), Ok(vec![(Day(day.to_owned()), vec![1_u8])]));
    }
    assert_eq!(select("SELECT '[1, 5]'").parse(), Ok(vec![(Day("[1, 5]".to_owned()),)]));
}

#[test]
fn text_with_a_brace_is_a_variant_unless_it_is_json() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Tag {
        Known,
        #[serde(other)]
        Other,
    }
    assert_eq!(select("VALUES ('{a'), ('Known')").parse(), Ok(vec![Tag::Other, Tag::Known]));
}
