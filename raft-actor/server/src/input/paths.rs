//! Paths in options. A shell replaces `~` and `$HOME`, but not behind `=`, in a file or in a unit of systemd.

use std::any::TypeId;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Command};

/// Lets all paths of a command and of its subcommands be parsed here.
pub fn with_path_parsers(command: Command) -> Command {
    let is_path = |option: &Arg| option.get_value_parser().type_id() == TypeId::of::<PathBuf>();
    let adjust = |option: Arg| if is_path(&option) { option.value_parser(PathParser) } else { option };
    command.mut_args(adjust).mut_subcommands(with_path_parsers)
}

/// A parser of its own, because the errors of others repeat the value, which may be a secret.
#[derive(Clone)]
struct PathParser;

impl TypedValueParser for PathParser {
    type Value = PathBuf;

    fn parse_ref(&self, command: &Command, option: Option<&Arg>, value: &OsStr) -> Result<PathBuf, clap::Error> {
        let path = PathBufValueParser::new().parse_ref(command, option, value)?;
        resolve(&path, std::env::home_dir()).map_err(|reason| {
            let option = option.map(ToString::to_string).unwrap_or_default();
            clap::Error::raw(ErrorKind::ValueValidation, format!("invalid value for '{option}': {reason}\n"))
                .with_cmd(command)
        })
    }
}

fn resolve(path: &Path, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let text = path.to_string_lossy();
    let exists = path.exists();
    let is_token = text.trim().len() == 64 && text.trim().bytes().all(|byte| byte.is_ascii_hexdigit());
    // The second one is the first in base64.
    let is_content = ["-----BEGIN", "LS0tLS1CRUdJT", " sha256:", "\n"].iter().any(|part| text.contains(part));
    if !exists && (is_token || is_content) {
        return Err("expected the path of a file, and this looks like its content".into());
    }
    match (path.strip_prefix("~"), home) {
        // Earlier builds have taken such a path as it is, and may have kept their data there.
        (Ok(_), _) if exists => Err(format!("a directory named ~ is here; write ./{text} for that, or the whole path")),
        (Ok(rest), Some(home)) => Ok(home.join(rest)),
        _ if !exists && (text.starts_with(['~', '$']) || text.contains("/$")) => {
            Err(format!("no shell has expanded {text}; write the whole path"))
        }
        _ => Ok(path.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tilde_is_the_home_directory_and_secrets_are_not_repeated() {
        let resolved = |text: &str| resolve(Path::new(text), Some("/home/ada".into()));
        assert_eq!([resolved("~/data"), resolved("./~/data")], [Ok("/home/ada/data".into()), Ok("./~/data".into())]);
        assert!(resolved("$HOME/data").is_err() && resolved("~ada/data").is_err());
        assert!(resolve(Path::new("~/data"), None).is_err());
        for secret in ["ab".repeat(32), "-----BEGIN PRIVATE KEY-----\nabab".to_owned()] {
            assert!(resolved(&secret).is_err_and(|why| !why.contains("abab")));
        }
    }
}
