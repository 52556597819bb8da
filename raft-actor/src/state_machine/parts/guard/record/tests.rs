//! Tests the bytes of the record.

use raft_actor_core::Term;

use super::*;
use crate::encoding::StateHash;

#[test]
fn record_has_its_documented_bytes() {
    let bytes = b"\x86\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\
        \x91\x82\xa8position\x82\xa4term\x01\xa5index\x09\xa4hash\x82\xa5whole\x05\xa6fields\xc0\
        \xa7at_stop\xc0\xa8diverged\x92\x09\xa2no\xb1keeps_first_state\xc2";
    let position = LogPosition::new(Term::new(1), LogIndex::new(9));
    let record = StateRecord {
        directory: Some(DirectoryId(7)),
        states: vec![RecordedState { position, hash: StateHash::opaque(5) }],
        diverged: Some((position.index, "no".to_owned())),
        ..StateRecord::default()
    };
    assert_eq!(crate::encoding::encode_to_vec(&record).unwrap(), bytes);
    assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
}

#[test]
fn record_before_the_first_switch_has_its_documented_bytes() {
    let bytes = b"\x87\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\x90\
        \xa7at_stop\xc0\xa8diverged\xc0\xb1keeps_first_state\xc2\xb3awaits_first_switch\xc3";
    let record = StateRecord { directory: Some(DirectoryId(7)), awaits_first_switch: true, ..StateRecord::default() };
    assert_eq!(crate::encoding::encode_to_vec(&record).unwrap(), bytes);
    assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
}

#[test]
fn record_of_a_strict_member_has_its_documented_bytes() {
    let bytes = b"\x87\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\x90\
        \xa7at_stop\xc0\xa8diverged\xc0\xb1keeps_first_state\xc2\xa9is_strict\xc3";
    let record = StateRecord { directory: Some(DirectoryId(7)), is_strict: true, ..StateRecord::default() };
    assert_eq!(crate::encoding::encode_to_vec(&record).unwrap(), bytes);
    assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
}

#[test]
fn record_after_a_verdict_has_its_documented_bytes() {
    let bytes = b"\x89\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\x90\xa7at_stop\xc0\
        \xa8diverged\x92\x09\xa2no\xa4stop\xa8PassesOn\xaasettled_at\x04\xachas_answered\xc3\xb1keeps_first_state\xc2";
    let record = StateRecord {
        directory: Some(DirectoryId(7)),
        diverged: Some((LogIndex::new(9), "no".to_owned())),
        stop: Stop::PassesOn,
        settled_at: Some(LogIndex::new(4)),
        has_answered: true,
        ..StateRecord::default()
    };
    assert_eq!(crate::encoding::encode_to_vec(&record).unwrap(), bytes);
    assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
}

#[test]
fn origin_of_an_earlier_release_is_skipped() {
    let bytes = b"\x87\xa9directory\x07\xa5build\x82\xaaexecutable\x00\xa7machine\x00\xa5marks\x90\
        \xa7at_stop\xc0\xa8diverged\xc0\xb1keeps_first_state\xc2\xa6origin\x82\xa6leader\x02\xa7is_copy\xc3";
    let record = StateRecord { directory: Some(DirectoryId(7)), ..StateRecord::default() };
    assert_eq!(crate::encoding::decode_record::<StateRecord>(bytes).unwrap(), record);
}
