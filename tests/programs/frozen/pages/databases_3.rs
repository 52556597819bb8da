fn main() {
use raft_actor_server::Server;
use raft_actor_sqlite::Sqlite;
const SCHEMA: &str = "";

const MIGRATIONS: &[&str] = &[
    "ALTER TABLE notes ADD COLUMN author TEXT",
    "CREATE TABLE new_notes (title TEXT PRIMARY KEY, text TEXT NOT NULL CHECK (text != ''), author TEXT,
                             written DEFAULT CURRENT_TIMESTAMP);
     INSERT INTO new_notes (title, text, author) SELECT title, text, author FROM notes;
     DROP TABLE notes;
     ALTER TABLE new_notes RENAME TO notes",
];

let server = Server::new("notes", |node| Ok(Sqlite::open(node.state_dir()?, SCHEMA)?.with_migrations(MIGRATIONS)?));
}
