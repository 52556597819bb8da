//! Turns the code blocks of pages into one shell script, which does what their reader does.
//!
//! Each command runs once, and the script waits only where the page says so. A retry would hide a command that fails for the reader.

use std::collections::BTreeMap;

/// Follows a command on a page, and is followed by the command's output.
const PRINTS: &str = "# prints ";
/// Follows a command on a page, and is followed by a text in quotes that the program of `cargo run` prints.
const WAIT_FOR_LINE: &str = "# wait for the line with ";

#[derive(Default)]
pub(super) struct Script {
    pub(super) text: String,
    /// The present text of each file that the pages have shown.
    files: BTreeMap<String, String>,
}

impl Script {
    /// Adds every code block of a page. A block is a whole file, an edit of a file, or commands.
    pub(super) fn add_page(&mut self, page: &str) {
        for block in page.split("```").skip(1).step_by(2) {
            let (language, code) = block.split_once('\n').expect("a block has lines");
            match (language, file_name(code)) {
                ("diff", Some(name)) => self.write(name, edited(&self.files[name], code)),
                (_, Some(name)) => self.write(name, code.to_owned()),
                ("rust,no_run", None) => self.write("src/main.rs", code.to_owned()),
                ("sh", None) => code.lines().for_each(|line| self.add_command(line)),
                _ => panic!("this block does not begin with the name of its file:\n{block}"),
            }
        }
    }

    /// Returns the name and the present text of each file in `src`.
    pub(super) fn sources(&self) -> impl Iterator<Item = (&str, &str)> {
        self.files.iter().filter_map(|(name, text)| Some((name.strip_prefix("src/")?, text.as_str())))
    }

    /// Returns the crates that `Cargo.toml` names.
    pub(super) fn dependencies(&self) -> Vec<String> {
        let (_, section) = self.files["Cargo.toml"].split_once("[dependencies]\n").expect("that section");
        let lines = section.lines().take_while(|line| !line.is_empty());
        lines.filter_map(|line| line.split_once(" = ")).map(|(name, _)| name.replace('-', "_")).collect()
    }

    fn write(&mut self, name: &str, text: String) {
        self.text += &format!("cat > {name} <<'END_OF_FILE'\n{text}END_OF_FILE\n");
        self.files.insert(name.to_owned(), text);
    }

    fn add_command(&mut self, line: &str) {
        self.text += &if let Some((command, output)) = line.split_once(PRINTS) {
            format!("prints {} {}\n", quoted(output), quoted(command.trim_end()))
        } else if let Some((command, text)) = line.split_once(WAIT_FOR_LINE) {
            format!("{command}\nawait_line {text}\n")
        } else {
            format!("{line}\n")
        };
    }
}

/// Returns the file name in the comment with which the code begins.
fn file_name(code: &str) -> Option<&str> {
    let first_line = code.lines().next()?.trim_start();
    first_line.strip_prefix("// ").or(first_line.strip_prefix("# ")).filter(|name| !name.contains(' '))
}

/// Applies a diff, whose parts are separated by `...`. Each part must fit exactly one place, so that a reader cannot go wrong.
fn edited(text: &str, diff: &str) -> String {
    let (_file_name, parts) = diff.split_once('\n').expect("a diff has lines");
    let mut text = text.to_owned();
    for part in parts.split(" ...\n") {
        let without = |sign: char| -> String {
            let lines = part.lines().filter(|line| !line.starts_with(sign));
            lines.flat_map(|line| ["\n", &line[1..]]).chain(["\n"]).collect()
        };
        let old = without('+');
        assert_eq!(text.matches(&old).count(), 1, "this edit must fit one place:\n{part}\nof this file:\n{text}");
        text = text.replace(&old, &without('-'));
    }
    text
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
