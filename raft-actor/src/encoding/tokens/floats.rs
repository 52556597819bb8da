//! Reads a wide number for a type that asks for a float, and notes if that float [rounds](crate::encoding::rounding) it.

use rmp_serde::decode::Error;

use super::{Token, Tokens, Wanted};
use crate::encoding::rounding::{self, Precision};
use crate::encoding::skipped;

impl Tokens<'_> {
    /// `first`: the first byte of an `f64`, or of an integer with 32 or 64 bits.
    pub(super) fn number_for_float(&mut self, first: u8, wanted: Wanted) -> Result<Token<'static, 'static>, Error> {
        let (token, needed) = if matches!(first, 0xce | 0xd2) {
            let bytes = self.array()?;
            let token = if first == 0xce {
                Token::U32(u32::from_be_bytes(bytes))
            } else {
                Token::I32(i32::from_be_bytes(bytes))
            };
            (token, Precision::of_encoded(first, &bytes))
        } else {
            let bytes = self.array()?;
            let token = match first {
                0xcf => Token::U64(u64::from_be_bytes(bytes)),
                0xd3 => Token::I64(i64::from_be_bytes(bytes)),
                _ => Token::Float64(f64::from_be_bytes(bytes)),
            };
            (token, Precision::of_encoded(first, &bytes))
        };
        let offered = if wanted == Wanted::Float32 { Precision::Single } else { Precision::Double };
        if needed > offered {
            self.note_rounded();
        }
        Ok(token)
    }

    #[cold]
    fn note_rounded(&self) {
        let in_memory = self.name.and_then(|from_name| skipped::scalars(from_name).next());
        let name = in_memory.map_or(&self.streamed_name[..], |(_, name)| name);
        skipped::note(rounding::mark(name).as_bytes(), None);
    }
}
