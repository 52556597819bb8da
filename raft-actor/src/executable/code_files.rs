//! Finds the files that hold the code of this process.
//!
//! Usually that is only the executable. But after `ld-linux.so PROGRAM`, Linux names the dynamic loader as the executable, and the
//! handlers may be in a shared library. So this asks which files are mapped at some addresses of the code.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::EXECUTABLE;

/// The key in the auxiliary vector of the address at which the kernel has put the dynamic loader.
const AT_BASE: usize = 7;
/// How the names of mappings begin that only hold a copy of the code, as after unpacking it, or after moving it to huge pages.
const COPIES: [&[u8]; 2] = [b"/memfd:", b"/anon_hugepage"];

/// Returns the executable, unless that is the dynamic loader, and then each other file with one of these addresses.
pub(super) fn code_files(addresses: &[usize]) -> Vec<PathBuf> {
    // The name gets a suffix when an upgrade replaces the file, which may happen between these lines.
    let name_before = fs::read_link(EXECUTABLE);
    let maps = fs::read("/proc/self/maps").unwrap_or_default();
    let names = Vec::from_iter([name_before, fs::read_link(EXECUTABLE)].into_iter().flatten());
    if names.is_empty() {
        return vec![EXECUTABLE.into()];
    }
    let mapped = Vec::from_iter(addresses.iter().filter_map(|address| file_at(&maps, *address)));
    choose(&names, mapped, runs_without_loader(&fs::read("/proc/self/auxv").unwrap_or_default()))
}

/// `names`: the names of the executable. `has_no_loader`: whether the kernel has started it without a dynamic loader. If it then
/// holds none of the code, it is the loader itself.
fn choose(names: &[PathBuf], mapped: Vec<PathBuf>, has_no_loader: bool) -> Vec<PathBuf> {
    let is_executable = |file: &PathBuf| names.iter().any(|name| as_in_maps(name) == file.as_os_str().as_bytes());
    let is_loader = has_no_loader && !mapped.is_empty() && !mapped.iter().any(is_executable);
    let mut files = if is_loader { Vec::new() } else { vec![PathBuf::from(EXECUTABLE)] };
    for file in mapped {
        if !is_executable(&file) && !files.contains(&file) {
            files.push(file);
        }
    }
    files
}

/// Returns a name as `/proc/self/maps` has it.
fn as_in_maps(name: &Path) -> Vec<u8> {
    Vec::from_iter(name.as_os_str().as_bytes().split(|byte| *byte == b'\n')).join(&b"\\012"[..])
}

/// Returns the file that is mapped at an address. A line has the range, four more fields, and the name after some spaces.
fn file_at(maps: &[u8], address: usize) -> Option<PathBuf> {
    let has_address = |line: &&[u8]| range_of(line).is_some_and(|range| range.contains(&address));
    let line = maps.split(|byte| *byte == b'\n').find(has_address)?;
    let name = line.splitn(6, |byte| *byte == b' ').nth(5)?.trim_ascii_start();
    let is_file = name.starts_with(b"/") && !COPIES.iter().any(|copy| name.starts_with(copy));
    if is_file { Some(OsStr::from_bytes(name).into()) } else { None }
}

fn range_of(line: &[u8]) -> Option<std::ops::Range<usize>> {
    let range = line.split(|byte| *byte == b' ').next()?;
    let (start, end) = str::from_utf8(range).ok()?.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

/// `vector`: the auxiliary vector, which has pairs of words.
fn runs_without_loader(vector: &[u8]) -> bool {
    let (words, _) = vector.as_chunks();
    let words = Vec::from_iter(words.iter().copied().map(usize::from_ne_bytes));
    words.chunks(2).any(|pair| pair == [AT_BASE, 0])
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAPS: &[u8] = b"1000-2000 r-xp 00000000 08:01 11                         /opt/my shop\n\
        2000-3000 r-xp 00000000 08:01 12                         /opt/libshop.so\n\
        3000-4000 r-xp 00000000 00:00 0 \n\
        4000-5000 r-xp 00000000 00:01 13                         /memfd:upx (deleted)\n";

    fn files(executable: &str, addresses: &[usize], has_no_loader: bool) -> Vec<String> {
        let mapped = addresses.iter().filter_map(|address| file_at(MAPS, *address)).collect();
        choose(&[executable.into()], mapped, has_no_loader).iter().map(|file| file.display().to_string()).collect()
    }

    #[test]
    fn ordinary_executable_is_the_only_file() {
        for is_static in [false, true] {
            assert_eq!(files("/opt/my shop", &[0x1000, 0x1fff], is_static), [EXECUTABLE]);
            assert_eq!(files("/opt/my shop", &[0x3000, 0x4000], is_static), [EXECUTABLE], "a packed one");
        }
        assert_eq!(code_files(&[(code_files as *const ()).addr()]), [Path::new(EXECUTABLE)]);
    }

    #[test]
    fn program_takes_the_place_of_the_dynamic_loader() {
        assert_eq!(files("/lib/ld-linux.so", &[0x1000, 0x1800], true), ["/opt/my shop"]);
        assert_eq!(files("/lib/ld-linux.so", &[0x1000, 0x2000], true), ["/opt/my shop", "/opt/libshop.so"]);
    }

    #[test]
    fn shared_library_with_the_code_counts_besides_the_executable() {
        for addresses in [[0x1000, 0x2000], [0x2000, 0x2800]] {
            assert_eq!(files("/opt/my shop", &addresses, false), [EXECUTABLE, "/opt/libshop.so"]);
        }
    }
}
