//! `raftctl ask`: calls a query of the application.

use clap::Args;
use raft_actor_server::http::bodies::{AskAnswer, AskRequest};
use serde_json::Value;

use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::Printer;

const EXAMPLE: &str = r#"Examples:
  raftctl ask ticket '{"tenant":1,"id":7}'
  raftctl ask limiter.uses                        # a query without parameters, of the actor in the field limiter
  raftctl ask balance --type account --entity ada # a query of one entity
A wrong name lists the queries with their parameters."#;

/// Calls a query of the running cluster, and prints its answer as JSON. It needs an administrator, because it passes no route of the
/// application
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct AskOptions {
    /// The name of a handler with &self
    handler: String,
    /// Its arguments, as a JSON object with the names of its parameters
    #[arg(value_name = "JSON", value_parser = parse_json, allow_negative_numbers = true)]
    arguments: Option<Value>,
    /// The type of the entity, by its name in the program, if there are several
    #[arg(long = "type", value_name = "NAME", requires = "entity")]
    entity_type: Option<String>,
    /// The key of the entity
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    entity: Option<String>,
}

fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!(r#"{error}. Write JSON in single quotes, such as '{{"id":7}}'"#))
}

pub(super) fn run(node: &NodeClient, options: &AskOptions) -> Result<(), Failure> {
    let mut request = AskRequest::default();
    request.handler.clone_from(&options.handler);
    request.arguments.clone_from(&options.arguments);
    request.entity_type.clone_from(&options.entity_type);
    request.key.clone_from(&options.entity);
    let received = node.post::<AskAnswer>("/raft/ask", &request)?;
    // The answer is JSON for people too, so that it can be piped without an option.
    Printer { json: true }.print(String::new, [received.answer.clone()])
}
