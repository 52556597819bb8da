//! No name that an expansion uses for itself clashes with an item of the user.
//!
//! The test takes its names from the sources of the macros, so it also covers each name that they gain.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::compile_errors::errors_of;

/// The files with `macro_rules!` for users, relative to this package.
const DECLARATIVE_MACROS: [&str; 3] = ["../src/messages.rs", "../src/migrations.rs", "src/shard/types.rs"];

/// The words that a program cannot give to its items: keywords, primitive types, the library, and the parts of `Option`.
const RESERVED: &str = "Self abstract as async await become box break const continue crate do dyn else enum extern false final fn \
    for gen if impl in let loop macro match mod move mut override priv pub ref return self static struct super trait true try type \
    typeof unsafe unsized use virtual where while yield bool str u8 u32 u64 usize raft_actor raft_actor_entities None Option Some";

/// Uses each part of each macro. `MyOwn<T, NAMES>` is `T`, but only where each of the names means the program's own type.
const PROGRAM: &str = r#"
use raft_actor_entities::prelude as my;
use raft_actor_entities::prelude::raft_actor;

pub trait MyNames<MyType> { type MyType; }
impl<MyType> MyNames<MyType> for NAMES { type MyType = MyType; }
type MyOwn<MyType, MyList> = <MyList as MyNames<MyType>>::MyType;

fn my_migration(_: u8) -> MyRoot { ::core::default::Default::default() }

#[my::replicated(version = 1, schema = 1, migrate(0 = my_migration))]
#[derive(Default)]
pub struct MyRoot { #[actor] #[since(1)] my_actor: MyActor }

#[my::handlers]
impl MyRoot {
    #[since(1)] fn my_later(&mut self) {}
}

#[my::replicated(version = 1, date_timers)]
#[derive(Default)]
pub struct MyActor {
    #[since(1)] my_timers: my::Timers<my_actor::MyTuple>,
    #[since(1)] my_dates: my::DateTimers<my_actor::MyTuple>,
    my_outbox: my::Outbox<(u8, u8)>,
    #[since(1)] my_feed: my::Feed<u8>,
    my_data: MyOwn<u8, NAMES>,
}

#[my::handlers]
impl MyActor {
    #[handler(tuple, frees_space)] fn my_tuple(&mut self, _: u8, _state: u8) {}
    fn my_fields(&mut self, _query: u8, _key: Option<u8>, _: &mut my::ApplyContext<'_>) -> MyOwn<u8, NAMES> { 0 }
    #[handler(message)] fn my_message(&mut self, _message: my_root::MyLater) {}
    fn my_query(&self, _name: u8, _: &my::QueryContext) {}
}

#[my::replicated]
#[derive(Default)]
pub enum MyEnum { #[default] MyVariant }

#[my::handlers]
impl MyEnum {}

#[my::sharded]
pub struct MyTypes { my_entity: MyOwn<MyActor, NAMES>, my_job: fn(query: u8) -> u8, #[change] my_change: MyEnum }

#[my::replicated]
#[derive(Default)]
pub struct MyPlain;

impl my::Update<my_root::MyLater> for MyPlain {
    fn update(&mut self, _: my_root::MyLater, _: &mut my::ApplyContext<'_>) {}
}

my::replicated_actor!(MyOwn<MyPlain, NAMES> { commands { my_later: MyOwn<my_root::MyLater, NAMES> } });
my::entities!(pub MyList { my_plain: MyOwn<MyPlain, NAMES> } jobs { my_job: my_actor::MyTuple });
"#;

fn sources_of_macros() -> String {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let procedural =
        fs::read_dir(package.join("../macros/src")).expect("it is there").flatten().map(|file| file.path());
    let files = procedural.chain(DECLARATIVE_MACROS.map(|file| package.join(file)));
    files.map(|file| fs::read_to_string(file).expect("it is a text")).collect()
}

#[test]
fn program_may_have_an_item_of_each_name_in_the_macros() {
    let sources = sources_of_macros();
    let code = sources.lines().filter(|line| !line.trim_start().starts_with("//"));
    let words = code.flat_map(|line| line.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_'));
    let is_ordinary = |word: &&str| {
        word.starts_with(char::is_alphabetic) && !RESERVED.split_whitespace().any(|reserved| reserved == *word)
    };
    let names: BTreeSet<_> = words.filter(is_ordinary).collect();
    assert!(names.contains("query") && names.contains("Probe"));

    let types: Vec<_> = names.iter().copied().filter(|name| name.starts_with(char::is_uppercase)).collect();
    let mut program = PROGRAM.replace("NAMES", &format!("({})", types.join(", ")));
    // A pattern may match a unit struct or a constant by accident, but it can never have the name of a static.
    program.extend(names.iter().map(|name| format!("pub struct {name} {{}} static {name}: () = ();\n")));
    let errors: String = errors_of(&program).into_iter().map(|(_, error)| format!("error{error}\n")).collect();
    assert!(errors.is_empty(), "{errors}");
}
