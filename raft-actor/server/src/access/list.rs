//! The access list: the tokens and certificates that may use the HTTP interface.

use std::collections::{HashMap, HashSet};
use std::str::FromStr;

use hex::FromHex;
use raft_transport::Role;
use sha2::{Digest, Sha256};

/// A person or program that holds a token or certificate for the HTTP interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CredentialHolder {
    /// The holder's name, which appears in the node's log messages.
    pub(crate) name: String,
    /// The permissions of this token or certificate holder.
    pub(crate) role: Role,
}

/// The access list. Each line of its file has a role, the SHA-256 of a token or the name in a certificate, and the name
/// of the holder.
///
/// The file does not contain the tokens, so whoever reads it cannot use them. This needs tokens that cannot be guessed,
/// such as those of `raftctl token`.
#[derive(Debug, Clone)]
pub struct AccessList {
    entries: HashMap<Credential, CredentialHolder>,
    /// The certificates that an earlier list of this process had, and this one has not.
    delisted: HashSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Credential {
    /// The SHA-256 of a token.
    Token([u8; 32]),
    /// The name in a client certificate.
    Certificate(String),
}

/// A line of the access list is not valid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct AccessListError {
    /// The number of the invalid line, counted from 1.
    pub line: usize,
    /// Why the line is not valid.
    pub reason: String,
}

impl AccessList {
    /// Returns the line of the access list that grants `role` to this token. The caller adds the line to the file.
    pub fn line(role: Role, token: &str, name: &str) -> String {
        format!("{role:10} sha256:{} {name}", hex::encode(Sha256::digest(token)))
    }

    /// Returns whether the access list is empty, so that no client could use the HTTP interface.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns this list with only the rights that the valid lines of `text` still give.
    pub(super) fn confirmed_by(&self, text: &str) -> Self {
        let mut entries = HashMap::<Credential, CredentialHolder>::new();
        for (proof, stated) in lines(text).filter_map(|line| parse_entry(line).ok()) {
            if let Some(known) = self.entries.get(&proof) {
                let kept = entries.entry(proof).or_insert_with(|| known.clone());
                kept.role = kept.role.limited_to(stated.role);
            }
        }
        Self { entries, delisted: HashSet::new() }
    }

    /// Returns this list as the successor of `earlier`.
    pub(super) fn after(mut self, earlier: &Self) -> Self {
        let listed = earlier.entries.keys().filter_map(|proof| match proof {
            Credential::Certificate(name) => Some(name),
            Credential::Token(_) => None,
        });
        let is_gone = |name: &&String| !self.entries.contains_key(&Credential::Certificate((*name).clone()));
        self.delisted = listed.chain(&earlier.delisted).filter(is_gone).cloned().collect();
        self
    }

    /// Returns the role of a certificate on the Raft port. Without a role, it may do everything there. So one whose line was
    /// deleted or mistyped keeps the lowest role.
    pub(super) fn role_on_raft_port(&self, names: &[String]) -> Option<Role> {
        let listed = self.holder_of_certificate(names).map(|holder| holder.role);
        listed.or_else(|| names.iter().any(|name| self.delisted.contains(name)).then_some(Role::Read))
    }

    /// Returns the names of those whose token or certificate `newer` does not have.
    pub(super) fn holders_missing_in(&self, newer: &Self) -> impl Iterator<Item = &str> {
        let gone = self.entries.iter().filter(|(proof, _)| !newer.entries.contains_key(proof));
        gone.map(|(_, holder)| holder.name.as_str())
    }

    /// Returns the holder of this token. Only hashes are compared, so the duration of the look-up reveals no token.
    pub(crate) fn holder_of_token(&self, token: &str) -> Option<&CredentialHolder> {
        self.entries.get(&Credential::Token(Sha256::digest(token).into()))
    }

    /// Returns the holder of the certificate with these names. If several holders match, returns the one with the
    /// highest role.
    pub(crate) fn holder_of_certificate(&self, names: &[String]) -> Option<&CredentialHolder> {
        let holders = names.iter().filter_map(|name| self.entries.get(&Credential::Certificate(name.clone())));
        holders.max_by_key(|holder| holder.role)
    }
}

impl FromStr for AccessList {
    type Err = AccessListError;

    fn from_str(text: &str) -> Result<Self, AccessListError> {
        let mut entries = HashMap::<Credential, CredentialHolder>::new();
        for (at, line) in lines(text).enumerate() {
            if hides_an_entry(line) {
                let reason = "another entry begins within this line, as after joining files without a final line break; \
                              give each entry a line of its own";
                return Err(AccessListError { line: at + 1, reason: reason.to_owned() });
            }
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (proof, holder) = parse_entry(line).map_err(|reason| AccessListError { line: at + 1, reason })?;
            if let Some(other) = entries.get(&proof) {
                let reason = format!("{} has the same token or certificate as {}", holder.name, other.name);
                return Err(AccessListError { line: at + 1, reason });
            }
            entries.insert(proof, holder);
        }
        Ok(Self { entries, delisted: HashSet::new() })
    }
}

/// Returns the trimmed lines, which end with LF, CR LF or CR. Files that were joined may each begin with a byte order mark.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r')).map(|line| line.trim_start_matches('\u{feff}').trim())
}

/// Returns whether a name or a comment runs into a further entry. An entry in a comment is a revoked one, unless its role is the
/// end of another word.
fn hides_an_entry(line: &str) -> bool {
    let words = line.split_whitespace();
    let mut is_comment = false;
    words.clone().zip(words.skip(1)).enumerate().any(|(at, (word, next))| {
        is_comment |= word.contains('#');
        let before_role = Role::ALL.iter().find_map(|role| word.strip_suffix(role.keyword()));
        let is_joined = |before: &str| match is_comment {
            true => before.ends_with(|last: char| last.is_alphanumeric() || ['.', '\u{feff}'].contains(&last)),
            false => at > 1,
        };
        before_role.is_some_and(is_joined) && parse_credential(next).is_ok()
    })
}

fn parse_entry(line: &str) -> Result<(Credential, CredentialHolder), String> {
    let mut words = line.split_whitespace();
    let role = words.next().unwrap_or_default().parse::<Role>();
    let role =
        role.map_err(|why| format!("{why}. A line is ROLE sha256:HASH NAME, as raftctl token --tokens adds it"))?;
    let proof = parse_credential(words.next().unwrap_or_default())?;
    let name = words.collect::<Vec<_>>().join(" ");
    if name.is_empty() {
        return Err("the name is missing; expected ROLE sha256:HASH NAME".into());
    }
    Ok((proof, CredentialHolder { name, role }))
}

/// Parses the second word of a line of the access list: a token's hash or a certificate's name. The error message must
/// not repeat the word, because it may be a token.
fn parse_credential(word: &str) -> Result<Credential, String> {
    if word.starts_with("raft:") {
        return Ok(Credential::Certificate(word.to_owned()));
    }
    let hash = word.strip_prefix("sha256:").and_then(|digits| <[u8; 32]>::from_hex(digits).ok());
    if hash == Some(Sha256::digest("").into()) {
        return Err("this is the SHA-256 of an empty token: the program that made it got nothing".into());
    }
    hash.map(Credential::Token).ok_or_else(|| {
        "the second word has to be sha256: and the SHA-256 of a token in 64 hexadecimal digits, not the token itself \
         (raftctl token makes both), or the name in a certificate, as in raft:demo/client/billing"
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list() -> AccessList {
        let certificate = "administer raft:demo/client/ada Ada Lovelace";
        let lines = [
            "# who may do what".to_owned(),
            AccessList::line(Role::Read, "r-token", "grafana"),
            String::new(),
            AccessList::line(Role::Write, "w-token", "shop"),
            certificate.to_owned(),
        ];
        lines.join("\n").parse().expect("a list")
    }

    #[test]
    fn token_or_certificate_grants_a_role() {
        let list = list();
        let role = |token: &str| list.holder_of_token(token).map(|holder| (holder.name.as_str(), holder.role));
        assert_eq!(role("r-token"), Some(("grafana", Role::Read)));
        assert_eq!(role("w-token"), Some(("shop", Role::Write)));
        assert_eq!([role(""), role("w-toke"), role("raft:demo/client/ada")], [None; 3]);
        let names = ["raft:demo/client/bob", "raft:demo/client/ada"].map(str::to_owned);
        let ada = list.holder_of_certificate(&names).expect("she is listed");
        assert_eq!((ada.name.as_str(), ada.role), ("Ada Lovelace", Role::Administer));
        assert_eq!(list.holder_of_certificate(&names[..1]), None);
    }

    #[test]
    fn every_kind_of_line_end_ends_a_line() {
        let [ada, bob] = ["ada", "bob"].map(|name| AccessList::line(Role::Read, name, name));
        for end in ["\n", "\r\n", "\r"] {
            let list: AccessList = ["# ours", &ada, &bob, ""].join(end).parse().expect("a list");
            let name = |token| list.holder_of_token(token).map(|holder| holder.name.as_str());
            assert_eq!([name("ada"), name("bob")], [Some("ada"), Some("bob")], "{end:?}");
            let broken = [&ada, &format!("\u{feff}# {bob}"), "wrong"].join(end);
            assert_eq!(broken.parse::<AccessList>().expect_err("a wrong line").line, 3);
            assert_eq!(list.holders_missing_in(&list.confirmed_by(&broken)).collect::<Vec<_>>(), ["bob"]);
        }
    }

    #[test]
    fn text_with_a_mistake_takes_rights_away_and_gives_none() {
        let lines = [AccessList::line(Role::Read, "w-token", "shop"), AccessList::line(Role::Read, "new", "eve")];
        let list = list().confirmed_by(&format!("{}\nwrong\n", lines.join("\n")));
        let role = |token: &str| list.holder_of_token(token).map(|holder| holder.role);
        assert_eq!([role("r-token"), role("w-token"), role("new")], [None, Some(Role::Read), None]);
    }

    #[test]
    fn certificate_gains_no_rights_by_losing_its_line() {
        let ada = ["raft:demo/client/ada".to_owned()];
        let mistyped = list().confirmed_by("raed raft:demo/client/ada Ada").after(&list());
        let deleted = "# nobody".parse::<AccessList>().expect("a list").after(&mistyped);
        let again = list().after(&deleted);
        let roles = [&mistyped, &deleted, &again].map(|list| list.role_on_raft_port(&ada));
        assert_eq!(roles, [Some(Role::Read), Some(Role::Read), Some(Role::Administer)]);
        assert_eq!(deleted.role_on_raft_port(&["raft:demo/client/bob".to_owned()]), None);
    }

    #[test]
    fn files_joined_without_a_line_break_are_refused() {
        let [ada, bob] = ["ada", "bob"].map(|name| AccessList::line(Role::Write, name, name));
        for first in [ada.clone(), format!("{ada} "), format!("# {ada}"), "# That is all.".to_owned()] {
            for second in [&bob, &format!("\u{feff}{bob}"), "read raft:client/bob bob"] {
                let error = format!("\n{first}{second}\n").parse::<AccessList>().expect_err(second);
                assert!(error.line == 2 && error.reason.contains("a line of its own"), "{error}");
            }
        }
        let same_name = "write raft:client/a raft:client/a".to_owned();
        for line in [format!("#{bob}"), format!("# until May: {bob}"), format!("{ada} # was {bob}"), same_name] {
            assert!(line.parse::<AccessList>().is_ok(), "{line}");
        }
    }

    /// The hash is the one of `printf %s abc | sha256sum`, so that a token needs no program of ours.
    #[test]
    fn token_file_stores_hash_not_token() {
        let line = AccessList::line(Role::Write, "abc", "shop");
        let hash = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(line, format!("write      sha256:{hash} shop"));
    }

    #[test]
    fn no_damaged_list_grants_more_or_repeats_a_hash() {
        let line = AccessList::line(Role::Read, "abc", "shop");
        let mut accepted = 0;
        for bytes in crate::fuzz::mutations(&[line.as_bytes(), b"# none\nwrite raft:demo/client/a a\n"]) {
            match String::from_utf8_lossy(&bytes).parse::<AccessList>() {
                Ok(list) => {
                    accepted += usize::from(list.holder_of_token("abc").is_some() && list.holder_of_token("").is_none())
                }
                Err(error) => {
                    assert!(!error.reason.contains("ba7816bf") || error.reason.contains("same token"), "{error}")
                }
            }
        }
        assert!(accepted > 0);
    }

    #[test]
    fn invalid_line_is_reported_without_token() {
        let good = AccessList::line(Role::Write, "secret", "shop");
        for (line, says) in [
            ("write secret shop".to_owned(), "not the token itself"),
            ("secret".to_owned(), "A line is ROLE sha256:HASH NAME"),
            ("write".to_owned(), "not the token itself"),
            ("write sha256:12 shop".to_owned(), "64 hexadecimal digits"),
            (good.replacen("sha256:", "sha256:+", 1), "64 hexadecimal digits"),
            (AccessList::line(Role::Write, "", "shop"), "of an empty token"),
            (good.replace("write", "admin"), "read, backup, write and administer"),
            (good.replace(" shop", ""), "the name is missing"),
            (good.replace("shop", "bob"), "bob has the same token or certificate as shop"),
        ] {
            let error = format!("{good}\n\n{line}").parse::<AccessList>().expect_err(says);
            assert_eq!(error.line, 3);
            assert!(error.reason.contains(says) && !error.reason.contains("secret"), "{error}");
        }
    }
}
