//! The errors of HTTP.

use actix_web::http::StatusCode;
use raft_actor::internal::ErrorCode;

use super::{Facts, assert_same, backquoted, leading_name, rows, sources};

fn product_files() -> Vec<String> {
    let packages = ["raft-actor", "raft-actor/entities", "raft-actor/server", "raft-transport", "raft-examples/kv"];
    packages.iter().flat_map(|package| sources(format!("{package}/src"))).collect()
}

/// Returns the status with which a piece of code ends: `(409, `, `(StatusCode::CONFLICT, ` or `(HttpResponse::Conflict(), `.
fn trailing_status(code: &str) -> Option<u16> {
    let word =
        code.trim_end().strip_suffix(',')?.trim_end_matches("()").rsplit(['(', ':', ' ']).next()?.replace('_', "");
    let has_name = |status: &u16| {
        let reason = StatusCode::from_u16(*status).ok().and_then(|status| status.canonical_reason());
        reason.is_some_and(|reason| word.parse() == Ok(*status) || reason.replace(' ', "").eq_ignore_ascii_case(&word))
    };
    (400..=504).find(has_name)
}

/// Replaces each `ErrorCode::NoLeader` by `"no_leader"`.
fn with_names_of_codes(file: &str) -> String {
    let mut parts = file.split("ErrorCode::");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let variant = leading_name(part);
        let words = variant.chars().flat_map(|c| c.is_uppercase().then_some('_').into_iter().chain(c.to_lowercase()));
        // A function such as `from_name` is no variant.
        if let Some(name) = String::from_iter(words).strip_prefix('_') {
            let code = ErrorCode::from_name(name).unwrap_or_else(|| panic!("{variant} must have the name {name}"));
            assert_eq!(format!("{code:?}"), variant);
            text.push_str(&format!("{name:?}"));
        }
        text.push_str(&part[variant.len()..]);
    }
    text
}

/// `raft-kv` has names that `ErrorCode` lacks. A text counts as one by the code before it, and its status is compared if it stands there.
#[test]
fn http_has_the_names_and_statuses_of_errors() {
    let mut documented = Vec::new();
    for row in rows("HTTP.md").iter().filter(|row| row.title == "status") {
        let status: u16 = row.cells[0].parse().expect("a status");
        documented.extend(backquoted(&row.cells[1]).map(|name| (status, name.to_owned())));
    }
    let names = Facts::from_iter(documented.iter().map(|(_, name)| name.clone()));
    let mut real = Facts::new();
    // A code that is only defined is not sent.
    for file in product_files().iter().filter(|file| !file.contains("pub enum ErrorCode")) {
        let file = with_names_of_codes(file);
        let makes_responses = file.contains("ResponseError for");
        for (before, text) in file.split('"').zip(file.split('"').skip(1)) {
            if text.is_empty() || !text.chars().all(|c| c.is_ascii_lowercase() || c == '_') {
                continue;
            }
            let follows = |ends: [&str; 2]| ends.iter().any(|end| before.trim_end().ends_with(end));
            let status = trailing_status(before).or(follows(["unhealthy_response(", "not_ready("]).then_some(503));
            if let Some(status) = status.filter(|status| !documented.contains(&(*status, text.to_owned()))) {
                real.insert(format!("{status} {text}"));
            }
            let is_field = before == ": " && file.contains(&format!("\"error\": \"{text}\""));
            if is_field || (makes_responses && follows(["=>", "=> ("])) || names.contains(text) {
                real.insert(text.to_owned());
            }
        }
    }
    assert_same("HTTP.md", &names, &real);
}
