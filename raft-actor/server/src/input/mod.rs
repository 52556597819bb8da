//! Reads what people type and save, so that it means what they meant or is refused with the cause.

pub(crate) mod paths;
pub(crate) mod text_files;
mod times;

pub(crate) use paths::with_path_parsers;
pub(crate) use text_files::{read_text_file, read_text_file_lossy, strip_byte_order_mark};
pub use times::{parse_time, parse_time_within};
