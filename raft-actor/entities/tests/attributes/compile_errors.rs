//! Each mistake gives one error, at the user's line, that says what to write.

use std::fs;
use std::path::Path;
use std::process::Command;

/// A correct program. A case adds a line at one of the comments, or replaces a text.
const PROGRAM: &str = "
use raft_actor_entities::prelude::*;
struct Socket;
#[replicated] #[derive(Default)] struct Cart {
    count: u8,
    // FIELD
}
#[handlers] impl Cart {
    fn add(&mut self, count: u8) -> u8 { self.count += count; self.count }
    // METHOD
}
// ITEM
async fn caller(raft: RaftHandle<Cart>) -> u8 { raft.add(1).await.unwrap() + raft.call(cart::Add { count: 1 }).await.unwrap() }
";

/// Returns the errors of the compiler, and the line of each.
pub(crate) fn errors_of(program: &str) -> Vec<(usize, String)> {
    // Cargo has just built the library, so the newest one is of today's sources.
    let libraries = std::env::current_exe().expect("a test is a file").with_file_name("");
    let files = fs::read_dir(&libraries).expect("it is there").flatten().map(|file| file.path());
    let is_library = |name: &str| name.contains("libraft_actor_entities-") && name.ends_with(".rlib");
    let library = files
        .filter(|file| is_library(&file.to_string_lossy()))
        .max_by_key(|file| file.metadata().and_then(|it| it.modified()).ok())
        .expect("the test needs it");
    let place = tempfile::tempdir().expect("a temporary directory");
    fs::write(place.path().join("case.rs"), program).expect("there is space");
    let output = Command::new(Path::new(env!("CARGO")).with_file_name("rustc"))
        .current_dir(&place)
        .args(["case.rs", "--edition=2024", "--crate-type=lib", "--emit=metadata", "-Awarnings"])
        .arg(format!("--extern=raft_actor_entities={}", library.display()))
        .arg(format!("-Ldependency={}", libraries.display()))
        .output()
        .expect("rustc is beside cargo");
    let text = format!("\n{}", String::from_utf8_lossy(&output.stderr));
    let line = |error: &str| error.split_once("--> case.rs:")?.1.split(':').next()?.parse().ok();
    let errors = text.split("\nerror").skip(1).filter(|error| !error.starts_with(": aborting"));
    errors.map(|error| (line(error).unwrap_or(0), error.to_owned())).collect()
}

/// What else the program has beside a mistake. Each of these adds code that could repeat the error.
#[derive(Debug, Clone, Copy)]
enum Setting {
    Alone,
    /// The cart has collections of each kind.
    Collections,
    /// It also has a field with an actor.
    Root,
    /// It has the collections, and is both an entity and in a field of another actor.
    Contained,
}

const ALL_SETTINGS: &[Setting] = &[Setting::Alone, Setting::Root, Setting::Contained];

impl Setting {
    /// Returns the program in this setting. Its lines keep their numbers.
    fn apply_to(self, program: &str) -> String {
        let (field, item) = match self {
            Self::Alone => return program.to_owned(),
            Self::Collections => ("", ""),
            Self::Root => (
                "#[actor] clerk: Clerk,",
                "#[replicated] #[derive(Default)] struct Clerk { naps: Timers<clerk::Wake>, notes: Outbox<u8> }
                #[handlers] impl Clerk { fn wake(&mut self) {} }",
            ),
            Self::Contained => (
                "",
                "#[replicated] #[derive(Default)] struct Store { #[actor] cart: Cart } #[handlers] impl Store {}
                #[sharded] struct Chain { cart: Cart, ship: fn(count: u8) }",
            ),
        };
        let head = format!(
            "#[replicated(date_timers)] #[derive(Default)] struct Cart {{ delays: Timers<cart::Add>, \
             dates: DateTimers<cart::Add>, letters: Outbox<String>, pairs: Outbox<(u8, u8)>, sales: Feed<(u8, u8)>, {field}"
        );
        let plain_head = "#[replicated] #[derive(Default)] struct Cart {";
        assert!(program.contains(plain_head));
        program.replace(plain_head, &head) + item
    }
}

/// Each case has the code for this place, and a part of its advice.
fn check(program: &str, place: &str, settings: &[Setting], cases: &[(&str, &str)]) {
    let line = 1 + program.lines().position(|line| line.contains(place)).expect("the program has the place");
    let mut wrong = String::new();
    for setting in settings {
        for (code, advice) in cases {
            let errors = errors_of(&setting.apply_to(program).replace(place, code));
            if !matches!(&errors[..], [(at, error)] if *at == line && error.contains(advice)) {
                wrong += &format!("\n=== {setting:?}: {code}\n");
                wrong.extend(errors.iter().map(|(_, error)| format!("error{error}")));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn program_needs_no_further_dependency() {
    assert_eq!(errors_of(&PROGRAM.replace("// ITEM", "#[sharded] struct Shop { cart: Cart, pay: fn(cents: u8) }")), []);
}

#[test]
fn mistake_in_a_handler() {
    const DERIVE: &str = "write `#[derive(Serialize, Deserialize)]`";
    let cases = [
        ("async fn pay(&mut self) -> u8 { async { 1 }.await }", "Remove `async`"),
        ("fn join(&mut self, socket: Socket) {}", DERIVE),
        ("#[handler(tuple)] fn join(&mut self, socket: Socket, more: Vec<Socket>) -> Socket { socket }", DERIVE),
        ("fn socket(&self) -> Option<Socket> { None }", DERIVE),
        ("fn put(&mut self, text: &str) -> usize { text.len() }", "`String` for `&str`"),
        ("fn name(&self) -> &str { \"\" }", "`String` for `&str`"),
        ("fn put<T: ToString>(&mut self, text: T) {}", "cannot be generic"),
        ("fn put(&mut self, text: impl Into<String>) {}", "cannot be generic"),
        ("fn paid(&self, done: raft_actor_entities::Done<cart::Add>) {}", "Write `&mut self`"),
        ("#[handler(tuple)] fn paid(&mut self, done: raft_actor_entities::Done<cart::Add>) {}", "Remove `tuple`"),
        (
            "fn put(&mut self, #[serde(skip_serializing_if = \"Option::is_none\")] note: Option<u8>) {}",
            "default, rename",
        ),
        ("fn end(self) {}", "write `&mut self`"),
        ("fn put(&mut self, ctx: &mut Self::Context) {}", "Write `&mut ApplyContext<'_>`"),
        ("fn get(&self, ctx: &mut ApplyContext<'_>) {}", "Write `&QueryContext`"),
        ("fn shutdown(&mut self) {}", "Give this handler another name"),
        ("fn version(&self) -> u32 { 1 }", "#[replicated(version = N)]"),
        ("fn put(&mut self, (a, b): (u8, u8)) {}", "Give it one"),
        ("fn put(&mut self, #[serde(default)] note: u8) {}", "#[serde(default, rename = \"note\")]"),
        ("fn put(&mut self, step: OutboxStep<u8>) {}", "Write `#[handler(message)]`"),
        ("#[handler(message)] fn put(&mut self, count: u8) {}", "write `#[derive(Message)]`"),
        ("#[handler(message)] fn put(&mut self, step: OutboxStep<u8>) -> u8 { 1 }", "`Option<Delivery<u8>>`"),
        ("#[handler(message)] fn put(&mut self) {}", "as the only parameter"),
        ("#[handler(name = \"add\")] fn put(&mut self) {}", "Choose another name"),
        ("#[handler(rename = \"a\")] fn put(&mut self) {}", "write `name = "),
        ("#[cfg(test)] fn put(&mut self) {}", "Remove the `cfg`"),
        ("#[since(0)] fn get(&self) {}", "needs no version"),
        (
            "fn put(&mut self, ctx: &mut ApplyContext<'_>) { raft_actor::nested::Tell::tell::<Cart>(ctx, Socket) }",
            "`Cart` does not handle the command `Socket`",
        ),
    ];
    check(PROGRAM, "// METHOD", ALL_SETTINGS, &cases);
    let outside_entities = [
        ("fn name(&self, ctx: &QueryContext) -> String { ctx.key() }", "list `Cart` in a `#[sharded]` struct"),
        ("#[since(1)] fn put(&mut self) {}", "#[replicated(version = ..)]"),
    ];
    check(PROGRAM, "// METHOD", &[Setting::Alone, Setting::Root], &outside_entities);
}

#[test]
fn mistake_in_an_atomic_handler() {
    let cases = [
        ("#[handler(atomic)] fn put(&mut self) -> Option<u8> { None }", "returns a `Result` can be atomic"),
        ("#[handler(atomic)] fn get(&self) -> Result<u8, u8> { Ok(1) }", "a query changes nothing"),
        (
            "#[handler(atomic)] fn put(&mut self, ctx: &ApplyContext<'_>) -> Result<u8, u8> { Ok(1) }",
            "Write `&mut ApplyContext<'_>`",
        ),
    ];
    check(PROGRAM, "// METHOD", &[Setting::Alone], &cases);
}

#[test]
fn mistake_in_an_index() {
    let program = PROGRAM.replace("// ITEM", "#[derive(Clone)] struct Row(String);\n// ITEM");
    let cases = [
        ("#[indexes] impl Row {}", "write `#[indexes(key = KEY)]`"),
        ("#[indexes(key = u8)] impl Row { fn by_name(&self) -> &str { &self.0 } }", "an index owns its keys"),
        ("#[indexes(key = u8)] impl Row { fn clear(&mut self) {} }", "Move a helper to another `impl`"),
        ("#[indexes(key = u8)] impl Row { fn by_price(&self) -> f64 { 1.0 } }", "use no float"),
        (
            "#[indexes(key = u8)] impl Row { #[index(unique)] fn by_code(&self) -> Option<u8> { None } }",
            "Write `#[index(unique, each)]`",
        ),
        ("#[derive(Default)] struct Rows(Table<u8, Row>);", "write `#[indexes(key = u8)]`"),
    ];
    check(&program, "// ITEM", &[Setting::Alone], &cases);
}

#[test]
fn key_in_a_plain_actor_with_either_prelude() {
    let case = (
        "fn end(&mut self, ctx: &mut ApplyContext<'_>) { println!(\"{}\", ctx.key()); ctx.delete() }",
        "only an entity",
    );
    for prelude in ["prelude::*", "prelude::raft_actor::{self, prelude::*}"] {
        check(&PROGRAM.replace("prelude::*", prelude), "// METHOD", &[Setting::Alone], &[case]);
    }
}

#[test]
fn mistake_in_a_state() {
    let program = PROGRAM.replace("// ITEM", "type News = Feed<u8>; #[derive(Clone)] struct Mail;");
    let cases = [
        ("sockets: Vec<Socket>", "write `#[derive(Serialize, Deserialize)]`"),
        ("mail: Outbox<Mail>", "write `#[derive(Clone, Serialize, Deserialize)]`"),
        ("news: Feed<Socket>", "write `#[derive(Clone, Serialize, Deserialize)]`"),
        ("ends: Timers<f64>", "needs `Ord`"),
        ("news: News", "an alias hides this collection"),
        ("ends: Timers<String>", "write a method with `&mut self`"),
        ("#[since(1)] news: Feed<u8>", "#[replicated(version = ..)]"),
        ("#[since(1)] sum: u8", "test `ctx.version()`"),
        ("#[serde(skip)] ends: Timers<cart::Add>", "Remove its `cfg` or `skip`"),
        ("mail: Outbox<u8>, more: Outbox<u8>", "a type of its own"),
    ];
    check(&program, "// FIELD", ALL_SETTINGS, &cases);
}

#[test]
fn mistake_in_a_field_with_an_actor() {
    let actors = "
        #[replicated] #[derive(Default)] struct Till { mail: Outbox<u8> } #[handlers] impl Till {}
        #[replicated] struct Safe; #[handlers] impl Safe {}
        #[replicated] #[derive(Default)] struct Mall { #[actor] till: Till } #[handlers] impl Mall {}
        #[replicated(version = 1)] #[derive(Default)] struct Later; #[handlers] impl Later {}
        #[replicated(schema = 1)] #[derive(Default)] struct Moved; #[handlers] impl Moved {}
        #[replicated(supervised = false)] #[derive(Default)] struct Bold; #[handlers] impl Bold {}
        #[replicated] #[derive(Default)] struct Own; #[handlers] impl Own { #[state_machine] fn checks_snapshots() -> bool { false } }";
    let program = PROGRAM.replace("// ITEM", actors).replace("// METHOD", "fn to_bank(&self) {}");
    let cases = [
        ("#[actor] socket: Socket", "write `#[replicated]` and `#[derive(Default)]`"),
        ("#[actor] safe: Safe", "write `#[replicated]` and `#[derive(Default)]`"),
        ("#[actor] mall: Mall", "only the root can have fields with `#[actor]`"),
        ("#[actor] later: Later", "the root's version counts for all actors"),
        ("#[actor] moved: Moved", "Move `schema` to the root"),
        ("#[actor] bold: Bold", "supervised together"),
        ("#[actor] own: Own", "Move those of this actor to the root"),
        ("#[actor] #[since(1)] till: Till", "#[replicated(version = ..)]"),
        ("#[actor] #[serde(skip)] till: Till", "Remove its `cfg` or `skip`"),
        ("#[actor] add: Till", "Give this field another name"),
        ("#[actor] status: Till", "Give this field another name"),
        ("#[actor] bank: Till", "Give this field another name"),
    ];
    check(&program, "// FIELD", &[Setting::Alone, Setting::Root], &cases);
}

#[test]
fn mistake_in_an_item() {
    let cases = [
        ("#[handlers] impl Cart { fn clear(&mut self) {} }", "Cart_needs_all_its_handlers_in_one_block"),
        ("#[replicated] struct Till(#[actor] Cart);", "with named fields"),
        (
            "#[replicated] #[derive(Default)] struct Till { #[actor] cart: Cart } #[handlers] impl Till {} #[sharded] struct Shop { till: Till }",
            "an entity can have no field with `#[actor]`",
        ),
        (
            "#[replicated(schema = 1)] #[derive(Default)] struct Till; #[handlers] impl Till {} #[sharded] struct Shop { till: Till }",
            "an entity can have no schema",
        ),
        ("#[replicated(migrate(0 = same))] struct Till;", "as in `schema = 1`"),
        ("#[replicated(verison = 1)] struct Till;", "write `version = N`"),
        ("#[handlers] impl Socket { fn get(&self) {} }", "Socket_needs_the_attribute_replicated"),
        ("#[replicated] struct Till<T>(T); #[handlers] impl<T> Till<T> {}", "cannot be generic"),
        ("#[replicated] struct Till(Feed<u8>);", "with named fields"),
        (
            "#[replicated] struct Till; #[handlers] impl Till {} #[sharded] struct Shop { till: Till }",
            "#[derive(Default)]",
        ),
        ("#[sharded] struct Shop { cart: Cart, #[job] pay: Socket }", "#[derive(Message, Serialize, Deserialize)]"),
        ("#[sharded] struct Shop { cart: Cart, pay: fn(to: Socket) }", "#[derive(Serialize, Deserialize)]"),
        ("#[sharded] struct Shop { cart: Cart, basket: Cart }", "List each once"),
        (
            "use raft_actor_entities::support::serde; #[replicated] #[derive(Clone, serde::Serialize)] struct Till { to: Socket }",
            "cannot be stored",
        ),
        ("#[sharded] struct Shop { scan: Cart }", "Give this field another name"),
    ];
    check(PROGRAM, "// ITEM", &[Setting::Alone, Setting::Collections], &cases);
}
