//! Reads what people type and save, so that it means what they meant or is refused with the cause.

mod paths;
mod text_files;
mod times;

pub use paths::with_path_parsers;
pub use text_files::{read_text_file, strip_byte_order_mark};
pub use times::{parse_time, parse_time_within};
