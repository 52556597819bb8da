//! Reads the words of a statement, for the questions that SQLite does not answer. The outcome of commands depends on these
//! answers, so they must not change.

/// Returns the words, quoted texts and signs of SQL, without its comments. A doubled quote splits its text in two.
fn tokens(mut sql: &str) -> impl Iterator<Item = &str> {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let pairs = [("--", "\n"), ("/*", "*/"), ("'", "'"), ("\"", "\""), ("`", "`"), ("[", "]")];
    let next = move || {
        sql = sql.trim_start();
        let first = sql.chars().next()?;
        let length = match pairs.iter().find(|(start, _)| sql.starts_with(start)) {
            Some((start, end)) => sql[start.len()..].find(end).map(|at| start.len() + at + end.len()),
            None if is_in_word(first) => sql.find(|letter| !is_in_word(letter)),
            None => Some(first.len_utf8()),
        };
        let (token, rest) = sql.split_at(length.unwrap_or(sql.len()));
        sql = rest;
        Some(token)
    };
    std::iter::from_fn(next).filter(|token| !token.starts_with("--") && !token.starts_with("/*"))
}

/// Returns the first letters and digits of a statement in lower case, without its comments.
pub(crate) fn first_letters(mut sql: &str) -> String {
    let mut letters = String::new();
    while letters.len() < 48
        && let Some(letter) = sql.chars().next()
    {
        let comment =
            [("--", "\n"), ("/*", "*/")].into_iter().find_map(|(start, end)| Some((sql.strip_prefix(start)?, end)));
        sql = match comment {
            Some((rest, end)) => rest.split_once(end).map_or("", |(_, after)| after),
            None => &sql[letter.len_utf8()..],
        };
        letters.extend(letter.is_alphanumeric().then(|| letter.to_ascii_lowercase()));
    }
    letters
}

/// Returns whether a statement is a `DELETE` or a `DROP`.
pub(crate) fn only_deletes(sql: &str) -> bool {
    let is = |token: &str, word| token.eq_ignore_ascii_case(word);
    let mut tokens = tokens(sql);
    // SQLite reserves the word, and a `WITH` cannot contain it.
    tokens.next().is_some_and(|first| {
        is(first, "delete") || is(first, "drop") || (is(first, "with") && tokens.any(|token| is(token, "delete")))
    })
}

/// Returns whether SQL has this word, also as a quoted name.
pub(crate) fn has_name(sql: &str, name: &str) -> bool {
    tokens(sql).any(|token| token.trim_matches(['"', '`', '[', ']']).eq_ignore_ascii_case(name))
}

/// A word with parentheses behind it, in lower case.
pub(crate) struct WrittenCall {
    pub(crate) name: String,
    /// The tokens between them, without those in further parentheses.
    pub(crate) arguments: Vec<String>,
    pub(crate) is_in_default: bool,
}

pub(crate) fn calls_in(sql: &str) -> Vec<WrittenCall> {
    let sql = sql.to_ascii_lowercase();
    let mut before = "";
    let mut open = Vec::<WrittenCall>::new();
    let mut calls = Vec::new();
    for token in tokens(&sql) {
        match token {
            "(" => {
                let is_in_default = before == "default" || open.last().is_some_and(|call| call.is_in_default);
                open.last_mut().into_iter().for_each(|call| call.arguments.push(token.to_owned()));
                open.push(WrittenCall { name: before.to_owned(), arguments: Vec::new(), is_in_default });
            }
            ")" => calls.extend(open.pop()),
            _ => open.last_mut().into_iter().for_each(|call| call.arguments.push(token.to_owned())),
        }
        before = token;
    }
    calls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_verb_makes_a_deletion() {
        let deletions = ["/* old */ delete from t", "DROP TABLE t", "WITH o AS (SELECT 1) DELETE FROM t"];
        let others = ["", "'", "-- delete\nINSERT", "WITH o AS (SELECT 'it''s delete') INSERT INTO [delete]", "ü§"];
        assert!(deletions.into_iter().all(only_deletes) && !others.into_iter().any(only_deletes));
    }
}
