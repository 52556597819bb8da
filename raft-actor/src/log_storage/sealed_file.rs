//! Small files with one value: eight magic bytes, MessagePack with named fields, and a CRC of everything before it.

use std::num::TryFromIntError;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::disk::{self, Disk};
use super::{LogError, io_error};
use crate::encoding::{decode_record, encode_to_vec};

/// Maximum size of such a file in bytes.
const BYTES_MAX: usize = 16 << 20;

/// A value that has a file of its own.
pub(crate) trait SealedFile: Serialize + DeserializeOwned {
    /// The beginning of the file. Another format gets other bytes.
    const MAGIC: &[u8; 8];

    /// Replaces the file `name` in `directory`, atomically and durably.
    fn store(&self, disk: &dyn Disk, directory: &Path, name: &str) -> Result<(), LogError> {
        let mut file = [Self::MAGIC.as_slice(), &encode_to_vec(self).expect("the value is plain data")].concat();
        file.extend_from_slice(&crc32fast::hash(&file).to_le_bytes());
        disk::replace(disk, directory, name, &file).map_err(io_error("write", &directory.join(name)))
    }

    /// Reads the value. Returns `None` if the file is missing, is damaged, or has another format.
    fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, LogError> {
        let file = disk::read_small_file(disk, path, BYTES_MAX).map_err(io_error("read", path))?.unwrap_or_default();
        let checked = file.split_last_chunk().filter(|(rest, crc)| crc32fast::hash(rest).to_le_bytes() == **crc);
        Ok(checked.and_then(|(rest, _)| decode_record(rest.strip_prefix(Self::MAGIC)?).ok()))
    }
}

/// Returns the beginning of an identity file, a snapshot or a backup: magic, version, length, `header` and a checksum.
pub(crate) fn seal_header(magic: &[u8; 8], version: u32, header: &[u8]) -> Result<Vec<u8>, TryFromIntError> {
    let mut sealed = [&magic[..], &version.to_le_bytes(), &u32::try_from(header.len())?.to_le_bytes(), header].concat();
    sealed.extend_from_slice(&crc32fast::hash(&sealed).to_le_bytes());
    Ok(sealed)
}
