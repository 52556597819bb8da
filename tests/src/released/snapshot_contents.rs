//! Reads the library's fields in a snapshot as `docs/internals/DISK_FORMAT.md` describes them, without the library's decoder.

use std::collections::BTreeMap;
use std::path::Path;

use raft_actor::Bytes;
use raft_actor::internal::sim_disk::SimDisk;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::data_dir_contents::DATA;

/// Offset of the length of the header.
const HEADER_LENGTH_AT: usize = 12;
/// Size of the header's length, of the header's CRC, and of the head of a block.
const FRAMING_BYTES: usize = 4 + 4 + 12;

/// A value of MessagePack. Unlike JSON, that has binary values, and numbers as keys.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Packed {
    Plain(Json),
    List(Vec<Packed>),
    Map(BTreeMap<Key, Packed>),
    Binary(Bytes),
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
enum Key {
    Text(String),
    Number(u64),
}

/// Returns the map before the state in the group's snapshot. It has to fit into the first block.
pub(super) fn snapshot_fields(disk: &SimDisk, group: u64) -> Map<String, Json> {
    let directory = Path::new(DATA).join(format!("snapshots/{group}"));
    let mut files = disk.files().into_iter().filter(|path| path.starts_with(&directory));
    let path = files.find(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
    let file = disk.with_durable(&path.expect("the group has a snapshot"), <[u8]>::to_vec).expect("it is listed");

    let header_bytes = u32::from_le_bytes(*file[HEADER_LENGTH_AT..].first_chunk().expect("it has a header"));
    let block = &file[HEADER_LENGTH_AT + FRAMING_BYTES + header_bytes as usize..];
    let (length, rest) = block.split_first_chunk().expect("it has a block");
    let map = &rest[..u64::from_le_bytes(*length) as usize];
    let fields: BTreeMap<String, Packed> = rmp_serde::from_slice(map).expect("it is a map");
    fields.into_iter().map(|(name, value)| (name, serde_json::json!(value))).collect()
}
