//! Reads the schema and the migrations that a build lists, before they reach the log. SQLite does not expose its tokenizer.

use std::io;

/// The operators with several characters, the longest first.
const OPERATORS: [&str; 10] = ["->>", "->", "||", "<=", "<>", "<<", ">=", ">>", "==", "!="];
/// The tables that SQLite creates by itself, and that `.schema` of `sqlite3` prints all the same.
const INTERNAL_TABLES: [&str; 3] = ["sqlite_sequence", "sqlite_stat1", "sqlite_stat4"];
/// The comments with which goose, sql-migrate and dbmate begin the part that undoes a migration.
const DOWN_MARKS: [&[&str]; 3] = [&["+goose", "down"], &["+migrate", "down"], &["migrate:down"]];

/// Splits a script as SQLite does, into tokens, comments and single characters of white space.
fn pieces(mut sql: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (piece, rest) = sql.split_at(first_length(sql)?);
        sql = rest;
        Some(piece)
    })
}

/// Returns the length of the first piece in bytes.
fn first_length(sql: &str) -> Option<usize> {
    let through = |from: usize, end: &str| sql[from..].find(end).map_or(sql.len(), |at| from + at + end.len());
    let length = match sql.as_bytes() {
        [] => return None,
        [b'-', b'-', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b'[', ..] => through(1, "]"),
        [b'x' | b'X', b'\'', ..] => through(2, "'"),
        [b'\'' | b'"' | b'`', ..] => {
            let quote = &sql[..1];
            let mut end = through(1, quote);
            while sql[end..].starts_with(quote) {
                end = through(end + 1, quote);
            }
            end
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number_length(sql),
        [0xef, 0xbb, 0xbf, ..] => '\u{feff}'.len_utf8(),
        [first, rest @ ..] if is_in_word(*first) || b"?:@#".contains(first) => {
            1 + rest.iter().take_while(|byte| is_in_word(**byte)).count()
        }
        _ => OPERATORS.iter().find(|operator| sql.starts_with(**operator)).map_or(1, |operator| operator.len()),
    };
    Some(length)
}

/// For SQLite, each character beyond ASCII is a letter, even a no-break space.
fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

fn number_length(sql: &str) -> usize {
    let is_hexadecimal = sql.starts_with("0x") || sql.starts_with("0X");
    let continues = |pair: &&[u8]| match **pair {
        [b'e' | b'E', b'+' | b'-'] => !is_hexadecimal,
        _ => pair[1] == b'.' || is_in_word(pair[1]),
    };
    1 + sql.as_bytes().windows(2).take_while(continues).count()
}

/// Returns whether SQLite skips this piece.
fn is_skipped(piece: &str) -> bool {
    piece.trim_ascii().is_empty() || piece == "\u{feff}" || piece.starts_with("--") || piece.starts_with("/*")
}

fn is_of_statement(piece: &str) -> bool {
    !is_skipped(piece) && piece != ";"
}

/// Returns whether two scripts differ only in what SQLite skips, and in the semicolons at their ends.
pub(crate) fn is_same_script(one: &str, other: &str) -> bool {
    fn tokens(script: &str) -> Vec<&str> {
        let mut tokens = Vec::from_iter(pieces(script).filter(|piece| !is_skipped(piece)));
        while tokens.last() == Some(&";") {
            tokens.pop();
        }
        tokens
    }
    tokens(one) == tokens(other)
}

/// Removes the statements that create SQLite's own tables, which SQLite would refuse. The lines keep their numbers.
pub(crate) fn without_internal_tables(script: &str) -> String {
    let pieces = Vec::from_iter(pieces(script));
    // With this PRAGMA, a dump can create them.
    if pieces.iter().any(|piece| piece.eq_ignore_ascii_case("writable_schema")) {
        return script.to_owned();
    }
    let mut kept = String::new();
    for statement in pieces.split_inclusive(|piece| *piece == ";") {
        let beginning = Vec::from_iter(statement.iter().copied().filter(|piece| !is_skipped(piece)).take(3));
        let is_internal = matches!(beginning[..], ["CREATE", "TABLE", name] if INTERNAL_TABLES.contains(&name));
        kept.extend(statement.iter().copied().filter(|piece| !is_internal || is_skipped(piece)));
    }
    kept
}

/// Refuses a script that would undo itself. `name` says which script it is.
pub(crate) fn refuse_down_part(name: &str, script: &str) -> io::Result<()> {
    let mut from_mark = pieces(script).skip_while(|piece| !is_down_mark(piece));
    match from_mark.next() {
        Some(mark) if from_mark.any(is_of_statement) => Err(io::Error::other(format!(
            "{name} has statements behind the comment {:?}, and SQLite would run them too. Remove that part. If a cluster has had \
             this script already, remove only the comment",
            mark.trim()
        ))),
        Some(_) | None => Ok(()),
    }
}

fn is_down_mark(piece: &str) -> bool {
    let Some(comment) = piece.strip_prefix("--").map(str::to_ascii_lowercase) else { return false };
    let words = Vec::from_iter(comment.split_ascii_whitespace().take(2));
    DOWN_MARKS.iter().any(|mark| words.starts_with(mark))
}

/// Warns if a comment may have swallowed statements. A migration that only marks a new version may have a comment, so this refuses none.
pub(crate) fn warn_of_long_comment(name: &str, script: &str) {
    let spans_lines = |piece: &str| piece.starts_with("--") && piece.trim_end().contains('\r');
    let has_text = !script.trim_start_matches('\u{feff}').trim().is_empty();
    let fault = if has_text && !pieces(script).any(is_of_statement) {
        "has text but no statement, so it changes nothing. If that is intended, make it empty"
    } else if pieces(script).any(spans_lines) {
        "has a line that ends with a carriage return alone, so a comment hides the lines behind it"
    } else {
        return;
    };
    crate::log::warn!(
        "{name} {fault}. A comment with -- ends only at a line feed. If a cluster has had this script, put the missing statements \
         into a new migration"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_and_comments_are_no_change() {
        for (one, other) in [
            ("UPDATE t SET a=-1,b=a||'x'", "\u{feff}-- why\r\nUPDATE t\r\n\tSET a = - 1, /* and */ b = a || 'x';\n"),
            ("SELECT t.a>=0xe+1.5e-3", "SELECT t . a >= 0xe + 1.5e-3 /* open"),
            ("", "-- nothing"),
        ] {
            assert!(is_same_script(one, other), "{other}");
        }
    }

    #[test]
    fn white_space_is_a_change_where_sqlite_reads_it() {
        for (one, other) in [
            ("-- why\nDROP TABLE t", "-- why\rDROP TABLE t"),
            ("-- why\nDROP TABLE t", "-- why DROP TABLE t"),
            ("SELECT 'a b'", "SELECT 'a  b'"),
            ("SELECT 'a\nb'", "SELECT 'a\r\nb'"),
            ("SELECT 'a''b'", "SELECT 'a' 'b'"),
            ("SELECT [a b], \"c\"", "SELECT [a  b], \"c\""),
            ("SELECT x'00'", "SELECT x '00'"),
            ("SELECT 1 - -1", "SELECT 1 --1"),
            ("SELECT 1 <= 2", "SELECT 1 < = 2"),
            ("SELECT 1.e5", "SELECT 1. e5"),
            ("CREATE TABLE t (a$b)", "CREATE TABLE t (a $b)"),
            ("CREATE TABLE t ( a)", "CREATE TABLE t (\u{a0}a)"),
            ("CREATE TABLE t (a€ b)", "CREATE TABLE t (a €b)"),
        ] {
            assert!(!is_same_script(one, other), "{other}");
        }
    }

    #[test]
    fn pieces_make_up_any_script() {
        let sample = "SELECT 'ä''a', x'0', 1ü, .5e+1, [€], \"ß\" /* ö */ ->> :é -- ü\n\u{feff};";
        for bytes in raft_test_support::fuzz::mutations(&[sample.as_bytes()]) {
            let script = String::from_utf8_lossy(&bytes);
            assert_eq!(without_internal_tables(&script), script);
        }
    }
}
