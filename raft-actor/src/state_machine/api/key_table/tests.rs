use std::collections::BTreeMap;

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

use super::*;

static TEXT: [u8; 400] = [7; 400];

#[test]
fn table_agrees_with_a_map() {
    let mut table = KeyTable::default();
    let mut model = BTreeMap::<[u8; 16], FirstUse<'_>>::new();
    for step in 0..6_000_u64 {
        let draw = |what: u8, below: u64| xxh3_64_with_seed(&[what], step) % below;
        let key = xxh3_128(&draw(0, 900).to_le_bytes()).to_le_bytes();
        let [hash, command, response] =
            [(1, 10), (2, 300), (3, 400)].map(|(what, below)| &TEXT[..draw(what, below) as usize]);
        assert_eq!(table.get(key), model.get(&key).copied());
        let first = FirstUse { ends_ms: step + draw(4, 2_000), hash, command, response };
        table.insert(key, first);
        model.insert(key, first);
        while let Some(key) = table.erase_oldest_large(150_000) {
            let first = model.get_mut(&key).unwrap();
            *(if first.response.len() >= 255 { &mut first.response } else { &mut first.command }) = &[];
        }
        if step % 100 == 0 {
            Vec::from_iter(table.ended(step)).into_iter().for_each(|(key, _)| table.remove(key));
            model.retain(|_, first| first.ends_ms >= step);
            assert!(table.iter_from(key).eq(model.range(key..).map(|(key, first)| (*key, *first))));
            assert_eq!(table.earliest_end_ms(), model.values().map(|first| first.ends_ms).min());
            assert_eq!(table.response_bytes(), model.values().map(|first| first.response.len() as u64).sum::<u64>());
        }
    }
    let mut copy = KeyTable::default();
    let mut next = Some([0; 16]);
    while let Some((page, after)) = next.map(|first| table.export(first, 5_000)) {
        copy.import(&page).unwrap();
        next = after;
    }
    assert_eq!((&copy, copy.bytes(), copy.count()), (&table, table.bytes(), model.len() as u64));
    model.keys().for_each(|key| table.remove(*key));
    assert_eq!((table.bytes(), table.response_bytes(), table.pages.len(), table.ends.len()), (0, 0, 0, 0));
}

#[test]
fn keys_in_bulk_give_the_table_of_single_keys() {
    let first = |number: u64| {
        let response = &TEXT[..number as usize % TEXT.len()];
        FirstUse { ends_ms: number * 7 % 1_000, hash: b"hash", command: b"", response }
    };
    // The keys ascend, go back into the table, and repeat the greatest one.
    let numbers = (100..900).chain(50..150).chain([899, 900, 900]).chain(950..1_000_u128);
    let keys = Vec::from_iter(numbers.zip(0..).map(|(key, number)| (key.to_be_bytes(), first(number))));
    let mut single = KeyTable::default();
    keys.iter().for_each(|(key, first)| single.insert(*key, *first));
    let mut bulk = KeyTable::default();
    keys.chunks(500).for_each(|chunk| bulk.insert_all(chunk.iter().copied()));

    let sizes = |table: &KeyTable| (table.count(), table.bytes(), table.response_bytes(), table.usage_at(500));
    assert_eq!((&bulk, sizes(&bulk)), (&single, sizes(&single)));
    assert!(keys.iter().all(|(key, _)| bulk.get(*key) == single.get(*key)));
    assert!(bulk.pages.values().all(|page| page.len() <= PAGE_BYTES_MAX));
    keys.iter().for_each(|(key, _)| bulk.remove(*key));
    assert_eq!((bulk.bytes(), bulk.pages.len(), bulk.ends.len()), (0, 0, 0));
}

#[test]
fn export_keeps_its_format_and_mutations_never_panic() {
    let mut table = KeyTable::default();
    table.insert([b'k'; 16], FirstUse { ends_ms: 9, hash: b"", command: b"pay", response: b"ok" });
    let (exported, next) = table.export([0; 16], 1);
    assert_eq!((&exported[..], next), (&b"kkkkkkkkkkkkkkkk\x09\0\0\0\0\0\0\0\0\x03pay\x02ok"[..], None));
    assert!((1..exported.len()).all(|length| table.import(&exported[..length]).is_none()));
    assert!(crate::fuzz::mutations(&[&exported[..]]).filter_map(|bytes| table.import(&bytes)).count() > 0);
}

#[test]
fn quotes_around_a_key_do_not_count() {
    let keys = ["a", "\"a\"", "\"a", "\"", "\"\"", ""].map(|key| KeyTable::unquote(key.as_bytes()));
    assert_eq!(keys, [Some("a"), Some("a"), Some("\"a"), Some("\""), Some("\"\""), None]);
}
