//! Builds the page "Raft made visible" as a single file, `raft-actor/page/raft.html`. It contains the style, the
//! scripts and the lab, so it opens with a double click and from any web server. Run it after every change in
//! `raft-actor/page`:
//!
//! ```sh
//! cargo run -p raft-lab --bin build-page
//! ```
//!
//! The page's content security policy names the hashes of its script and its style. So the browser runs nothing else in
//! the page, but the page may still send requests to the nodes of a cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs, io};

use base64::prelude::{BASE64_STANDARD, Engine};
use sha2::{Digest, Sha256};

const RESULT: &str = "raft.html";

fn main() -> ExitCode {
    let written =
        compressed_wasm(&page_directory()).and_then(|lab| build_page(&page_directory(), &lab)).and_then(|page| {
            fs::write(page_directory().join(RESULT), &page)?;
            Ok(page.len())
        });
    match written {
        Ok(length) => {
            println!("{RESULT}: {} KB", length / 1000);
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the directory with the sources of the page.
fn page_directory() -> PathBuf {
    let package =
        env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
    package.join("../page")
}

/// Returns the WebAssembly simulation `lab.wasm`, compressed with `gzip` and encoded in base64.
fn compressed_wasm(folder: &Path) -> io::Result<String> {
    let output = Command::new("gzip").args(["-9nc", "lab.wasm"]).current_dir(folder).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| error_with_file_name(&error, "gzip"))?;
    if output.status.success() { Ok(base64(&output.stdout)) } else { Err(io::Error::other("gzip has failed")) }
}

/// Returns the whole page as one file. The caller passes in the compressed `lab`, because versions of gzip compress the
/// same bytes differently.
fn build_page(folder: &Path, lab: &str) -> io::Result<String> {
    let (index, style) = take_styles(folder)?;
    let mut script = String::new();
    add_module(folder, "app.js", &mut BTreeSet::new(), &mut script)?;
    let lab_bytes = fs::read(folder.join("lab.wasm")).map_err(|error| error_with_file_name(&error, "lab.wasm"))?;
    let lab_hash = csp_hash(&lab_bytes);
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{}' 'wasm-unsafe-eval'; style-src 'sha256-{}'; img-src data:; connect-src http: https:; base-uri 'none'",
        csp_hash(&script),
        csp_hash(&style),
    );
    let mut page = index;
    for (from, to) in [
        (
            "<meta charset=\"utf-8\">",
            format!("<meta charset=\"utf-8\">\n<meta http-equiv=\"Content-Security-Policy\" content=\"{policy}\">"),
        ),
        (
            "<script type=\"module\" src=\"app.js\"></script>",
            format!("<style>{style}</style>\n<script type=\"module\">{script}</script>"),
        ),
        // Put `lab.wasm` at the end of the document, so that the browser shows the page while it loads. The script of
        // the page has the type `module`, so it runs only after the whole document has loaded.
        (
            "</body>",
            format!("<script type=\"text/plain\" id=\"lab.wasm\" data-sha256=\"{lab_hash}\">{lab}</script>\n</body>"),
        ),
    ] {
        if page.matches(from).count() != 1 {
            return Err(io::Error::other(format!("index.html has to contain this once: {from}")));
        }
        page = page.replace(from, &to);
    }
    Ok(page)
}

/// Returns `index.html` without its links to style sheets, and the content of these style sheets in the same order.
fn take_styles(folder: &Path) -> io::Result<(String, String)> {
    let mut page = String::new();
    let mut styles = String::new();
    for line in read(folder, "index.html")?.split_inclusive('\n') {
        let name = line.strip_prefix("<link rel=\"stylesheet\" href=\"").and_then(|rest| rest.strip_suffix("\">\n"));
        match name {
            Some(name) => styles.extend(code_lines(&read(folder, name)?).flat_map(|line| [line, "\n"])),
            None => page += line,
        }
    }
    Ok((page, styles))
}

/// Appends a module to the script, after the modules that it imports. Each module becomes a function, so that other
/// modules can use only its exports.
fn add_module(folder: &Path, name: &str, done: &mut BTreeSet<String>, script: &mut String) -> io::Result<()> {
    if !done.insert(name.to_owned()) {
        return Ok(());
    }
    let mut body = String::new();
    let mut exports = Vec::new();
    for line in code_lines(&read(folder, name)?) {
        if let Some(import) = line.strip_prefix("import ") {
            let (names, from) =
                import.strip_suffix("\";").and_then(|import| import.split_once(" from \"./")).ok_or_else(|| {
                    io::Error::other(format!("{name}: write imports as `import {{ a }} from \"./b.js\";`"))
                })?;
            // An import is relative to the directory of its module.
            let from = &format!("{}{from}", name.rfind('/').map_or("", |end| &name[..=end]));
            add_module(folder, from, done, script)?;
            body.push_str(&format!("const {} = {};\n", names.replace(" as ", ": "), module_variable(from)));
        } else if let Some(declaration) = line.strip_prefix("export ") {
            let words = declaration.split([' ', '(', '=']).filter(|word| !word.is_empty());
            exports.extend(
                words.skip_while(|word| ["async", "function", "const"].contains(word)).take(1).map(str::to_owned),
            );
            body.push_str(declaration);
            body.push('\n');
        } else {
            body.push_str(line);
            body.push('\n');
        }
    }
    script.push_str(&format!("\n// ---- {name} ----\n"));
    if exports.is_empty() {
        // Only the main module has no exports. It does not become a function, so that it can use `await` at its top
        // level.
        script.push_str(&body);
    } else {
        script.push_str(&format!(
            "const {} = (() => {{\n{body}return {{ {} }};\n}})();\n",
            module_variable(name),
            exports.join(", ")
        ));
    }
    Ok(())
}

/// Returns the lines of a script or a style sheet without their indentation, and without those that are empty or only a
/// comment. That saves a sixth of the page. So no string of a script may span lines.
fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_comment = false;
    text.lines().map(str::trim_start).filter(move |line| {
        let is_comment = is_in_comment || line.starts_with("/*");
        is_in_comment = is_comment && !line.ends_with("*/");
        !(is_comment || line.is_empty() || line.starts_with("//"))
    })
}

/// Returns the name of a module in the combined script: `ring_js` for `ring.js`.
fn module_variable(module: &str) -> String {
    module.replace(['.', '-', '/'], "_")
}

fn read(folder: &Path, name: &str) -> io::Result<String> {
    let text = fs::read_to_string(folder.join(name)).map_err(|error| error_with_file_name(&error, name))?;
    // These strings would make the browser end an inline script or style sheet in the wrong place.
    if name != "index.html" && (text.contains("</script") || text.contains("</style") || text.contains("<!--")) {
        return Err(io::Error::other(format!("{name} contains the end of a script, or a comment of HTML")));
    }
    Ok(text.replace("\r\n", "\n"))
}

fn error_with_file_name(error: &io::Error, name: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{name}: {error}"))
}

fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Returns the hash that stands for `content` in a content security policy.
fn csp_hash(content: impl AsRef<[u8]>) -> String {
    base64(&Sha256::digest(content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_page_matches_its_sources() {
        let committed = fs::read_to_string(page_directory().join(RESULT)).expect("it is committed");
        let (_, lab) = committed.rsplit_once("\">").expect("the lab is the last thing that stands in it");
        let (lab, _) = lab.split_once("</script>").expect("and ends");
        let page = build_page(&page_directory(), lab).expect("it can be built");
        assert!(committed == page, "raft.html is stale: run `cargo run -p raft-lab --bin build-page`");
        assert!(page.len() <= 665_000, "the page has {} bytes; 665 000 are the most", page.len());
    }
}
