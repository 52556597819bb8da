//! Finds the fields that a type reads but never writes, as with `#[serde(skip_serializing)]`. A snapshot loses their values.
//!
//! A [walk](super::walk) shows which fields each struct writes, or leaves out by `skip_serializing_if`. The struct's decoder lists the
//! names that it reads, but aliases are among them. So each name is *probed*: the state's decoder gets a few bytes that lead to the
//! struct and end with that name. A name and its alias give the same variant of the enum of fields that serde derives.
//!
//! Serde reads a flattened struct and the content of an enum with `tag` or `untagged` out of the decoder's sight, so no probe gets there.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Once;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::skipped::Unread;
use super::walk::{Place, Visitor, walk_state};
use super::{SHALLOW, decode_on_this_stack};
use crate::contained_panics::{contain_panic, filter_hook};

/// Maximum number of values of one struct at which a probe may fail, before the struct is given up.
const ATTEMPTS_MAX: u8 = 8;

/// These headers are longer than needed, so that the decoder leaves its shortcuts. Only there does it tell a probe anything.
const MAP_OF_ONE_ENTRY: [u8; 3] = [0xde, 0, 1];
const TEXT_16: u8 = 0xda;

thread_local! {
    static SEARCH: RefCell<Option<Search>> = const { RefCell::new(None) };
    static PROBE: Cell<Option<Probe>> = const { Cell::new(None) };
}

/// A field that is read but never written.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnwrittenField {
    /// The name of the struct, or that of the enum and its variant.
    pub(crate) owner: String,
    /// Its name and its aliases.
    pub(crate) names: Vec<&'static str>,
}

/// Runs `read_back`, and returns the unwritten fields of all states that it [checks](super::check) on this thread.
pub(crate) fn during<T>(read_back: impl FnOnce() -> T) -> (T, BTreeSet<UnwrittenField>) {
    SEARCH.set(Some(Search::default()));
    let outcome = read_back();
    (outcome, SEARCH.take().unwrap_or_default().found)
}

/// Searches a state that was read back, if the caller of [`during`] waits for the result.
pub(super) fn search<T: Serialize + DeserializeOwned>(state: &T) {
    search_with(&|visitor| walk_state(state, visitor), |probe| drop(decode_on_this_stack::<T>(probe, SHALLOW)));
}

fn search_with(walk: &dyn Fn(&mut dyn Visitor), decode: fn(&[u8])) {
    // A handwritten decoder may panic at a probe, which must not end the process.
    if cfg!(panic = "abort") || std::thread::panicking() {
        return;
    }
    let Some(search) = SEARCH.take() else { return };
    // Nor may such a panic reach the program's hook, because it is no fault of the program.
    static HOOK_FILTER: Once = Once::new();
    HOOK_FILTER.call_once(|| filter_hook(|_| PROBE.get().is_none()));
    let mut finder = Finder { search, decode, type_name: "", open: Vec::new() };
    walk(&mut finder);
    SEARCH.set(Some(finder.search));
}

/// What the decoder has told a probe.
#[derive(Clone, Copy, Default)]
struct Probe {
    /// The names that the last struct reads.
    names: Option<&'static [&'static str]>,
    /// The hash of the variant for the last name.
    field: Option<u64>,
}

/// The decoder begins a struct that reads these names.
pub(super) fn note_struct(names: &'static [&'static str]) {
    if PROBE.get().is_some() {
        PROBE.set(Some(Probe { names: Some(names), field: None }));
    }
}

/// The decoder has read the name of a field. `hash` shows which field that is.
pub(super) fn note_field(hash: &dyn Fn(&mut DefaultHasher)) {
    let Some(probe) = PROBE.get() else { return };
    let mut hasher = DefaultHasher::new();
    hash(&mut hasher);
    PROBE.set(Some(Probe { field: Some(hasher.finish()), ..probe }));
}

/// The addresses of the names of a type and of its variant. They are quicker to compare than the names.
type StructId = (usize, usize);

#[derive(Default)]
struct Search {
    attempts: BTreeMap<StructId, u8>,
    found: BTreeSet<UnwrittenField>,
}

struct Finder {
    search: Search,
    decode: fn(&[u8]),
    /// The type of the value that the walk has reached.
    type_name: &'static str,
    /// The structs that are probed at their end, the innermost last.
    open: Vec<OpenStruct>,
}

struct OpenStruct {
    id: StructId,
    owner: String,
    written: Vec<&'static str>,
}

impl Finder {
    /// `path`: the bytes that lead to a struct.
    fn probe(&self, path: &[u8], name: &str) -> Probe {
        let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes();
        let bytes = [path, &MAP_OF_ONE_ENTRY, &[TEXT_16], &length, name.as_bytes()].concat();
        PROBE.set(Some(Probe::default()));
        // The bytes end too early, so the decoder always fails. A handwritten one may panic instead.
        drop(Unread::during(|| contain_panic(|| (self.decode)(&bytes))));
        PROBE.take().unwrap_or_default()
    }

    /// Returns the names of each unwritten field, or `None` if no probe has reached the struct.
    fn unwritten_names(&self, path: &[u8], written: &[&'static str]) -> Option<Vec<Vec<&'static str>>> {
        let names = self.probe(path, "").names?;
        if names.iter().all(|name| written.contains(name)) {
            return Some(Vec::new());
        }
        let mut fields = BTreeMap::<u64, Vec<&'static str>>::new();
        for name in names {
            fields.entry(self.probe(path, name).field?).or_default().push(name);
        }
        let is_unwritten = |names: &Vec<&str>| !names.iter().any(|name| written.contains(name));
        Some(fields.into_values().filter(is_unwritten).collect())
    }
}

impl Visitor for Finder {
    fn part(&mut self, type_name: &'static str) {
        self.type_name = type_name;
    }

    fn wants_fields(&mut self, variant: Option<&'static str>) -> bool {
        let id = (self.type_name.as_ptr().addr(), variant.map_or(0, |name| name.as_ptr().addr()));
        let attempts = self.search.attempts.entry(id).or_default();
        if *attempts >= ATTEMPTS_MAX {
            return false;
        }
        *attempts += 1;
        let mut owner = short_name(self.type_name).to_owned();
        if let Some(variant) = variant {
            owner = format!("{owner}::{variant}");
        }
        self.open.push(OpenStruct { id, owner, written: Vec::new() });
        true
    }

    fn field(&mut self, name: &'static str) {
        if let Some(open) = self.open.last_mut() {
            open.written.push(name);
        }
    }

    fn end_of_fields(&mut self, place: &Place<'_>) {
        let Some(OpenStruct { id, owner, written }) = self.open.pop() else { return };
        let Some(unwritten) = self.unwritten_names(&place.encode_with_keys(), &written) else { return };
        self.search.attempts.insert(id, ATTEMPTS_MAX);
        self.search.found.extend(unwritten.into_iter().map(|names| UnwrittenField { owner: owner.clone(), names }));
    }
}

/// Returns the name of a type without its path, and without the references and pointers around it.
fn short_name(type_name: &str) -> &str {
    let mut name = type_name.trim_start_matches('&');
    while name.starts_with("alloc::")
        && let Some((_, content)) = name.split_once('<')
    {
        name = content;
    }
    let path = name.split(['<', '>']).next().unwrap_or(name);
    path.rsplit("::").next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use serde::Deserialize;

    use super::*;
    use crate::Snapshot;
    use crate::collections::{Feed, Outbox, StateMap, Timers};

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct User {
        email: String,
        #[serde(skip_serializing)]
        #[allow(dead_code, reason = "only serde reads it")]
        password_hash: Option<String>,
    }

    fn unwritten<S: Snapshot>(state: S) -> Vec<String> {
        let mut saved = Vec::new();
        S::save(state.freeze(), &mut saved).unwrap();
        let (checked, found) = during(|| S::check_saved(&mut saved.as_slice()));
        checked.unwrap();
        found.iter().map(|field| format!("{}.{}", field.owner, field.names.join("|"))).collect()
    }

    #[test]
    fn field_that_is_never_written_is_named_once_wherever_its_struct_is() {
        #[derive(Clone, Serialize, Deserialize)]
        enum Account {
            Closed,
            Open(Option<Arc<User>>),
        }
        let named = ["User.password_hash"];
        assert_eq!(unwritten(User::default()), named);
        assert_eq!(unwritten(vec![User::default(); 100]), named);
        assert_eq!(unwritten(("ada".to_owned(), User::default())), named);
        assert_eq!(unwritten(StateMap::from([((7, Ipv4Addr::LOCALHOST), User::default())])), named);
        let mut accounts = vec![Account::Closed; 100];
        accounts.push(Account::Open(Some(Arc::default())));
        assert_eq!(unwritten(accounts), named);
    }

    #[test]
    fn alias_and_skip_serializing_if_are_no_unwritten_fields() {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct Harmless {
            #[serde(alias = "mail", alias = "address")]
            email: String,
            #[serde(default, alias = "labels", skip_serializing_if = "Vec::is_empty")]
            tags: Vec<String>,
            #[serde(skip)]
            _cache: u64,
            timers: Timers<u64>,
            outbox: Outbox<u64>,
            feed: Feed<u64>,
        }
        assert_eq!(unwritten(Harmless::default()), [""; 0]);
    }

    #[test]
    fn unwritten_field_is_found_beside_aliases_and_in_variants() {
        #[derive(Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        enum Login {
            Password {
                #[serde(default, alias = "labels", skip_serializing_if = "Vec::is_empty")]
                tags: Vec<String>,
                #[serde(default, alias = "digest", skip_serializing)]
                #[allow(dead_code, reason = "only serde reads it")]
                hash: String,
            },
        }
        let login = Login::Password { tags: Vec::new(), hash: "h4sh".to_owned() };
        assert_eq!(unwritten(login), ["Login::Password.digest|hash"]);
    }

    #[test]
    fn decoder_that_panics_at_a_probe_fails_no_snapshot() {
        #[derive(Clone, Serialize)]
        struct Trusting(User);
        impl<'de> Deserialize<'de> for Trusting {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                Ok(Self(User::deserialize(from).unwrap()))
            }
        }
        assert_eq!(unwritten(Trusting(User::default())), ["User.password_hash"]);
    }
}
