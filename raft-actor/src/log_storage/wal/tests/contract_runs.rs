use super::*;

#[test]
fn wal_keeps_storage_contract() {
    let directory = temporary();
    contract::check(|place| {
        Wal::open(directory.path().join(place.to_string()), WalOptions::default()).expect("the log opens")
    });
}

#[test]
fn wal_keeps_storage_contract_with_tiny_segments() {
    let directory = temporary();
    contract::check(|place| open(&directory.path().join(place.to_string())));
}
