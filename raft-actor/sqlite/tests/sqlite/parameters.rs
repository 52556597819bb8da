//! Each value is bound where its caller means it, and an error names its statement.

use raft_actor::{StateMachine, revision};
use raft_actor_sqlite::{Statement, Value};

use crate::cluster::{Alone, assert_refused, command, text, with_schema};

const STOCK: &str = "CREATE TABLE stock (id INTEGER PRIMARY KEY, amount); INSERT INTO stock VALUES (3, 100), (7, 100)";

#[test]
fn numbers_against_the_order_of_the_text_are_refused_from_their_revision_on() {
    let with_two = |sql: &str| Statement::new(sql).bind(3).bind(7);
    let swapped = || vec![with_two("UPDATE stock SET amount = $2 WHERE id = $1")];
    let mut old = Alone::new(revision::SQL_FUNCTIONS - 1, with_schema(STOCK));
    old.apply(swapped()).expect("an old log has it");
    assert_eq!(old.select("SELECT * FROM stock"), "3|100, 7|3");
    assert!(old.db.query(with_two("SELECT $2, $1")).is_ok());

    let mut new = Alone::new(revision::NEWEST, with_schema(STOCK)).reopen(with_schema(STOCK));
    assert_refused(new.apply(swapped()), "?N");
    for sql in ["SELECT $2, $1", "SELECT :2, :1", "SELECT ?, $1", "SELECT $2, :name"] {
        assert_refused(new.db.query(with_two(sql)), "?N");
    }
    let named = Statement::new("SELECT $2, $1").bind_named("1", 3).bind_named("$2", 7);
    for statement in [with_two("SELECT ?2, ?1"), with_two("SELECT $1 + 4, $2 - $1 - 1 /* $2 $1 */"), named] {
        assert_eq!(text(&new.db.query(statement).expect("it is clear")), "7|3");
    }
}

#[test]
fn common_types_are_bound() {
    let address = std::net::Ipv4Addr::LOCALHOST;
    let converted = [Value::of(&address), Value::of(&7_usize), Value::of(&[1, 2])].map(|value| value.expect("it fits"));
    let statement =
        Statement::new("SELECT ?, ?, hex(?), hex(?), ?, ?, ?").bind(1_u8).bind(0.5_f32).bind(&b"a"[..]).bind([255; 2]);
    let rows =
        Alone::new(revision::NEWEST, with_schema("")).db.query(converted.into_iter().fold(statement, Statement::bind));
    assert_eq!(text(&rows.expect("valid")), "1|0.5|61|FFFF|127.0.0.1|7|[1,2]");
    assert_refused(Value::of(&u64::MAX), "too large");
}

#[test]
fn error_names_its_statement() {
    let mut alone = Alone::new(revision::NEWEST, with_schema(STOCK));
    let error = alone.apply(command("SELECT 1; INSERT INTO stock VALUES (3, 0); SELECT 2")).expect_err("the id exists");
    assert_eq!(error.message, "UNIQUE constraint failed: stock.id");
    assert_eq!(error.to_string(), format!("{} (in statement 2: INSERT INTO stock VALUES (3, 0))", error.message));
}
