//! Tests of the forms, the paths and the failures of an export.

use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;

use raft_actor::Snapshot;
use raft_actor::collections::{Feed, Outbox, StateMap, Timers};
use raft_actor::internal::remote::{split_form, split_value};
use raft_test_support::fuzz::mutations;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::{KEY_BYTES_MAX, KEY_LEVELS_MAX, LEVELS_MAX};
use super::input::{Input, Token};
use super::*;

fn saved<S: Snapshot>(state: S) -> Vec<u8> {
    let mut bytes = Vec::new();
    S::save(state.freeze(), &mut bytes).expect("it can be saved");
    bytes
}

/// Returns what is printed, or the message of the failure.
fn export_in_pieces(state: &[u8], piece_bytes: usize, path: &str, as_lines: bool) -> Result<String, String> {
    let selection = Selection { path: path.parse()?, as_lines };
    let mut out = Vec::new();
    let mut json = JsonWriter::new(&mut out);
    let mut pieces = state.chunks(piece_bytes).map(|piece| Ok(piece.to_vec()));
    if let Some(miss) = selection.print(&mut pieces, None, &mut json).map_err(|error| error.to_string())? {
        return Err(miss.describe(&selection.path, "the state"));
    }
    json.flush().expect("a vector takes all");
    Ok(String::from_utf8(out).expect("it is text").trim_end().to_owned())
}

/// The result must not depend on where the pieces end.
#[track_caller]
fn export(state: &[u8], path: &str, as_lines: bool) -> Result<String, String> {
    let whole = export_in_pieces(state, usize::MAX, path, as_lines);
    assert_eq!(export_in_pieces(state, 1, path, as_lines), whole, "{state:02x?}");
    whole
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Seat {
    row: String,
    number: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
enum AnyKey {
    Number(i64),
    Text(String),
    Flag(bool),
    Pair(String, u64),
    Seat(Seat),
    Result(Result<u8, u8>),
}

/// Returns a map whose values are the positions of their keys.
fn map_of_any_keys() -> BTreeMap<AnyKey, usize> {
    let texts = ["7", "$7", "$hex", "", "a.b/c[0]", "ü\"\n", "NaN", "true", "9007199254740995"];
    let others = [
        AnyKey::Flag(true),
        AnyKey::Pair("a".into(), 7),
        AnyKey::Pair("a".into(), u64::MAX),
        AnyKey::Seat(Seat { row: "b".into(), number: 2 }),
        AnyKey::Result(Ok(1)),
        AnyKey::Result(Err(1)),
    ];
    let numbers = [-7, 7, 9_007_199_254_740_993].map(AnyKey::Number);
    numbers.into_iter().chain(texts.map(|text| AnyKey::Text(text.into()))).chain(others).zip(0..).collect()
}

#[test]
fn values_that_json_has_stay_the_same() {
    let numbers = json!([0, 9, 10, -1, -33, -200, -40_000, -(1_i64 << 53), 200, 70_000, 1_u64 << 53, 0.5, -0.0, 1e300]);
    let all_characters = String::from_iter(('\0'..'\u{180}').chain(['€', '𝄞']));
    let texts = json!([all_characters, "x".repeat(70_000), "inform", "09007199254740993", "9007199254740992"]);
    let value = json!({ "numbers": numbers, "texts": texts, "rest": [null, true, false, [], {}, [[1]], { "": {} }] });
    let printed = export(&saved(value.clone()), "", false).expect("it is exported");
    assert_eq!(serde_json::from_str::<Value>(&printed).expect("it is JSON"), value);
    assert!(!printed.contains(char::is_control));
}

#[test]
fn special_character_is_escaped_at_every_position() {
    for (special, length) in
        ['"', '\\', '\0', '\u{1f}', '\u{7f}', '\u{9b}', 'ü'].into_iter().zip([7, 8, 9, 16, 31, 32, 33])
    {
        let texts =
            Vec::from_iter((0..length).map(|at| format!("{}{special}{}", "a".repeat(at), "b".repeat(length - at - 1))));
        let printed = export(&saved(texts.clone()), "", false).expect("it is exported");
        assert_eq!(serde_json::from_str::<Vec<String>>(&printed).expect("it is JSON"), texts);
        assert!(!printed.contains(char::is_control));
    }
}

#[test]
fn values_that_json_lacks_have_their_documented_forms() {
    let texts = ["NaN", "-inf", "18446744073709551615", "-9007199254740993"].map(String::from);
    for (state, expected) in [
        (
            saved((u64::MAX, (1_u64 << 53) + 1, i64::MIN)),
            r#"["18446744073709551615","9007199254740993","-9223372036854775808"]"#,
        ),
        (
            saved((f64::NAN, f32::INFINITY, f64::NEG_INFINITY, 0.1_f32, 1.0)),
            r#"["NaN","inf","-inf",0.10000000149011612,1.0]"#,
        ),
        (saved(texts), r#"["NaN","-inf","18446744073709551615","-9007199254740993"]"#),
        (saved(100_u128), r#"{"$hex":"00000000000000000000000000000064","$i128":100}"#),
        (
            saved(i128::MIN),
            r#"{"$hex":"80000000000000000000000000000000","$i128":"-170141183460469231731687303715884105728"}"#,
        ),
        (b"\x92\xc4\x02\x00\xff\xc4\x00".to_vec(), r#"[{"$hex":"00ff"},{"$hex":""}]"#),
        (saved([None, Some(None), Some(Some(7))]), r#"[null,{"$some":1},7]"#),
        (vec![0xd4, 5, 0], r#"{"$extension":[5,{"$hex":"00"}]}"#),
        (saved(BTreeMap::from([(7, true)])), r#"{"$7":true}"#),
        (saved(BTreeMap::from([(("acme".to_owned(), 7), true)])), r#"{"$[\"acme\",7]":true}"#),
        (saved(json!({ "$hex": "00", "7": 1 })), r#"{"$$hex":"00","7":1}"#),
    ] {
        assert_eq!(export(&state, "", false).as_deref(), Ok(expected));
    }
}

#[test]
fn every_form_of_a_state_is_read_also_behind_a_schema() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Peer {
        At { address: Ipv4Addr },
    }
    let readable = saved(Peer::At { address: Ipv4Addr::LOCALHOST });
    assert_eq!(split_form(&readable).0, [0xc1, 2]);
    for (state, expected) in [
        (saved((1, 2)), "[1,2]"),
        (saved(Some(())), r#"{"$some":1}"#),
        (readable, r#"{"kind":"At","address":"127.0.0.1"}"#),
        // A nested actor that equals its default has a long header.
        (b"\x81\xa1a\xdf\0\0\0\x01\xa1b\xdd\0\0\0\0".to_vec(), r#"{"a":{"b":[]}}"#),
    ] {
        assert_eq!(export(&state, "", false).as_deref(), Ok(expected));
        assert_eq!(export(&[&[0xc1, 3, 0, 0, 1, 2], &state[..]].concat(), "", false).as_deref(), Ok(expected));
    }
}

#[test]
fn collections_of_the_library_look_as_documented() {
    let ctx = raft_actor::ApplyContext::for_test(4, std::time::Duration::from_secs(1));
    let mut timers = Timers::default();
    timers.set(7_u8, std::time::Duration::from_secs(2), &ctx);
    let mut outbox = Outbox::default();
    outbox.push("mail".to_owned(), &ctx).expect("it has room");
    let mut feed = Feed::default();
    feed.push("news".to_owned(), &ctx);
    let state = saved((StateMap::from([(1_u8, 2_u8)]), timers, outbox, feed));
    let value = |path| {
        let line = export(&state, path, true).expect("it has one record");
        serde_json::from_str::<Value>(&line).expect("it is JSON")["value"].take()
    };
    assert_eq!((value("0"), value("1")), (json!(2), json!([7, 3_000])));
    assert_eq!((&value("2.messages")[0], &value("2.messages")[1]), (&json!("mail"), &json!(0)));
    assert_eq!((&value("3.events")[0], &value("3.events")[2]), (&json!(4), &json!("news")));
}

#[test]
fn every_key_that_a_line_prints_works_as_a_path() {
    let map = map_of_any_keys();
    let state = saved(map.clone());
    let lines = export(&state, "", true).expect("it is a map");
    assert_eq!(lines.lines().count(), map.len());
    for line in lines.lines() {
        let record: Value = serde_json::from_str(line).expect("it is JSON");
        assert_eq!(export(&state, &format!("[{}]", record["key"]), false), Ok(record["value"].to_string()), "{line}");
    }
    let whole: Value = serde_json::from_str(&export(&state, "", false).expect("it is exported")).expect("it is JSON");
    assert_eq!(whole.as_object().map(|keys| keys.len()), Some(map.len()), "no two keys have one form");
}

#[test]
fn path_takes_what_people_type() {
    let uuid = 0x67e5_5044_10b1_426f_9247_bb68_0e5f_e0c8_u128;
    let many = BTreeMap::from_iter((0..100_u8).map(|number| ((number, true), number)));
    let wide = BTreeMap::from([(5, 1), (uuid, 2), (u128::MAX, 3)]);
    let state = saved((map_of_any_keys(), wide, json!({ "a": { "b c": [5, 6] } }), many));
    for (path, expected) in [
        ("0.-7", "0"),
        ("0[7]", "1"),
        ("0[9007199254740993]", "2"),
        (r#"0["7"]"#, "3"),
        (r#".[0].["a.b/c[0]"]"#, "7"),
        (r#"0[ ["a", 18446744073709551615] ]"#, "14"),
        (r#"0[{"number":2,"row":"b"}]"#, "15"),
        ("1.5", "1"),
        (r#"1[{"$i128":5}]"#, "1"),
        ("1.67e55044-10b1-426f-9247-bb680e5fe0c8", "2"),
        (r#"1[{"$hex":"67e5504410b1426f9247bb680e5fe0c8"}]"#, "2"),
        ("1[340282366920938463463374607431768211455]", "3"),
        ("2.a.b c.1", "6"),
        ("3[[99,true]]", "99"),
    ] {
        assert_eq!(export(&state, path, false).as_deref(), Ok(expected), "{path}");
    }
    for path in ["a..b", "a.", "..", "a[", "a[b]", "a[1", "a[1]b", "[]"] {
        assert!(path.parse::<ValuePath>().is_err_and(|error| error.contains("in brackets")), "{path}");
    }
}

#[test]
fn lines_have_keys_or_positions() {
    let state = saved((BTreeMap::from([((1, 2), 3), ((4, 5), 6)]), ['a'], BTreeMap::<u8, u8>::new()));
    let lines = |path| export(&state, path, true).expect("it is a collection");
    assert_eq!(lines("0"), "{\"key\":[1,2],\"value\":3}\n{\"key\":[4,5],\"value\":6}");
    assert_eq!(lines("1"), r#"{"key":0,"value":"a"}"#);
    assert_eq!(lines("2"), "");
}

#[test]
fn missing_value_lists_what_exists() {
    let many = Value::from_iter((100..200).map(|number| (format!("k{number}"), json!(1))));
    let state = saved(json!({ "users": { "ada": [1, 2], "b@c.d": "text" }, "many": many, "none": {} }));
    for (path, as_lines, expected) in [
        ("user", false, "there is no user in the state. It has: many, none, users"),
        ("users.eve.plan", false, r#"there is no eve in users in the state. It has: ada, ["b@c.d"]"#),
        ("users.ada.2", false, "there is no 2 in users.ada in the state. It is a list with the positions 0 to 1"),
        ("none.a", true, "there is no a in none in the state. It is empty"),
        ("many.k", false, "It has 100 keys, which --lines lists. The first are: k100, k101, "),
        (r#"users["b@c.d"].0"#, false, r#"there is no 0 in users["b@c.d"] in the state. It is a text"#),
        (r#"users["b@c.d"]"#, true, r#"--lines needs a map or a list, but users["b@c.d"] in the state is a text"#),
    ] {
        let message = export(&state, path, as_lines).expect_err(path);
        assert!(message.contains(expected) && message.len() < 400, "{message}");
    }
}

#[test]
fn state_that_serde_has_not_saved_is_refused_with_every_path() {
    let valid = saved(json!({ "a": 1, "b": 2 }));
    let with_more = [&valid[..], &[0]].concat();
    for (state, advice) in [
        (&b""[..], "handwritten"),
        (&7_u64.to_le_bytes(), "handwritten"),
        (br#"{"a":1}"#, "handwritten"),
        (&with_more, "handwritten"),
        (&valid[..valid.len() - 1], "handwritten"),
        (b"\xdf\xff\xff\xff\xff\xdb\xff\xff\xff\xff", "handwritten"),
        (b"\xc1\x03\0\0", "handwritten"),
        (b"\xc1\x04\x01", "the form 4"),
        (b"SQLite format 3\0 and more", "raft-sqlite export"),
    ] {
        for (path, as_lines) in [("", false), ("", true), ("a", false), ("missing", false)] {
            assert!(
                export(state, path, as_lines).is_err_and(|message| message.contains(advice)),
                "{state:02x?} {path}"
            );
        }
    }
}

#[test]
fn nesting_and_keys_are_bounded() {
    let is_too_large =
        |state: &[u8]| export_in_pieces(state, 1 << 20, "", false).is_err_and(|error| error.contains("levels"));
    let lists = |levels| [vec![0x91; levels], vec![0]].concat();
    let keys = |levels| [vec![0x81; levels], vec![0; levels + 1]].concat();
    assert_eq!(export(&lists(LEVELS_MAX), "", false).map(|json| json.len()), Ok(2 * LEVELS_MAX + 1));
    assert!(export(&keys(KEY_LEVELS_MAX), "", false).is_ok());
    assert!(
        is_too_large(&lists(LEVELS_MAX + 1)) && is_too_large(&keys(KEY_LEVELS_MAX + 1)) && is_too_large(&keys(100_000))
    );
    // Each byte takes two digits.
    assert!(is_too_large(&[&b"\x81\xc6\xff\xff\xff\xff"[..], &vec![1; KEY_BYTES_MAX / 2 + (1 << 20)]].concat()));
}

/// Notes the largest write.
struct LargestWrite<'a>(&'a Cell<usize>);

impl Write for LargestWrite<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.set(self.0.get().max(bytes.len()));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn large_values_pass_through_in_pieces() {
    const LENGTH: u32 = 1 << 20;
    const PIECE_BYTES: usize = 1 << 12;
    // A text, bytes, and a list as one line and as many.
    for (marker, length, as_lines) in
        [(0xdb, LENGTH, false), (0xc6, LENGTH, false), (0xdd, LENGTH / 4, false), (0xdd, LENGTH / 16, true)]
    {
        let largest = Cell::new(0);
        let mut out = LargestWrite(&largest);
        let mut json = JsonWriter::new(&mut out);
        let content = std::iter::repeat_n(vec![b'a'; PIECE_BYTES], length as usize / PIECE_BYTES);
        let mut pieces = [vec![marker], length.to_be_bytes().to_vec()].into_iter().chain(content).map(Ok);
        let selection = Selection { as_lines, ..Selection::default() };
        assert!(selection.print(&mut pieces, None, &mut json).is_ok_and(|miss| miss.is_none()));
        json.flush().expect("it takes all");
        assert!((200_000..300_000).contains(&largest.get()), "{marker:x}: {largest:?}");
    }
}

/// Returns the tokens of a state with their bytes. Only different values give different results.
fn meaning_of(state: &[u8]) -> String {
    let mut pieces = std::iter::once(Ok(state.to_vec()));
    let mut input = Input::open(&mut pieces).expect("it was exported");
    let mut meaning = String::new();
    while let Ok(token) = input.token() {
        let before = input.buffered().to_vec();
        input.enter(token).expect("it was exported");
        let token =
            if let Token::Signed(number @ 0..) = token { Token::Unsigned(number.unsigned_abs()) } else { token };
        meaning += &format!("{token:?} {:?} ", &before[..before.len() - input.buffered().len()]);
    }
    meaning
}

#[test]
fn mutated_states_are_refused_or_give_json_of_their_own() {
    let samples = [
        saved((u64::MAX, "18446744073709551615".to_owned(), f64::NAN, 0.5_f32, "NaN".to_owned(), -5_i128)),
        saved((BTreeMap::from([((1, 'ü'), Some(()))]), json!({ "$7": "a\"", "b": [-40, {}] }))),
        b"\x82\x07\xc4\x01a\xa17\xd4\x05\x00".to_vec(),
    ];
    let mut meanings = HashMap::new();
    for state in mutations(&samples.each_ref().map(Vec::as_slice)) {
        let part = export_in_pieces(&state, 3, "1", true);
        let Ok(printed) = export_in_pieces(&state, usize::MAX, "", false) else { continue };
        assert_eq!(export_in_pieces(&state, 1, "", false).as_ref(), Ok(&printed));
        for line in part.iter().flat_map(|lines| lines.lines()).chain([printed.as_str()]) {
            assert!(
                serde_json::from_str::<serde::de::IgnoredAny>(line).is_ok() && !line.contains(char::is_control),
                "{line}"
            );
        }
        let has_schema = state.starts_with(&[0xc1, 3]);
        assert!(
            has_schema || split_value(split_form(&state).1).is_some_and(|(_, rest)| rest.is_empty()),
            "{state:02x?}"
        );
        let meaning = meaning_of(&state);
        assert_eq!(*meanings.entry(printed).or_insert_with(|| meaning.clone()), meaning);
    }
    assert!(meanings.len() > 100, "{}", meanings.len());
}

#[test]
fn mutated_paths_are_refused_or_followed() {
    let state = saved(json!({ "a": { "ü.": [1, 2] } }));
    let mut found = 0;
    for path in mutations(&[r#".a["ü."].1"#.as_bytes(), br#"a[{"b":[1,true]}]"#]) {
        let Ok(printed) = export_in_pieces(&state, usize::MAX, &String::from_utf8_lossy(&path), false) else {
            continue;
        };
        assert!(r#"{"a":{"ü.":[1,2]}}"#.contains(&printed), "{printed}");
        found += 1;
    }
    assert!(found > 0);
}
