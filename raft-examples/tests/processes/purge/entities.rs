//! A service of entities that leaves a text in all that a shard keeps. It runs in a further process of this test program.

use actix::Message;
use actix_web::{HttpRequest, web};
use raft_actor_entities::prelude::*;
use raft_actor_server::Server;
use raft_test_clusters::{ProcessCluster, Program, eventually, service_args};
use serde::{Deserialize, Serialize};

use super::{DELETED, KEPT, assert_erased, assert_in_snapshot};
use crate::raftctl::{self, expect_success_on, json_output};

const TEST: &str = "purge::entities::entities_are_erased_while_a_shard_moves";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Note {
    text: String,
    edits: Feed<String>,
}

/// Returns the previous text. An empty one deletes the note.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "String")]
struct Edit(String);

#[derive(Clone, Serialize, Deserialize)]
struct Edited(String);

impl Update<Edit> for Note {
    fn update(&mut self, Edit(text): Edit, ctx: &mut ApplyContext<'_>) -> String {
        self.edits.push(text.clone(), ctx);
        ctx.publish(Edited(text.clone()));
        if text.is_empty() {
            ctx.delete();
        }
        std::mem::replace(&mut self.text, text)
    }
}

replicated_actor!(Note { commands { edit: Edit } feeds { edits } });
entities!(Notes { note: Note } changes { edited: Edited });

async fn edit(
    notes: Entities<Notes>,
    key: web::Path<String>,
    http: HttpRequest,
    text: String,
) -> actix_web::Result<String> {
    Ok(notes.entity::<Note>(&*key).once(http.headers().get("Idempotency-Key")).call(Edit(text)).await?)
}

fn run_service(args: Vec<std::ffi::OsString>) {
    let server = Server::entities::<Notes>("notes", EntityOptions::new(4))
        .routes(|app| app.route("/notes/{key}", web::put().to(edit)));
    let (config, options) = server.read_config(args, Vec::new()).expect("valid");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(server.run_config(config, options, None)).expect("it runs until it is killed");
}

#[test]
fn entities_are_erased_while_a_shard_moves() {
    if let Some(args) = service_args() {
        return run_service(args);
    }
    let mut dev = ProcessCluster::new(Program::test(TEST), 1_000).with_dev(4).started();
    let node = dev.ports.client(0);
    let put = |note: &str, text, key| node.served("PUT", &format!("/notes/{note}"), text, &[("Idempotency-Key", key)]);
    for number in 0..8 {
        for (note, last_text) in [(format!("{DELETED}{number}"), ""), (number.to_string(), KEPT)] {
            put(&note, DELETED, "first");
            assert_eq!(put(&note, last_text, "second").text, DELETED);
        }
    }
    expect_success_on(&node, &["snapshot"]);
    assert_in_snapshot(&dev.dir);

    let purge = raftctl::start(&node, &["purge"]);
    eventually("a shard moves", || {
        let shard = json_output(&node, &["locate", "0"]).remove(0);
        let to = (1..=4).find(|id| shard["voters"].as_array().is_some_and(|voters| !voters.contains(&(*id).into())))?;
        let line = format!("--node {} move {} --from {} --to {to}", node.base(), shard["shard"], shard["voters"][0]);
        raftctl::run(&Vec::from_iter(line.split(' '))).status.success().then_some(())
    });
    let purged = purge.wait_with_output().expect("a child of ours");
    assert!(purged.status.success(), "{purged:?}");
    assert_erased(&dev.dir);
    eventually("the members agree", || raftctl::run(&["--node", node.base(), "check"]).status.success().then_some(()));

    dev.nodes[0].kill();
    dev.nodes[0].restart();
    assert_eq!([put("0", DELETED, "first").status, put("0", "another text", "first").status], [410, 410]);
    assert_eq!(put("0", "", "third").text, KEPT);
}
