//! Packs disks into one small file. A log consists mostly of zeros, and the commands in the scenarios of repeated
//! letters.
//!
//! Each file begins with the length of its name (`u16`), the name (`NODE/path/on/the/disk`) and its length (`u64`).
//! Then come records until that length is reached: the length of some bytes (`u32`), these bytes, a count (`u32`), and
//! the byte that is repeated so often. All numbers are little-endian.

use std::path::{Path, PathBuf};
use std::{fs, io};

use raft_actor::internal::sim_disk::{KeepUnsynced, SimDisk};

use super::Disks;

/// Minimum number of equal bytes that are written as a count.
const EQUAL_BYTES_MIN: usize = 10;

/// Packs all files of these disks, including unsynced data. This ends all processes that use the disks.
pub fn pack(disks: &Disks) -> Vec<u8> {
    let mut out = Vec::new();
    for (node, disk) in disks {
        disk.crash_machine_keeping(KeepUnsynced::Everything);
        for path in disk.files() {
            let name = format!("{node}{}", path.display());
            disk.with_durable(&path, |bytes| pack_file(&name, bytes, &mut out)).expect("it is listed");
        }
    }
    out
}

/// Packs the files below a real directory, with names that are relative to it.
pub(super) fn pack_directory(root: &Path) -> io::Result<Vec<u8>> {
    let (mut out, mut left) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(name) = left.pop() {
        let path = root.join(&name);
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                left.push(name.join(entry?.file_name()));
            }
        } else {
            pack_file(&name.to_string_lossy(), &fs::read(path)?, &mut out);
        }
    }
    Ok(out)
}

fn pack_file(name: &str, bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&u16::try_from(name.len()).expect("a short name").to_le_bytes());
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
    let mut rest = bytes;
    while !rest.is_empty() {
        let different = rest.windows(EQUAL_BYTES_MIN).position(|bytes| bytes.iter().all(|byte| *byte == bytes[0]));
        let (literal, behind) = rest.split_at(different.unwrap_or(rest.len()));
        let byte = behind.first().copied().unwrap_or_default();
        let equal = behind.iter().take_while(|other| **other == byte).count();
        out.extend_from_slice(&u32::try_from(literal.len()).expect("a small file").to_le_bytes());
        out.extend_from_slice(literal);
        out.extend_from_slice(&u32::try_from(equal).expect("a small file").to_le_bytes());
        out.push(byte);
        rest = &behind[equal..];
    }
}

/// Returns the disks that were packed.
///
/// # Panics
/// If the bytes are not from [`pack`].
pub fn unpack(packed: &[u8]) -> Disks {
    let (mut disks, mut rest) = (Disks::new(), PackedDisk(packed));
    while !rest.0.is_empty() {
        let (name, bytes) = rest.read_file();
        let (node, path) = name.split_once('/').expect("a name begins with the node's id");
        let node = node.parse().expect("a node's id is a number");
        write_file(disks.entry(node).or_insert_with(|| SimDisk::new(node)), &Path::new("/").join(path), &bytes);
    }
    disks
}

/// Writes the files of a packed directory below `root`.
///
/// # Errors
/// If a file cannot be written.
pub fn unpack_directory(packed: &[u8], root: &Path) -> io::Result<()> {
    let mut rest = PackedDisk(packed);
    while !rest.0.is_empty() {
        let (name, bytes) = rest.read_file();
        let path = root.join(name);
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        fs::write(path, bytes)?;
    }
    Ok(())
}

pub(super) fn write_file(disk: &SimDisk, path: &Path, bytes: &[u8]) {
    let (process, directory) = (disk.process(), path.parent().expect("a file is in a directory"));
    let written = process.create_directory(directory).and_then(|()| {
        let file = process.create(path)?;
        file.write_at(bytes, 0)?;
        file.sync_data()?;
        process.sync_directory(directory)
    });
    written.expect("a new disk takes it");
}

struct PackedDisk<'a>(&'a [u8]);

impl<'a> PackedDisk<'a> {
    fn read_file(&mut self) -> (&'a str, Vec<u8>) {
        let length = self.read_number::<2>();
        let name = std::str::from_utf8(self.take(length)).expect("a name is text");
        let length = self.read_number::<8>();
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let literal = self.read_number::<4>();
            bytes.extend_from_slice(self.take(literal));
            let equal = self.read_number::<4>();
            bytes.extend([self.take(1)[0]].repeat(equal));
        }
        (name, bytes)
    }

    fn take(&mut self, length: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(length);
        self.0 = rest;
        taken
    }

    fn read_number<const BYTES: usize>(&mut self) -> usize {
        let mut number = [0; 8];
        number[..BYTES].copy_from_slice(self.take(BYTES));
        usize::try_from(u64::from_le_bytes(number)).expect("packed files fit into memory")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_disk_unpacks_unchanged() {
        let disks = Disks::from([(1, SimDisk::new(1)), (20, SimDisk::new(2))]);
        let contents = [b"".to_vec(), vec![0; 100_000], b"abc".repeat(50), [&b"head"[..], &[7; 30], b"tail"].concat()];
        for (at, bytes) in contents.iter().enumerate() {
            write_file(&disks[&1], Path::new(&format!("/data/{at}/file")), bytes);
            write_file(&disks[&20], Path::new(&format!("/data/{at}")), bytes);
        }
        let packed = pack(&disks);
        assert!(packed.len() < 1_000, "{}", packed.len());
        let unpacked = unpack(&packed);
        for (node, disk) in &disks {
            assert_eq!(disk.files(), unpacked[node].files());
            for path in disk.files() {
                let bytes = disk.with_durable(&path, <[u8]>::to_vec);
                assert_eq!(bytes, unpacked[node].with_durable(&path, <[u8]>::to_vec), "{}", path.display());
            }
        }
    }
}
