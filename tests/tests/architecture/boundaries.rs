//! What one package may use of another, and one module of another.

use std::collections::{BTreeMap, BTreeSet};

use crate::assert_none;
use crate::source::{SourceFile, sources};

/// The sources of the published libraries.
const LIBRARIES: [&str; 7] = [
    "raft-actor/core/src",
    "raft-actor/src",
    "raft-actor/simulator/src",
    "raft-transport/src",
    ENTITIES,
    "raft-actor/sqlite/src",
    SERVER,
];
/// The programs that show users how to use these.
const EXAMPLES: [&str; 2] = ["raft-examples/examples", "raft-examples/kv/src"];
const ENTITIES: &str = "raft-actor/entities/src";
const SERVER: &str = "raft-actor/server/src";

/// Returns the product code of each file.
pub(crate) fn code_in(folder: &str) -> BTreeMap<String, String> {
    let code = |file: &SourceFile| file.product_code().flat_map(|(_, line)| [line, "\n"]).collect();
    sources(folder).iter().filter(|file| !file.is_test()).map(|file| (file.path.clone(), code(file))).collect()
}

fn is_of_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

pub(crate) fn names(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter| !is_of_name(letter)).filter(|name| !name.is_empty())
}

/// Returns all paths of several names. `a::{b, c}` gives `a::b` and `a::c`.
fn paths(code: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut prefixes = Vec::<String>::new();
    for piece in code.split_inclusive(|letter| !is_of_name(letter) && letter != ':') {
        let rest = piece.trim_end_matches(|letter| !is_of_name(letter));
        let path = format!("{}{rest}", prefixes.last().map_or("", String::as_str));
        if piece.ends_with("::{") {
            prefixes.push(path + "::");
        } else if path.contains("::") && !rest.is_empty() {
            found.push(path);
        }
        prefixes.pop_if(|_| piece.ends_with('}'));
    }
    found
}

/// Returns the kind and the name of each item that is hidden, with the functions of a hidden `impl`.
fn hidden_items(code: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    for mut item in code.split("#[doc(hidden)]").skip(1).map(str::trim_start) {
        while item.starts_with("#[") {
            item = item.split_once("]\n").map_or("", |(_, rest)| rest.trim_start());
        }
        let mut words = names(item).filter(|word| !["pub", "const", "async"].contains(word));
        match words.next() {
            Some("impl") => {
                let functions = item.split("\n}").next().unwrap_or_default().split("pub fn ").skip(1);
                found.extend(functions.filter_map(|function| Some(("fn", names(function).next()?))));
            }
            // These are shorter paths of documented items.
            Some("use") if item.starts_with("pub use self::{") => {}
            Some("use") => {
                let exports = item.split(';').next().unwrap_or_default().split(',');
                found.extend(exports.filter_map(|export| Some(("use", names(export).last()?))));
            }
            kind => found.extend(kind.zip(words.next())),
        }
    }
    found
}

#[test]
fn examples_use_no_plumbing() {
    let libraries: String = LIBRARIES.into_iter().flat_map(code_in).map(|(_, text)| text).collect();
    let hidden = hidden_items(&libraries);
    assert!(
        hidden.contains(&("mod", "internal")) && hidden.contains(&("fn", "observer")),
        "the test finds no hidden items"
    );
    let mut found = Vec::new();
    for (file, text) in EXAMPLES.into_iter().flat_map(code_in) {
        let paths = paths(&text);
        let is_used = |(kind, name): &&(&str, &str)| match *kind {
            // These names are common words too.
            "fn" if ["extend", "handle", "tables", "unwrap", "workers", "wrap"].contains(name) => false,
            "fn" => [".", "::", "fn "].iter().any(|before| text.contains(&format!("{before}{name}("))),
            "mod" => paths.iter().any(|path| path.starts_with("raft_") && names(path).any(|part| part == *name)),
            // The other hidden items are fields, and parts of the macros' expansions.
            _ => false,
        };
        found.extend(hidden.iter().filter(is_used).map(|(_, name)| format!("{file}: `{name}`")));
    }
    assert_none(found, "what an example needs, a user needs as well; document it");
}

/// A macro warns of a mistake by naming a deprecated item, and such an item's name begins with two underscores.
#[test]
fn nothing_is_deprecated() {
    let mut found = Vec::new();
    for (file, text) in ["raft-actor", "raft-transport", "raft-examples", "tests/src"].into_iter().flat_map(code_in) {
        let items = text.split("#[deprecated").skip(1).filter_map(|item| item.split_once("]\n")?.1.lines().next());
        found.extend(items.filter(|item| !item.contains(" __")).map(|item| format!("{file}: {}", item.trim())));
    }
    assert_none(found, "delete the item, and give the changelog an upgrade step if the user docs show it");
}

#[test]
fn modules_of_the_server_form_no_cycle() {
    assert_no_cycle(SERVER);
}

#[test]
fn modules_of_raftctl_form_no_cycle() {
    assert_no_cycle("raft-actor/ctl/src");
}

/// Returns the modules of a package, each with the other modules that it uses.
pub(crate) fn uses_of_modules(folder: &str) -> BTreeMap<String, BTreeSet<String>> {
    let module_of = |file: &str| {
        let path = file[folder.len()..].trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib");
        format!("crate{}", path.replace('/', "::"))
    };
    let parent = |path: &str| path.rsplit_once("::").map(|(parent, _)| parent.to_owned());
    let code: BTreeMap<_, _> = code_in(folder).into_iter().map(|(file, text)| (module_of(&file), text)).collect();
    let mut uses = BTreeMap::new();
    for (module, text) in &code {
        // A macro's `$crate::` is resolved where the macro is used.
        let used = paths(&text.replace("$crate::", "::")).into_iter().filter_map(|path| {
            let absolute = if path.starts_with("crate::") {
                path
            } else {
                let rest = path.trim_start_matches("super::");
                let levels = (path.len() - rest.len()) / "super::".len();
                let base = std::iter::successors(Some(module.clone()), |path| parent(path)).nth(levels)?;
                format!("{base}::{rest}")
            };
            std::iter::successors(Some(absolute), |path| parent(path)).find(|path| code.contains_key(path))
        });
        uses.insert(module.clone(), used.filter(|used| used != module).collect());
    }
    uses
}

fn assert_no_cycle(folder: &str) {
    assert_no_cycle_in(uses_of_modules(folder));
}

pub(crate) fn assert_no_cycle_in(mut uses: BTreeMap<String, BTreeSet<String>>) {
    // Take away modules that use none of the remaining ones. Only cycles and their users stay.
    while let Some(lowest) =
        uses.keys().find(|module| uses[*module].iter().all(|used| !uses.contains_key(used))).cloned()
    {
        uses.remove(&lowest);
    }
    let left = uses
        .iter()
        .map(|(module, used)| format!("{module} uses {:?}", used.iter().find(|used| uses.contains_key(*used))));
    assert_none(left.collect(), "the modules of a package can be read from the bottom to the top");
}

/// Each format and each part counts as one module, and so does the trait with the types in its signatures. No layer uses the re-exports
/// of `state_machine` itself, because they would hide what it depends on. `guard.rs` has the layers inside the guard.
#[test]
fn state_machine_uses_only_lower_layers() {
    let layers = ["api", "formats", "parts", "runner", "actor"];
    let rank = |unit: &str| layers.iter().position(|layer| names(unit).next() == Some(layer)).unwrap_or(layers.len());
    let unit_of = |module: &str| {
        let path = module.strip_prefix("crate::state_machine")?;
        let depth = if path.starts_with("::api") { 1 } else { 2 };
        Some(Vec::from_iter(names(path).take(depth)).join("::"))
    };
    let mut uses = BTreeMap::<String, BTreeSet<String>>::new();
    for (module, used) in uses_of_modules("raft-actor/src") {
        let Some(own) = unit_of(&module).filter(|own| !own.is_empty()) else { continue };
        assert!(rank(&own) < layers.len(), "{module} is in no layer");
        let others = Vec::from_iter(used.iter().filter_map(|used| unit_of(used)).filter(|used| *used != own));
        uses.entry(own).or_default().extend(others);
    }
    assert!(uses["runner::batch"].contains("parts::replies"), "the test finds no imports: {uses:?}");
    let upwards = uses.iter().flat_map(|(own, used)| {
        used.iter().filter(|used| rank(used) > rank(own)).map(move |used| format!("{own} uses state_machine::{used}"))
    });
    assert_none(upwards.collect(), "move the shared item down, and import it from its own module");
    assert_no_cycle_in(uses);
}

/// Shard and directory share a layer, and do not use each other. No layer uses the re-exports of `lib.rs`.
#[test]
fn entities_use_only_lower_layers() {
    assert_no_cycle(ENTITIES);
    let layers = ["log", "protocol", "shard directory", "routing", "host", "api", "sim", "lib"];
    let rank = |folder: &str| layers.iter().position(|layer| names(layer).any(|name| name == folder));
    let mut found = Vec::new();
    for (file, text) in code_in(ENTITIES) {
        let own = names(&file[ENTITIES.len()..]).next().expect("a file has a name");
        let own_rank = rank(own).unwrap_or_else(|| panic!("{file} is in no layer"));
        let is_allowed = |path: &String| match names(path).collect::<Vec<_>>()[..] {
            ["crate", used, ..] => own == "lib" || used == own || rank(used).is_some_and(|used| used < own_rank),
            ["super", "super", ..] => false,
            ["super", ..] => file != format!("{ENTITIES}/{own}/mod.rs"),
            _ => true,
        };
        let used = paths(&text.replace("$crate::", "::"));
        found.extend(used.iter().filter(|path| !is_allowed(path)).map(|path| format!("{file}: {path}")));
    }
    assert_none(found, "move the shared item down to the lower layer, and name it by its path from `crate`");
}

#[test]
fn library_names_no_option_of_the_server() {
    let options = [
        "--join",
        "--id",
        "--cluster",
        "--data-dir",
        "--listen",
        "--peer",
        "--init",
        "--http",
        "--tls-",
        "--commands-version",
        "--accept-replay",
        "--fail-handler",
        "--set-date-back",
        "--fresh",
    ];
    let files = ["raft-actor/src", "raft-transport/src", "raft-actor/entities/src", "raft-actor/sqlite/src"]
        .into_iter()
        .flat_map(code_in)
        .filter(|(file, _)| file != "raft-actor/sqlite/src/main.rs");
    let found = files.filter(|(_, text)| options.iter().any(|option| text.contains(option))).map(|(file, _)| file);
    assert_none(found.collect(), "an embedded node has no options; advice.rs of the server adds them");
}

#[test]
fn scanner_finds_nested_paths_and_hidden_items() {
    assert_eq!(paths("use a::{b::{C, d}, E};\nfn f(g: H) { i::j() }"), ["a::b::C", "a::b::d", "a::E", "i::j"]);
    let code = "#[doc(hidden)]\n#[must_use]\npub const fn a() {}\n#[doc(hidden)]\npub use b::{c, D as E};\npub mod f;";
    assert_eq!(hidden_items(code), [("fn", "a"), ("use", "c"), ("use", "E")]);
}

/// The names that 0.1.4 refuses for a handler, and for an entity type. A released program may use any other one.
const RELEASED_CLIENT_METHODS: &str = "addr admin apply_once ask ask_lease ask_local ask_stamped ask_until call call_as_leader call_stamped \
    change_membership clone connected_to deliver deliver_to deliver_with delivery_host events follow follow_batches follow_from group \
    if_exists into key observe observe_feed once read read_lease read_local read_stamped session shutdown sleep snapshot \
    status stopped subscribe transfer_leadership version wait_for wait_for_version watch with_timeout without_session write \
    write_as_leader write_many write_once write_sequenced";
const RELEASED_ENTITIES_METHODS: &str =
    "at_leaders clone entity into mirror mirror_in_parts scan shards wait_for_version with_timeout work";

#[test]
fn attributes_refuse_only_the_released_names() {
    let macros: String = code_in("raft-actor/macros/src").into_values().collect();
    for (constant, released) in
        [("const CLIENT_METHODS", RELEASED_CLIENT_METHODS), ("const TAKEN", RELEASED_ENTITIES_METHODS)]
    {
        let list = macros.split_once(constant).and_then(|(_, rest)| rest.split('"').nth(1)).expect("the list exists");
        assert_eq!(Vec::from_iter(names(list)), Vec::from_iter(names(released)), "{constant}");
    }
}

/// A client's own method hides the typed method of a handler with its name. So a new one can change what a released program calls.
#[test]
fn clients_gain_no_method() {
    let of_clients = RELEASED_CLIENT_METHODS;
    let of_entities = RELEASED_ENTITIES_METHODS;
    let code: String = ["raft-actor/src", "raft-actor/entities/src", "raft-transport/src"]
        .into_iter()
        .flat_map(code_in)
        .map(|file| file.1)
        .collect();
    let mut found = Vec::new();
    for (head, keyword, refused) in [
        ("pub trait RaftClient<", "\n    fn ", of_clients),
        ("> RaftHandle<S> {", "pub ", of_clients),
        ("> RemoteClient<S> {", "pub ", of_clients),
        ("> EntityRef<E> {", "pub ", of_clients),
        ("> Entities<T> {", "pub ", of_entities),
    ] {
        let blocks = code.match_indices(head).filter(|(at, _)| !code[..*at].ends_with('-'));
        let functions =
            blocks.flat_map(|(at, _)| code[at..].split("\n}").take(1)).flat_map(|block| block.split(keyword).skip(1));
        let methods =
            functions.filter(|text| text.split(['{', ';']).take(1).flat_map(names).any(|name| name == "self"));
        let methods: Vec<_> =
            methods.filter_map(|text| names(text).find(|name| !["async", "const", "fn"].contains(name))).collect();
        assert!(!methods.is_empty(), "{head}");
        found
            .extend(methods.into_iter().filter(|method| !names(refused).any(|name| name == *method)).map(String::from));
    }
    assert_none(found, "give the method to `RaftAdmin`, to options, or to a new trait that no prelude has");
}
