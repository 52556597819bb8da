//! Checks that the statements of the documents about the code are true.

use std::collections::BTreeSet;

use crate::assert_none;
use crate::source::{SourceFile, files, read, sources, workspace};

/// Returns the lines of a page that are not in code blocks.
fn prose_lines(page: &str) -> impl Iterator<Item = &str> {
    let mut in_block = false;
    page.lines().filter(move |line| {
        in_block ^= line.trim_start().starts_with("```");
        !in_block
    })
}

/// Returns the texts between backquotes, except in code blocks.
fn backquoted_texts(page: &str) -> impl Iterator<Item = &str> {
    prose_lines(page).flat_map(|line| line.split('`').skip(1).step_by(2))
}

/// Returns the pages in `docs`, those at the root, and the READMEs of `raft-kv` and `raftctl`.
fn pages() -> Vec<SourceFile> {
    let root = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", ".github/SECURITY.md"];
    root.into_iter()
        .chain(["raft-examples/kv/README.md", "raft-actor/ctl/README.md"])
        .map(|path| SourceFile { path: path.into(), text: read(path) })
        .chain(files("docs", ".md"))
        .collect()
}

/// Returns whether the anchor is empty, or GitHub makes it from one of the page's headings.
pub(crate) fn has_anchor(page: &str, anchor: &str) -> bool {
    let mut headings =
        prose_lines(page).filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    let is_kept = |c: &char| c.is_alphanumeric() || "-_".contains(*c);
    anchor.is_empty()
        || headings.any(|heading| heading.to_lowercase().replace(' ', "-").chars().filter(is_kept).eq(anchor.chars()))
}

/// Splits a line of the form `[label]: link`.
pub(crate) fn link_definition(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix('[')?.split_once("]: ")
}

#[test]
fn links_and_anchors_resolve() {
    let mut broken = Vec::new();
    for page in pages() {
        let own = workspace().join(&page.path);
        let links =
            prose_lines(&page.text).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split_once(')'));
        let definitions = prose_lines(&page.text).filter_map(link_definition).map(|(_, link)| link);
        for link in links.map(|(link, _)| link).chain(definitions).filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { own.clone() } else { own.with_file_name(file) };
            if !target.exists() || !has_anchor(&std::fs::read_to_string(target).unwrap_or_default(), anchor) {
                broken.push(format!("{}: {link}", page.path));
            }
        }
    }
    assert_none(broken, "these links lead nowhere");
}

/// Comments, error messages and alerts name pages by their path or by their file name alone.
#[test]
fn pages_named_in_code_exist() {
    let pages = pages();
    let mut broken = Vec::new();
    for source in [sources(""), files("raft-actor", ".js"), files("docs/deploy", "")].into_iter().flatten() {
        for word in source.text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-./#".contains(c)) {
            let (path, anchor) = word.trim_end_matches('.').split_once('#').unwrap_or((word.trim_end_matches('.'), ""));
            let path = format!("/{}", path.find("docs/").map_or(path.trim_start_matches(['.', '/']), |at| &path[at..]));
            let is_named = |page: &SourceFile| {
                format!("/{}", page.path.trim_start_matches('.')).ends_with(&path) && has_anchor(&page.text, anchor)
            };
            // A long doc comment may be a file beside its source.
            let is_included = || workspace().join(&source.path).with_file_name(word).is_file();
            if path.ends_with(".md") && !is_included() && !pages.iter().any(is_named) {
                broken.push(format!("{}: {word}", source.path));
            }
        }
    }
    assert_none(broken, "these pages or anchors do not exist");
}

/// The other pages describe the present product. Only a measurement has to name the build that it comes from.
#[test]
fn releases_have_one_page() {
    let page = read("CHANGELOG.md");
    let rows = page.lines().skip_while(|line| !line.starts_with("|-")).skip(1).take_while(|line| line.starts_with('|'));
    let cells = rows.flat_map(|row| row.split('|').skip(1).take(2)).map(str::trim);
    let versions_and_commits: BTreeSet<&str> = cells.filter(|cell| !cell.contains(' ')).collect();
    assert!(versions_and_commits.contains("0.1.0"), "the first table lists the releases");
    let mut found = Vec::new();
    let may_name_them = ["CHANGELOG.md", "docs/internals/BENCHMARKS.md"];
    for page in pages().iter().filter(|page| !may_name_them.contains(&page.path.as_str())) {
        let words = page.text.split(|c: char| !c.is_alphanumeric() && c != '.').map(|word| word.trim_matches('.'));
        found.extend(
            words.filter(|word| versions_and_commits.contains(word)).map(|word| format!("{}: {word}", page.path)),
        );
    }
    assert_none(found, "say this in the entry of that release in CHANGELOG.md, and link to it");
}

/// The core's own tests check the paths in `PROTOCOL.md`, because most are relative to that package.
#[test]
fn paths_named_in_internals_exist() {
    let mut missing = Vec::new();
    for page in files("docs/internals", ".md").iter().filter(|page| !page.path.ends_with("PROTOCOL.md")) {
        let is_path =
            |name: &&str| name.split_once('/').is_some_and(|(top, _)| top.starts_with("raft-") || top == "tests");
        let paths = backquoted_texts(&page.text).filter(|name| is_path(name) && !name.contains(' '));
        missing
            .extend(paths.filter(|path| !workspace().join(path).exists()).map(|path| format!("{}: {path}", page.path)));
    }
    assert_none(missing, "these paths do not exist");
}

fn drawing_of_actors() -> String {
    let page = read("docs/internals/ARCHITECTURE.md");
    let section = page.split_once("## The actors").expect("a section on the actors").1;
    section.split("```").nth(1).expect("a drawing").to_owned()
}

#[test]
fn every_name_in_drawing_of_actors_is_a_type() {
    let code: String = ["raft-actor/src", "raft-actor/core/src"]
        .into_iter()
        .flat_map(|at| files(at, ".rs"))
        .map(|file| file.text)
        .collect();
    let words: Vec<&str> = code.split(|c: char| !c.is_alphanumeric()).collect();
    let defines = |pair: &&[&str]| ["struct", "enum", "trait"].contains(&pair[0]);
    let types: BTreeSet<&str> = words.windows(2).filter(defines).map(|pair| pair[1]).collect();
    let drawing = drawing_of_actors();
    let names = drawing.split(|c: char| !c.is_alphanumeric()).filter(|word| word.starts_with(char::is_uppercase));
    assert_none(names.filter(|name| !types.contains(name)).map(str::to_owned).collect(), "these types do not exist");
    for actor in drawing.split('[').skip(1).filter_map(|rest| rest.split_once(']')).map(|(name, _)| name) {
        assert!(actor == "actor" || code.contains(&format!(" Actor for {actor}")), "{actor} is no actor");
    }
}

#[test]
fn walk_through_one_write_names_existing_files() {
    let page = read("docs/internals/ARCHITECTURE.md");
    let section = page.split("\n## ").find(|section| section.starts_with("One write")).expect("that section");
    let paths = backquoted_texts(section).filter(|name| name.ends_with(".rs") || name.ends_with('/'));
    let missing = paths.filter(|path| !workspace().join("raft-actor/src").join(path).exists());
    assert_none(missing.map(str::to_owned).collect(), "these paths do not exist");
}

#[test]
fn drawing_of_actors_matches_front_page() {
    let drawing = drawing_of_actors();
    let front_page = read("raft-actor/src/lib.rs").replace("\n//! ", "\n").replace("\n//!", "\n");
    assert!(front_page.contains(&format!("```{drawing}```")), "raft-actor/src/lib.rs lacks this drawing:\n{drawing}");
}

#[test]
fn readme_program_has_at_most_forty_lines() {
    let text = read("README.md");
    let program: Vec<&str> = text
        .lines()
        .skip_while(|line| !line.starts_with("```rust"))
        .skip(1)
        .take_while(|line| *line != "```")
        .collect();
    assert!(program.iter().any(|line| line.contains("fn main")), "the first Rust block is a complete program");
    assert!(program.len() <= 40, "the program of the README has {} lines", program.len());
}

#[test]
fn examples_are_short_and_have_run_instructions() {
    for source in sources("raft-examples/examples") {
        let name = source.path.rsplit('/').next().and_then(|file| file.strip_suffix(".rs")).expect("a Rust file");
        let command = format!("cargo run -p raft-demos --bin {name}");
        assert!(source.text.lines().take(12).any(|line| line.contains(&command)), "{} lacks: {command}", source.path);
        assert!(read("raft-examples/demos/Cargo.toml").contains(&format!("/{name}.rs")), "raft-demos lacks {name}");
        let lines = source.text.lines().count();
        assert!(lines <= 200, "{} has {lines} lines; drop a topic, and do not pack the code", source.path);
    }
}

/// Returns the names of metrics in a text. Those of a histogram come without `_bucket`.
fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let metrics = words.filter(|word| word.starts_with("raft_"));
    metrics.map(|name| name.strip_suffix("_bucket").unwrap_or(name)).collect()
}

#[test]
fn dashboard_and_alert_metrics_are_documented() {
    let code: Vec<_> = ["raft-actor", "raft-transport", "raft-examples"].into_iter().flat_map(sources).collect();
    let page = read("docs/reference/METRICS.md");
    for file in ["docs/deploy/grafana.json", "docs/deploy/alerts.yml"] {
        let text = read(file);
        let metrics = metrics_in(&text);
        assert!(metrics.len() > 10, "{file} uses only {metrics:?}");
        for name in metrics {
            let is_served = code.iter().any(|source| !source.is_test() && source.text.contains(&format!("\"{name}\"")));
            assert!(is_served, "{file} uses {name}, which no node has");
            assert!(page.contains(&format!("| `{name}` |")), "docs/reference/METRICS.md does not describe {name}");
        }
    }
}

#[test]
fn every_alert_names_its_paragraph() {
    let page = read("docs/reference/METRICS.md");
    let rules = read("docs/deploy/alerts.yml");
    let field = |line: &'static str| rules.lines().filter_map(move |text| text.trim().strip_prefix(line));
    let alerts: Vec<_> = field("- alert: ").zip(field("what_to_do: docs/reference/METRICS.md#")).collect();
    assert_eq!(alerts.len(), field("- alert: ").count(), "an alert does not say what to do");
    assert_eq!(alerts.len(), page.matches("\n### ").count(), "the page has one paragraph for each alert");
    for (name, anchor) in alerts {
        assert_eq!(anchor, name.to_lowercase().replace(' ', "-"));
        assert!(
            page.contains(&format!("\n### {name}\n")),
            "docs/reference/METRICS.md does not say what to do about {name}"
        );
    }
}
