//! Checks the licences of everything that the published packages depend on, with all features and on all platforms.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value as Json;

use crate::assert_none;
use crate::source::{read, workspace};

/// The page that lists the licences of the dependencies.
const PAGE: &str = "docs/reference/LICENCES.md";
/// The project's own licences. A dependency that offers one of them asks nothing further of users.
const OWN: [&str; 2] = ["MIT", "Apache-2.0"];
/// Licences that ask at most for a copy of their notice, as MIT does. The page must name each one that is needed.
const NOTICE_ONLY: [&str; 6] = ["BSD-3-Clause", "BSL-1.0", "CDLA-Permissive-2.0", "ISC", "Unicode-3.0", "Zlib"];
/// The packages that may have another licence. The page must name each one, and the published packages that use it.
const EXCEPTIONS: [(&str, &str); 2] = [("imbl", "MPL-2.0+"), ("imbl-sized-chunks", "MPL-2.0+")];

/// Returns whether a user who accepts only these licences may use a package with this SPDX expression, or `None` if the
/// expression is malformed. `AND` binds more tightly than `OR`, and `/` is Cargo's old spelling of `OR`.
fn is_satisfied(expression: &str, accepted: &[&str]) -> Option<bool> {
    let spaced = expression.replace('/', " OR ").replace('(', " ( ").replace(')', " ) ");
    let mut words: Vec<&str> = spaced.split_whitespace().rev().collect();
    evaluate(&mut words, accepted).filter(|_| words.is_empty())
}

/// Takes words from the end of `words`, up to a closing bracket.
fn evaluate(words: &mut Vec<&str>, accepted: &[&str]) -> Option<bool> {
    let mut earlier_choice = false;
    let mut this_choice = true;
    loop {
        this_choice &= match words.pop()? {
            "(" => evaluate(words, accepted).filter(|_| words.pop() == Some(")"))?,
            ")" | "AND" | "OR" | "WITH" => return None,
            licence => match words.pop_if(|word| *word == "WITH") {
                Some(_) => accepted.contains(&format!("{licence} WITH {}", words.pop()?).as_str()),
                None => accepted.contains(&licence),
            },
        };
        match words.pop_if(|word| ["AND", "OR"].contains(word)) {
            Some("AND") => {}
            Some(_) => {
                earlier_choice = earlier_choice || this_choice;
                this_choice = true;
            }
            None => return Some(earlier_choice || this_choice),
        }
    }
}

/// For the name and the licence of each dependency, the published packages that use it.
type Dependencies<'a> = BTreeMap<(&'a str, &'a str), BTreeSet<&'a str>>;

fn list(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().expect("a list").iter()
}

/// Follows the normal and the build dependencies of the published packages in the output of `cargo metadata`.
fn dependencies(metadata: &Json) -> Dependencies<'_> {
    let by_id = |items| list(items).map(|item| (item["id"].as_str(), item)).collect::<BTreeMap<_, _>>();
    let packages = by_id(&metadata["packages"]);
    let nodes = by_id(&metadata["resolve"]["nodes"]);
    let name = |id| packages[&id]["name"].as_str().expect("a name");
    let mut found = Dependencies::new();
    let members = list(&metadata["workspace_members"]).map(Json::as_str);
    for member in members.filter(|id| packages[id]["publish"].as_array().is_none_or(|to| !to.is_empty())) {
        let mut seen = BTreeSet::from([member]);
        let mut left = vec![member];
        while let Some(id) = left.pop() {
            let licence = packages[&id]["license"].as_str().unwrap_or("no SPDX expression");
            found.entry((name(id), licence)).or_default().insert(name(member));
            let used = list(&nodes[&id]["deps"]).filter(|dep| list(&dep["dep_kinds"]).any(|how| how["kind"] != "dev"));
            left.extend(used.map(|dep| dep["pkg"].as_str()).filter(|id| seen.insert(*id)));
        }
    }
    found
}

/// Returns what is wrong with these dependencies, given the text of the page.
fn violations(dependencies: &Dependencies<'_>, page: &str) -> Vec<String> {
    let named_notices = NOTICE_ONLY.into_iter().filter(|licence| page.contains(licence));
    let allowed = [&OWN[..], &NOTICE_ONLY].concat();
    let named = OWN.into_iter().chain(named_notices).collect::<Vec<_>>();
    let is_named = |package: &str| page.contains(&format!("`{package}`"));
    let violations = dependencies.iter().filter_map(|(&(package, licence), users)| {
        let (is_allowed, is_on_page) = if EXCEPTIONS.contains(&(package, licence)) {
            let names_licence = page.contains(licence.trim_end_matches('+'));
            (true, names_licence && is_named(package) && users.iter().all(|user| is_named(user)))
        } else {
            (is_satisfied(licence, &allowed) == Some(true), is_satisfied(licence, &named) == Some(true))
        };
        let fault = if is_allowed { "the page does not say so" } else { "that is not allowed" };
        (!is_on_page).then(|| format!("{package} ({licence}) is used by {users:?}, and {fault}"))
    });
    violations.collect()
}

/// Cargo fetches the packages of other platforms and features from the registry, unless it has them already.
#[test]
fn dependencies_have_allowed_licences_and_pages_name_the_exceptions() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--format-version", "1", "--all-features", "--locked"]).current_dir(workspace());
    let output = cargo.output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    let dependencies = dependencies(&metadata);
    let advice = format!("replace these packages, or allow them here and in {PAGE}");
    assert_none(violations(&dependencies, &read(PAGE)), &advice);
    for exception @ (name, licence) in EXCEPTIONS {
        assert!(dependencies.contains_key(&exception), "{exception:?} is not used; remove it here and in the pages");
        let readmes_of_users = list(&metadata["packages"])
            .filter(|package| dependencies[&exception].iter().any(|user| package["name"] == *user))
            .map(|package| package["manifest_path"].as_str().expect("a path").replace("Cargo.toml", "README.md"));
        for path in readmes_of_users.chain(["README.md".to_owned()]) {
            let readme = read(&path);
            let is_named = readme.contains(&format!("`{name}`")) && readme.contains(licence.trim_end_matches('+'));
            assert!(is_named, "{path} does not say that {name} is under {licence}");
        }
    }
    let is_used = |name| dependencies.keys().any(|(package, _)| *package == name);
    assert!(is_used("openraft") && is_used("cc") && !is_used("proptest"), "optional and build, but not for tests");
}

#[test]
fn spdx_expressions_are_evaluated() {
    for (expression, expected) in [
        ("MIT/GPL-3.0", Some(true)),
        ("MIT AND GPL-3.0", Some(false)),
        ("MIT OR ISC AND GPL-3.0", Some(true)),
        ("GPL-3.0 AND ISC OR MIT", Some(true)),
        ("(MIT OR ISC) AND GPL-3.0", Some(false)),
        ("(GPL-3.0 OR (MIT)) AND Apache-2.0", Some(true)),
        ("Apache-2.0 WITH Commons-Clause", Some(false)),
        ("Apache-2.0 WITH LLVM-exception OR MIT", Some(true)),
        ("MIT-advertising", Some(false)),
        ("MIT GPL-3.0", None),
        ("(MIT OR ISC", None),
        ("MIT OR", None),
        ("", None),
    ] {
        assert_eq!(is_satisfied(expression, &OWN), expected, "{expression}");
    }
}

#[test]
fn foreign_licences_and_unnamed_exceptions_are_refused() {
    let found = |package, licence, page| {
        violations(&Dependencies::from([((package, licence), BTreeSet::from(["app"]))]), page).concat()
    };
    let complete = "`app` uses `imbl` and `other` under MPL-2.0, and some under ISC";
    assert_eq!(found("imbl", "MPL-2.0+", complete) + &found("ring", "Apache-2.0 AND ISC", complete), "");
    assert!(found("other", "MPL-2.0+", complete).ends_with("not allowed"));
    assert!(found("imbl", "GPL-3.0", complete).ends_with("not allowed"));
    assert!(found("foldhash", "Zlib", complete).ends_with("does not say so"));
    for incomplete in ["`app` uses `imbl`", "`imbl` is under MPL-2.0", "`app` uses `imbl-sized-chunks` under MPL-2.0"] {
        assert!(found("imbl", "MPL-2.0+", incomplete).ends_with("does not say so"), "{incomplete}");
    }
}
