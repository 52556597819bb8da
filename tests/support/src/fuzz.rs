//! Seeded input for fuzz tests of parsers.

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::length::scaled;

/// Numbers at which lengths, counts and indexes change their encoding or overflow.
const NUMBERS: [u64; 13] =
    [0, 1, 0x7f, 0x80, 0xff, 0x100, 0xffff, 0x1_0000, 0x7fff_ffff, 0xffff_ffff, 1 << 32, 1 << 63, u64::MAX];
/// Characters of two, three and four bytes.
const CHARACTERS: [&str; 5] = ["é", "ß", "Σ", "€", "𝄞"];
/// Maximum length of a piece that is removed, repeated or taken from another sample.
const PIECE_BYTES_MAX: usize = 16;

/// Returns variants of valid samples, the same ones in every run. Half of them have one change, the others up to four.
///
/// # Panics
/// If there are no samples.
pub fn mutations(samples: &[&[u8]]) -> impl Iterator<Item = Vec<u8>> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    (0..scaled(50_000)).map(move |_| {
        let mut bytes = pick(samples, &mut rng).to_vec();
        for _ in 0..pick(&[1, 1, 1, 2, 3, 4], &mut rng) {
            mutate(&mut bytes, samples, &mut rng);
        }
        bytes
    })
}

/// Makes one change at a random place.
fn mutate(bytes: &mut Vec<u8>, samples: &[&[u8]], rng: &mut ChaCha8Rng) {
    let at = rng.random_range(0..=bytes.len());
    let (before, rest) = bytes.split_at(at);
    let next = rest.first().copied().unwrap_or(0);
    let (removed, inserted): (usize, Vec<u8>) = match rng.random_range(0..11_u8) {
        0 | 1 => (1, vec![next ^ (1_u8 << rng.random_range(0..8_u32))]),
        2 => (1, vec![rng.random()]),
        3 => (0, vec![rng.random()]),
        4 => (piece(rest, rng).len(), Vec::new()),
        5 => (0, piece(rest, rng).repeat(rng.random_range(1..=64_usize))),
        6 => {
            let other = pick(samples, rng);
            let from = rng.random_range(0..=other.len());
            (piece(rest, rng).len(), piece(&other[from..], rng).to_vec())
        }
        7 => (rest.len(), Vec::new()),
        8 | 9 => {
            let number = boundary_number(rng);
            (pick(&[1, number.len()], rng), number)
        }
        _ => {
            let character = pick(&CHARACTERS, rng).as_bytes();
            (pick(&[0, character.len()], rng), character.to_vec())
        }
    };
    *bytes = [before, inserted.as_slice(), &rest[removed.min(rest.len())..]].concat();
}

/// Returns one of [`NUMBERS`]: little-endian, big-endian, as MessagePack or as decimal text.
fn boundary_number(rng: &mut ChaCha8Rng) -> Vec<u8> {
    let number = pick(&NUMBERS, rng);
    let width = pick(&[1_usize, 2, 4, 8], rng);
    match rng.random_range(0..4_u8) {
        0 => number.to_le_bytes()[..width].to_vec(),
        1 => number.to_be_bytes()[8 - width..].to_vec(),
        2 => std::iter::once(0xcf).chain(number.to_be_bytes()).collect(),
        _ => number.to_string().into_bytes(),
    }
}

/// Returns the first few bytes.
fn piece<'a>(bytes: &'a [u8], rng: &mut ChaCha8Rng) -> &'a [u8] {
    &bytes[..rng.random_range(1..=PIECE_BYTES_MAX).min(bytes.len())]
}

fn pick<T: Copy>(items: &[T], rng: &mut ChaCha8Rng) -> T {
    items[rng.random_range(0..items.len())]
}
