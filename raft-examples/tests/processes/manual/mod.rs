//! Compares the tables of the reference with the programs, in both directions. The sources are read only for what no program can
//! list, such as the names of errors.

mod errors;
mod options;
mod routes;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

const RAFTCTL: &str = env!("CARGO_BIN_EXE_raftctl");

/// Statements about the product, such as "GET /raft/status needs read".
type Facts = BTreeSet<String>;

/// A row of a table, without the head.
struct Row {
    /// The title of the first column.
    title: String,
    cells: Vec<String>,
}

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the workspace")
}

/// Returns the rows of all tables on a page of the reference.
fn rows(page: &str) -> Vec<Row> {
    let text = fs::read_to_string(workspace().join("docs/reference").join(page)).expect("the page exists");
    let mut rows = Vec::new();
    let mut title = None::<String>;
    for line in text.lines().filter(|line| !line.starts_with("|-")) {
        let cells = Vec::from_iter(line.replace("\\|", "/").split('|').skip(1).map(|cell| cell.trim().to_owned()));
        if !line.starts_with('|') {
            title = None;
        } else if let Some(title) = &title {
            rows.push(Row { title: title.clone(), cells });
        } else {
            title = Some(cells[0].clone());
        }
    }
    rows
}

fn backquoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the name or the option with which a text begins.
fn leading_name(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c)).next().unwrap_or_default()
}

/// Returns the text of each Rust file at or below a path, without comments and tests.
fn sources(path: impl AsRef<Path>) -> Vec<String> {
    let path = workspace().join(path);
    if path.file_stem().is_some_and(|name| name.to_string_lossy().ends_with("tests")) {
        Vec::new()
    } else if path.is_dir() {
        fs::read_dir(path).expect("a folder").flat_map(|entry| sources(entry.expect("an entry").path())).collect()
    } else if path.extension().is_some_and(|ending| ending == "rs") {
        let text = fs::read_to_string(path).expect("a source file");
        let lines = text.split_inclusive('\n').take_while(|line| !line.contains("mod tests {"));
        vec![lines.filter(|line| !line.trim_start().starts_with("//")).collect()]
    } else {
        Vec::new()
    }
}

fn output(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[track_caller]
fn assert_same(page: &str, documented: &Facts, real: &Facts) {
    assert!(!real.is_empty(), "nothing was found to compare with {page}");
    let missing = real - documented;
    let invented = documented - real;
    assert!(documented == real, "{page} lacks {missing:#?}\nand has these, which the code lacks: {invented:#?}");
}
