//! The macros with which the library logs. They are those of `tracing`, but escape the control characters of the message and of each
//! field with `%` or `?`. So a key, a path or the text of a panic can neither begin a line of its own nor steer a terminal, whatever
//! subscriber the program has. A subscriber quotes plain text fields itself, except for one with the name `message`.

use std::fmt::{self, Debug, Display, Write};

pub use crate::{__log_debug as debug, __log_error as error, __log_info as info, __log_warn as warn};

/// The target of the only event with several lines, which is the backtrace of a panic.
pub const BACKTRACE_TARGET: &str = "raft_actor::backtrace";

/// Returns whether a character controls a terminal, ends a line, or changes the direction of the text behind it.
pub fn needs_escape(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Formats a value on one line, with escapes such as `\n` and `\u{1b}` for its control characters. A second use changes nothing.
pub struct OneLine<T>(pub T);

impl<T: Display> Display for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaper(f), "{}", self.0)
    }
}

impl<T: Debug> Debug for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaper(f), "{:?}", self.0)
    }
}

/// Erases the type of a field, so that generic code that logs does not grow with each such type.
pub fn displayed(value: &dyn Display) -> OneLine<&dyn Display> {
    OneLine(value)
}

/// Like [`displayed`], for a field with `?`.
pub fn debugged(value: &dyn Debug) -> OneLine<&dyn Debug> {
    OneLine(value)
}

struct Escaper<'a, 'b>(&'a mut fmt::Formatter<'b>);

impl Write for Escaper<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            if needs_escape(character) {
                write!(self.0, "{}", character.escape_default())?;
            } else {
                self.0.write_char(character)?;
            }
        }
        Ok(())
    }
}

/// Moves one field after another into the brackets, and then logs the message.
#[doc(hidden)]
#[macro_export]
macro_rules! __log {
    ($level:ident [$($done:tt)*] $text:literal $($arguments:tt)*) => {
        ::tracing::$level!($($done)* "{}", $crate::internal::log::OneLine(format_args!($text $($arguments)*)))
    };
    ($level:ident [$($done:tt)*] %$name:ident, $($rest:tt)+) => {
        $crate::__log!($level [$($done)*] $name = %$name, $($rest)+)
    };
    ($level:ident [$($done:tt)*] ?$name:ident, $($rest:tt)+) => {
        $crate::__log!($level [$($done)*] $name = ?$name, $($rest)+)
    };
    ($level:ident [$($done:tt)*] $name:ident = %$value:expr, $($rest:tt)+) => {
        $crate::__log!($level [$($done)* $name = %$crate::internal::log::displayed(&&$value),] $($rest)+)
    };
    ($level:ident [$($done:tt)*] $name:ident = ?$value:expr, $($rest:tt)+) => {
        $crate::__log!($level [$($done)* $name = ?$crate::internal::log::debugged(&&$value),] $($rest)+)
    };
    ($level:ident [$($done:tt)*] $($name:ident).+ $(= $value:expr)?, $($rest:tt)+) => {
        $crate::__log!($level [$($done)* $($name).+ $(= $value)?,] $($rest)+)
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __log_debug {
    ($($event:tt)+) => { $crate::__log!(debug [] $($event)+) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __log_info {
    ($($event:tt)+) => { $crate::__log!(info [] $($event)+) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __log_warn {
    ($($event:tt)+) => { $crate::__log!(warn [] $($event)+) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __log_error {
    ($($event:tt)+) => { $crate::__log!(error [] $($event)+) };
}

#[cfg(test)]
mod tests {
    use raft_test_support::warnings::Warnings;

    use super::OneLine;

    #[test]
    fn only_control_characters_are_escaped() {
        let plain = "Grüße, 'ที่' \"C:\\data\" 🦀";
        assert_eq!(OneLine(plain).to_string(), plain);
        let escaped = OneLine("a\r\n\t\x1b[2J\u{85}\u{9b}\u{2028}\u{202e}").to_string();
        assert_eq!(escaped, r"a\r\n\t\u{1b}[2J\u{85}\u{9b}\u{2028}\u{202e}");
        assert_eq!(OneLine(&escaped).to_string(), escaped);
    }

    #[test]
    fn any_subscriber_gets_escaped_messages_and_fields() {
        let warnings = Warnings::default();
        let key = "a\nb";
        let raw = format_args!("c\x1bd");
        tracing::subscriber::with_default(warnings.clone(), || {
            super::warn!(%key, ?raw, shown = %key, quoted = key, count = 7, "lost {key} and {}", raw);
        });
        let line = warnings.0.lock().expect("no panic").concat();
        for part in [r"lost a\nb and c\u{1b}d", r"key: a\nb", r"raw: c\u{1b}d", r"shown: a\nb", "count: 7"] {
            assert!(line.contains(part), "{line}");
        }
        assert!(!line.contains(char::is_control), "{line}");
    }
}
