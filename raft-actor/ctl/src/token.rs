//! `raftctl token`: makes tokens for the HTTP interface of the nodes.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use raft_actor::internal::text_files::{encode_like, read_text_file};
use raft_actor_server::Role;
use raft_actor_server::internal::AccessList;
use serde_json::json;

use super::errors::Failure;
use super::printer::Printer;

/// Options of `raftctl token`.
#[derive(Debug, Clone, Args)]
pub(crate) struct TokenOptions {
    /// What the holder may do on HTTP: read; backup, which is to read and to download backups; write, which is to read and to
    /// change the data; or administer, which is everything
    pub(crate) role: Role,
    /// Name of the holder, for the log of the nodes
    pub(crate) name: String,
    /// Add the token to this file, which the nodes get as --tokens. If there is none, it is created
    #[arg(long, value_name = "FILE")]
    pub(crate) tokens: PathBuf,
}

/// Makes a token, adds its hash to the file, and prints the token.
pub(super) fn create(out: Printer, options: &TokenOptions) -> Result<(), Failure> {
    let token = add_new_token(options)?;
    raft_actor_server::internal::restrict_stdout();
    let TokenOptions { role, name, tokens } = options;
    let object = json!({ "token": token, "role": role.to_string(), "name": name, "file": tokens });
    out.print(|| token.clone(), [object])
}

/// Makes a token, and adds its hash to the file.
fn add_new_token(TokenOptions { role, name, tokens: path }: &TokenOptions) -> Result<String, Failure> {
    let token = raft_actor::internal::local_secret::new_token();
    let failed = |reason: String| Failure::TokenNotAdded { path: path.clone(), reason };
    let present = match read_text_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        present => present.map_err(|error| failed(error.to_string()))?,
    };
    let end = if present.is_empty() || present.ends_with('\n') { "" } else { "\n" };
    let line = format!("{end}{}\n", AccessList::line(*role, &token, name));
    // Refuse a name with a line break, because it would add a second entry to the token file.
    let is_line = !line.trim().contains(['\n', '\r']);
    let checked = format!("{present}{line}").parse::<AccessList>().map_err(|error| error.to_string());
    checked.and_then(|_| is_line.then_some(()).ok_or("the name has to be on one line".into())).map_err(failed)?;
    // Scripts expect nothing but the token.
    if io::stderr().is_terminal() {
        let has_name = |old: &str| !old.starts_with('#') && old.ends_with(&format!(" {name}"));
        if present.is_empty() {
            super::printer::warn(format!("{} is a new file; give it to the nodes as --tokens", path.display()));
        } else if present.lines().any(has_name) {
            super::printer::warn(format!("{name} has another token in {}, which keeps working", path.display()));
        }
    }
    append_line(path, &line).map_err(|error| failed(error.to_string()))?;
    Ok(token)
}

fn append_line(path: &Path, line: &str) -> io::Result<()> {
    let mut options = File::options();
    options.create(true).read(true).append(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(path)?;
    let mut beginning = Vec::new();
    (&file).take(2).read_to_end(&mut beginning)?;
    file.write_all(&encode_like(&beginning, line))?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn new_token_is_appended_to_existing_ones() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("tokens");
        let make = |name: &str| {
            add_new_token(&TokenOptions { role: Role::Write, name: name.to_owned(), tokens: path.clone() })
        };
        make("shop").expect("a new file");
        let text = fs::read_to_string(&path).expect("a file");
        fs::write(&path, format!("# ours\n{}", text.trim_end())).expect("a file");
        make("the till").expect("another line");
        let text = fs::read_to_string(&path).expect("a file");
        assert!(
            text.lines().count() == 3 && text.ends_with(" the till\n") && text.parse::<AccessList>().is_ok(),
            "{text}"
        );
        for name in ["", "a\nadminister sha256:x b", "a\radminister raft:client/b b"] {
            assert!(make(name).is_err());
            assert_eq!(fs::read_to_string(&path).expect("a file"), text);
        }
    }

    #[test]
    fn file_keeps_its_encoding() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for mark in [&b"\xff\xfe"[..], b"\xfe\xff", b"\xef\xbb\xbf"] {
            fs::write(&file, [mark, &encode_like(mark, "# Müller\r\n")].concat()).expect("a file");
            let options = TokenOptions { role: Role::Read, name: "Zoë".to_owned(), tokens: file.path().to_owned() };
            let token = add_new_token(&options).expect("another line");
            let line = AccessList::line(Role::Read, &token, "Zoë");
            assert_eq!(read_text_file(file.path()).expect("text"), format!("# Müller\r\n{line}\n"));
        }
    }
}
